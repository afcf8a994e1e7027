package org.supvisors.event;

import java.util.Optional;
import java.util.regex.Pattern;

/**
 * The host and port on which an agent publishes events. Instances are immutable.
 *
 * <p>An agent publishes unencrypted events only on 127.0.0.1. If it is configured to publish on
 * another address, connections to that address require CURVE keys.
 */
public final class EventEndpoint {
    /** The address on which the local agent publishes. */
    public static final String LOCALHOST = "127.0.0.1";

    private static final int PORT_MAX = 65535;
    private static final Pattern HOST = Pattern.compile("[\\w.:%-]+");

    private final String host;
    private final int port;
    private final CurveKeys keys;

    private EventEndpoint(String host, int port, CurveKeys keys) {
        this.host = host;
        this.port = port;
        this.keys = keys;
    }

    /**
     * Returns the endpoint of the local agent.
     *
     * @param port the agent's {@code event_port} option
     * @return the endpoint
     * @throws IllegalArgumentException if {@code port} is not between 1 and 65535
     */
    public static EventEndpoint local(int port) {
        return of(LOCALHOST, port);
    }

    /**
     * Returns the endpoint of an agent on any host.
     *
     * @param host a host name, an IPv4 address or an IPv6 address
     * @param port the agent's {@code event_port} option
     * @return the endpoint
     * @throws IllegalArgumentException if {@code host} is invalid, or {@code port} is not between 1
     *     and 65535
     */
    public static EventEndpoint of(String host, int port) {
        if (!HOST.matcher(host).matches()) {
            throw new IllegalArgumentException("host must be a name or an address, not " + host);
        }
        if (port < 1 || port > PORT_MAX) {
            throw new IllegalArgumentException("port must be 1 to " + PORT_MAX + ", not " + port);
        }
        return new EventEndpoint(host, port, null);
    }

    /**
     * Returns a copy of this endpoint that uses CURVE encryption. Requires JeroMQ 0.5 or later.
     *
     * @param curveKeys the keys of the agent and the client
     * @return the new endpoint
     */
    public EventEndpoint withCurve(CurveKeys curveKeys) {
        return new EventEndpoint(host, port, curveKeys);
    }

    /** {@return the keys, or empty if the connection is not encrypted} */
    public Optional<CurveKeys> getKeys() {
        return Optional.ofNullable(keys);
    }

    /** {@return the endpoint in ZeroMQ's notation} */
    @Override
    public String toString() {
        return "tcp://" + (isIpv6() ? "[" + host + "]" : host) + ":" + port;
    }

    boolean isIpv6() {
        return host.contains(":");
    }
}
