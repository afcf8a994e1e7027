package org.supvisors.event;

import java.util.Map;

/** The result of the health checks of one process on one host. */
public final class SupvisorsHealthInfo extends SupvisorsMessage {
    private final String applicationName;
    private final String processName;
    private final String address;
    private final HealthState state;
    private final String reason;

    SupvisorsHealthInfo(Fields fields) throws WireException {
        applicationName = fields.text("application_name");
        processName = fields.text("process_name");
        address = fields.text("address");
        state = fields.state("statecode", HealthState.values(), HealthState::getCode);
        fields.checkName("statename", state);
        reason = fields.text("reason");
    }

    private SupvisorsHealthInfo(String applicationName, String processName, String address) {
        this.applicationName = applicationName;
        this.processName = processName;
        this.address = address;
        state = HealthState.NONE;
        reason = "";
    }

    /** Returns the status NONE for the same process and host. */
    SupvisorsHealthInfo cleared() {
        return new SupvisorsHealthInfo(applicationName, processName, address);
    }

    /** {@return the name of the application} */
    public String getApplicationName() {
        return applicationName;
    }

    /** {@return the name of the process} */
    public String getProcessName() {
        return processName;
    }

    /** {@return the name of the host on which the process is checked} */
    public String getAddress() {
        return address;
    }

    /** {@return the health of the process on that host} */
    public HealthState getHealthState() {
        return state;
    }

    /** {@return the code of the state, from 0 to 4} */
    public int getStatecode() {
        return state.getCode();
    }

    /** {@return the name of the state} */
    public String getStatename() {
        return state.name();
    }

    /** {@return why the process is WAITING, LATE or UNHEALTHY, or an empty string} */
    public String getReason() {
        return reason;
    }

    @Override
    public EventHeader getHeader() {
        return EventHeader.HEALTH;
    }

    @Override
    public Map<String, Object> asMap() {
        return EventHeader.HEALTH.body(
                applicationName, processName, address, getStatecode(), getStatename(), reason);
    }

    @Override
    void deliverTo(SupvisorsEventListener listener) {
        listener.onHealthStatus(this);
    }
}
