# Alerts for a cluster in NATS mode, in addition to alerts.yml. docs/large-clusters.md explains them.
groups:
  - name: supvisors-nats
    rules:
      - alert: SupvisorsNatsDisconnected
        expr: supvisors_nats_connected == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} is not connected to any NATS server"
      - alert: SupvisorsNatsConnectionUnstable
        expr: increase(supvisors_nats_disconnects_total[15m]) > 5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} lost its NATS connection more than 5 times in 15 minutes"
      - alert: SupvisorsLeaseNotRenewed
        # The lease expires after 10 s. A single director may just be disconnected, hence min.
        expr: min by (job) (supvisors_nats_lease_age_seconds) > 10
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: The master lease is not being renewed, so the cluster has no master"
      - alert: SupvisorsLeaseUnstable
        expr: max by (job) (changes(supvisors_nats_lease_token[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: The master changed more than 3 times in 15 minutes"
      - alert: SupvisorsNatsReplicaMissing
        expr: max by (job, stream) (supvisors_nats_stream_replicas) < 3
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: Fewer than 3 NATS servers have a current copy of the {{ $labels.stream }} stream"
      - alert: SupvisorsNatsStreamLag
        expr: supvisors_nats_stream_lag_events > 0 and supvisors_nats_connected == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: Events of {{ $labels.instance }} are not being stored in the NATS stream"
      - alert: SupvisorsNatsStreamLosesEvents
        expr: increase(supvisors_nats_stream_lost_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: Events of {{ $labels.instance }} are permanently missing from the NATS stream"
