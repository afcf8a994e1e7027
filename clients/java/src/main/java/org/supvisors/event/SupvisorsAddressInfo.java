package org.supvisors.event;

import java.util.Map;

/** The state of one host, which is a supervisord and its agent. */
public final class SupvisorsAddressInfo extends SupvisorsMessage {
    private final String addressName;
    private final AddressState state;
    private final long remoteTime;
    private final long localTime;
    private final int loading;

    SupvisorsAddressInfo(Fields fields) throws WireException {
        addressName = fields.text("address_name");
        state = fields.state("statecode", AddressState.values(), AddressState::getCode);
        fields.checkName("statename", state);
        remoteTime = fields.time("remote_time");
        localTime = fields.time("local_time");
        loading = (int) fields.integer("loading", 100);
    }

    /** {@return the name of the host} */
    public String getAddressName() {
        return addressName;
    }

    /** {@return the state of the host} */
    public AddressState getAddressState() {
        return state;
    }

    /** {@return the code of the state, from 0 to 5} */
    public int getStatecode() {
        return state.getCode();
    }

    /**
     * {@return the name of the state}
     */
    public String getStatename() {
        return state.name();
    }

    /**
     * Returns the time at which the host sent its last TICK (heartbeat).
     *
     * @return Unix time in milliseconds on that host's clock, or 0 if it has sent none
     */
    public long getRemoteTime() {
        return remoteTime;
    }

    /**
     * Returns the time at which the publishing agent received the host's last TICK (heartbeat).
     *
     * @return Unix time in milliseconds on the publishing agent's clock, or 0 if it has received
     *     none
     */
    public long getLocalTime() {
        return localTime;
    }

    /** {@return the total expected load of the host's processes in percent, from 0 to 100} */
    public int getLoading() {
        return loading;
    }

    @Override
    public EventHeader getHeader() {
        return EventHeader.ADDRESS;
    }

    @Override
    public Map<String, Object> asMap() {
        return EventHeader.ADDRESS.body(
                addressName, getStatecode(), getStatename(), remoteTime, localTime, loading);
    }

    @Override
    void deliverTo(SupvisorsEventListener listener) {
        listener.onAddressStatus(this);
    }
}
