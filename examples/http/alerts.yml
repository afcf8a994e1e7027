groups:
  - name: supvisors
    rules:
      - alert: SupvisorsAgentDown
        # A host that is off on purpose is recognised by the name that it last reported.
        expr: >
          (up{job="supvisors"} == 0 or supvisors_agent_up == 0) unless on (instance)
          (last_over_time(supvisors_info[7d]) and on (address) min by (address) (supvisors_address_off) == 1)
        for: 1m
        annotations:
          summary: "The Supvisors HTTP server or agent on {{ $labels.instance }} is not responding"
      - alert: SupvisorsNotOneMaster
        expr: sum(supvisors_is_master) != 1
        for: 1m
        annotations:
          summary: "The cluster has {{ $value }} masters instead of 1: quorum is lost or the network is partitioned"
      - alert: SupvisorsHostLost
        expr: >
          max by (address) (supvisors_address_state{state=~"SILENT|ISOLATED"}) == 1
          unless min by (address) (supvisors_address_off) == 1
        for: 1m
        annotations:
          summary: "Host {{ $labels.address }} is unreachable or fenced"
      - alert: SupvisorsApplicationFailed
        expr: max by (application) (supvisors_application_health{status="Down"}) == 1
        for: 1m
        annotations:
          summary: "Application {{ $labels.application }} is down"
      - alert: SupvisorsApplicationDegraded
        expr: max by (application) (supvisors_application_health{status="Degraded"}) == 1
        for: 1m
        annotations:
          summary: "A process of application {{ $labels.application }} has failed or is unreachable"
      - alert: SupvisorsCrashLoop
        expr: increase(supvisors_process_restarts_total[10m]) > 5
        annotations:
          summary: "{{ $labels.application }}:{{ $labels.process }} restarted more than 5 times in 10 minutes"
      - alert: SupvisorsJournalLosesEvents
        expr: increase(supvisors_journal_lost_total[10m]) > 0
        annotations:
          summary: "Events could not be written to the journal on {{ $labels.instance }}"
