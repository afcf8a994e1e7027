# Each cluster needs its own scrape job, whose name begins with "supvisors".
groups:
  - name: supvisors
    rules:
      - alert: SupvisorsAgentDown
        # A host that is off on purpose is recognised by the name that it last reported.
        expr: >
          (up{job=~"supvisors.*"} == 0 or supvisors_agent_up == 0) unless on (job, instance)
          (last_over_time(supvisors_info[7d]) and on (job, address) min by (job, address) (supvisors_address_off) == 1)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: The Supvisors HTTP server or agent on {{ $labels.instance }} is not responding"
      - alert: SupvisorsNotOneMaster
        expr: sum by (job) (supvisors_is_master) != 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: The cluster has {{ $value }} masters instead of 1: quorum is lost or the network is partitioned"
      - alert: SupvisorsHostLost
        expr: >
          max by (job, address) (supvisors_address_state{state=~"SILENT|ISOLATED"}) == 1
          unless min by (job, address) (supvisors_address_off) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: Host {{ $labels.address }} is unreachable or fenced"
      - alert: SupvisorsApplicationFailed
        expr: >
          max by (job, application) (supvisors_application_health{status="Down"}) == 1
          unless on (job, application) supvisors_application_paused == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: Application {{ $labels.application }} is down"
      - alert: SupvisorsApplicationDegraded
        expr: >
          max by (job, application) (supvisors_application_health{status="Degraded"}) == 1
          unless on (job, application) supvisors_application_paused == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: A process of application {{ $labels.application }} has failed or is unreachable"
      - alert: SupvisorsCrashLoop
        expr: >
          increase(supvisors_process_restarts_total[10m]) > 5
          unless on (job, application) supvisors_application_paused == 1
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.application }}:{{ $labels.process }} restarted more than 5 times in 10 minutes"
      - alert: SupvisorsJournalLosesEvents
        expr: increase(supvisors_journal_lost_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: Events could not be written to the journal on {{ $labels.instance }}"
      - alert: SupvisorsSupervisordStalled
        expr: max by (job) (supvisors_warnings_by_code{code="supervisord_not_responding"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: A supervisord does not respond; 'supvisors status' names its host"
      - alert: SupvisorsHookFailing
        expr: max by (job) (supvisors_warnings_by_code{code=~"hook_failing|hook_invalid"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: A hook cannot deliver its messages; see 'supvisors hooks list'"
      - alert: SupvisorsJobFailed
        expr: >
          max by (job, application, process)
          (label_replace(supvisors_job_failed, "application", "$1", "process", "([^:]*):.*")) == 1
          unless on (job, application) supvisors_application_paused == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: The last run of the scheduled job {{ $labels.process }} has failed"
      - alert: SupvisorsDeploymentFailed
        expr: max by (job) (supvisors_warnings_by_code{code=~"update_failed|update_overdue"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: An update has failed or exceeded its timeout; see 'supvisors status'"
      - alert: SupvisorsNoStandby
        # An application that already runs on every host needs no standby.
        expr: >
          max by (job, application) (supvisors_application_standbys) == 0
          and on (job, application) supvisors_application_unready_host
          unless on (job, application) supvisors_application_paused == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: No host is ready to take over {{ $labels.application }}"
      - alert: SupvisorsPauseForgotten
        expr: max by (job, application) (supvisors_application_paused) == 1
        for: 4h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.application }} has been paused for four hours, and does not fail over"
      - alert: SupvisorsWarning
        # The rules above cover the excluded codes.
        expr: >
          max by (job, code) (supvisors_warnings_by_code{
          code!~"process_down|process_quit|crash_loop|keeps_failing|check_failed|copy_failed|copy_missing",
          code!~"host_silent|host_shut_down|host_fenced|agent_down|no_quorum|supervisord_not_responding",
          code!~"awaiting_hosts|election_split|election_in_progress",
          code!~"hook_failing|hook_invalid|job_failed|update_failed|update_overdue"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: The warning {{ $labels.code }} has lasted five minutes; see 'supvisors status'"
      - alert: SupvisorsClusterUnhealthy
        # This does not fire while any application is paused, or while a more specific alert is pending or firing.
        expr: >
          max by (job) (supvisors_cluster_health{status=~"Degraded|Down"}) == 1
          unless on (job) supvisors_application_paused == 1
          unless on (job) ALERTS{alertname=~"Supvisors.+", alertname!~"Supvisors(ClusterUnhealthy|Warning|NoStandby)"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: The cluster is degraded or down; see 'supvisors status'"
