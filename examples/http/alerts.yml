groups:
  - name: supvisors
    rules:
      - alert: SupvisorsAgentDown
        expr: up{job="supvisors"} == 0 or supvisors_agent_up == 0
        for: 1m
        annotations:
          summary: "The door or the agent of {{ $labels.instance }} does not answer"
      - alert: SupvisorsNotOneMaster
        expr: sum(supvisors_is_master) != 1
        for: 1m
        annotations:
          summary: "The site has {{ $value }} masters: no quorum, or split brain"
      - alert: SupvisorsHostLost
        expr: max by (address) (supvisors_address_state{state=~"SILENT|ISOLATED"}) == 1
        for: 1m
        annotations:
          summary: "{{ $labels.address }} is not heard"
      - alert: SupvisorsApplicationFailed
        expr: max by (application) (supvisors_application_failure{kind="major"}) == 1
        annotations:
          summary: "A required program of {{ $labels.application }} is down"
      - alert: SupvisorsProcessFatal
        expr: max by (application) (supvisors_processes{state="FATAL"}) > 0
        annotations:
          summary: "{{ $labels.application }} has a FATAL process"
      - alert: SupvisorsCrashLoop
        expr: increase(supvisors_process_restarts_total[10m]) > 5
        annotations:
          summary: "{{ $labels.application }}:{{ $labels.process }} restarts again and again"
      - alert: SupvisorsJournalLosesEvents
        expr: increase(supvisors_journal_lost_total[10m]) > 0
        annotations:
          summary: "The journal of {{ $labels.instance }} cannot keep events"
