package org.supvisors.event;

import java.util.Map;

/** The health status of an application that has failed or recovered. */
public final class SupvisorsAlarmInfo extends SupvisorsMessage {
    private final String applicationName;
    private final AlarmState state;

    SupvisorsAlarmInfo(Fields fields) throws WireException {
        applicationName = fields.text("application_name");
        state = fields.state("statecode", AlarmState.values(), AlarmState::getCode);
        fields.checkName("statename", state);
    }

    private SupvisorsAlarmInfo(String applicationName) {
        this.applicationName = applicationName;
        state = AlarmState.HEALTHY;
    }

    /** Returns the status HEALTHY for the same application. */
    SupvisorsAlarmInfo cleared() {
        return new SupvisorsAlarmInfo(applicationName);
    }

    /** {@return the name of the application} */
    public String getApplicationName() {
        return applicationName;
    }

    /** {@return the health status of the application} */
    public AlarmState getAlarmState() {
        return state;
    }

    /** {@return the code of the state, from 0 to 2} */
    public int getStatecode() {
        return state.getCode();
    }

    /** {@return the name of the state} */
    public String getStatename() {
        return state.name();
    }

    @Override
    public EventHeader getHeader() {
        return EventHeader.ALARM;
    }

    @Override
    public Map<String, Object> asMap() {
        return EventHeader.ALARM.body(applicationName, getStatecode(), getStatename());
    }

    @Override
    void deliverTo(SupvisorsEventListener listener) {
        listener.onAlarmStatus(this);
    }
}
