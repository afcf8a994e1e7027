package org.supvisors.event;

import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import org.zeromq.ZMQ;

/**
 * A SUB socket that works with JeroMQ 0.3.6 and later. It is not thread-safe.
 *
 * <p>The return type of the configuration methods changed to boolean between 0.3.6 and 0.6, so a
 * call compiled for one version does not link with the other. They are therefore called by
 * reflection. The methods used for every message did not change, and are called directly.
 */
final class JeroMq implements AutoCloseable {
    /** The receive timeout, after which an idle subscriber checks for other work. */
    static final int POLL_MS = 100;

    /** An agent starts publishing 0.3 s after it opens its port, so reconnect sooner than that. */
    private static final long RECONNECT_MS = 50;

    /** Large enough for a burst from the whole cluster while a listener is slow: about 30 MiB. */
    static final int QUEUE_LENGTH = 100_000;

    /** Heartbeats detect a dead host. The timeout is long enough to tolerate a brief suspension. */
    private static final int HEARTBEAT_MS = 5_000;

    private static final int HEARTBEAT_TIMEOUT_MS = 30_000;

    /**
     * JeroMQ 0.6.0 sometimes connects but never receives the peer's greeting (a few percent of
     * starts, measured against libzmq 4.3). It reconnects after this timeout.
     */
    private static final int HANDSHAKE_MS = 1_000;

    private final ZMQ.Socket socket;

    @SuppressWarnings("deprecation") // 0.3.6 has no SocketType
    JeroMq(ZMQ.Context context, EventEndpoint endpoint, int queueLength) {
        socket = context.socket(ZMQ.SUB);
        try {
            configure(endpoint, queueLength);
            call("connect", String.class, endpoint.toString());
        } catch (RuntimeException error) {
            socket.close();
            throw error;
        }
    }

    private void configure(EventEndpoint endpoint, int queueLength) {
        call("setLinger", long.class, 0L);
        call("setRcvHWM", long.class, (long) queueLength);
        call("setReconnectIVL", long.class, RECONNECT_MS);
        call("setReceiveTimeOut", int.class, POLL_MS);
        call("setTCPKeepAlive", int.class, 1);
        if (endpoint.isIpv6()) {
            call("setIPv4Only", boolean.class, false);
        }
        if (has("setHeartbeatIvl", int.class)) {
            call("setHeartbeatIvl", int.class, HEARTBEAT_MS);
            call("setHeartbeatTimeout", int.class, HEARTBEAT_TIMEOUT_MS);
            call("setHandshakeIvl", int.class, HANDSHAKE_MS);
        }
        endpoint.getKeys().ifPresent(this::encrypt);
    }

    private void encrypt(CurveKeys keys) {
        if (!has("setCurveServerKey", byte[].class)) {
            throw new UnsupportedOperationException(
                    "this version of JeroMQ does not support CURVE; use 0.5 or newer");
        }
        call("setCurveServerKey", byte[].class, ascii(keys.serverKey()));
        call("setCurvePublicKey", byte[].class, ascii(keys.publicKey()));
        call("setCurveSecretKey", byte[].class, ascii(keys.secretKey()));
    }

    void subscribe(byte[] topic) {
        call("subscribe", byte[].class, topic);
    }

    void unsubscribe(byte[] topic) {
        call("unsubscribe", byte[].class, topic);
    }

    /** Returns the frames of the next message, or null if none arrives within {@link #POLL_MS}. */
    List<byte[]> receive() {
        byte[] frame = socket.recv(0);
        if (frame == null) {
            return null;
        }
        List<byte[]> frames = new ArrayList<>(2);
        frames.add(frame);
        while (socket.hasReceiveMore()) {
            frames.add(socket.recv(0));
        }
        return frames;
    }

    @Override
    public void close() {
        socket.close();
    }

    private static byte[] ascii(String text) {
        return text.getBytes(StandardCharsets.US_ASCII);
    }

    private static boolean has(String name, Class<?> type) {
        try {
            ZMQ.Socket.class.getMethod(name, type);
            return true;
        } catch (NoSuchMethodException _) {
            return false;
        }
    }

    private void call(String name, Class<?> type, Object value) {
        try {
            ZMQ.Socket.class.getMethod(name, type).invoke(socket, value);
        } catch (InvocationTargetException error) {
            if (error.getCause() instanceof RuntimeException cause) {
                throw cause;
            }
            throw new IllegalStateException(name + " failed", error.getCause());
        } catch (ReflectiveOperationException error) {
            throw new UnsupportedOperationException(
                    "this JeroMQ lacks " + name + "; put 0.3.6 or newer on the class path", error);
        }
    }
}
