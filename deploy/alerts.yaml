# increase() misses the first increment of a counter that is created on first use, as error counters are. The rules
# therefore treat the whole value as the increase if the series did not exist during the previous day:
#   increase(x[10m]) and count_over_time(x[1d] offset 10m) or x
groups:
  - name: isochron
    rules:
      - alert: IsochronNodeDown
        expr: up{job="isochron"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped; its machine is down or unreachable, or the node is not running"

      # Prometheus itself may be cut off, so most nodes must also report several unreachable peers.
      - alert: IsochronSeveralDown
        expr: |-
          count by (cluster) (up{job="isochron"} == 0) > 1
            unless on (cluster) quantile by (cluster) (0.5, isochron_members_away) < 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} nodes in {{ $labels.cluster }} are down or partitioned; run isochron status for details"

      # Prometheus may be unable to reach only the leader, so most nodes must also report that they are not synchronised.
      - alert: IsochronNoHead
        expr: |-
          sum by (cluster) (isochron_leads) == 0
            and on (cluster) avg by (cluster) (isochron_synchronized) < 0.5
            unless on (cluster) (count by (cluster) (isochron_synchronized) == 1 and count by (cluster) (up{job="isochron"}) > 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no leader; its nodes are in holdover"

      - alert: IsochronSeveralHeads
        expr: sum by (cluster) (isochron_leads) > 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} leaders, which indicates a network partition"

      - alert: IsochronNoTokens
        expr: isochron_ready{check="signing"} == 0 or on (instance) isochron_health{component="tokens"} == 3
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot issue tokens; isochron status shows the cause and the fix"

      # A malicious validator's request for a fictitious device looks like `isochron mat grant` to its co-signers.
      - alert: IsochronManualGrant
        expr: |-
          (increase(isochron_tokens_granted_total[10m]) and count_over_time(isochron_tokens_granted_total[1d] offset 10m)
            or isochron_tokens_granted_total) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has signed a token without a device's proof; if no operator ran isochron mat grant, revoke the validator that its log names in grant_signed"

      # isochron_health is 0 for ok, 1 for unknown, 2 for warning and 3 for failed.
      - alert: IsochronLedgerStalled
        expr: max by (cluster) (isochron_health{component="ledger"}) == 3
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The ledger of {{ $labels.cluster }} cannot commit blocks; isochron status shows the cause and the fix"

      - alert: IsochronDeliveriesUnavailable
        expr: isochron_health{component="deliveries"} == 3
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot deliver shares; isochron status shows the cause and the fix"

      - alert: IsochronApplicationFailed
        expr: isochron_health{component="application"} == 3
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports an application that does not work; isochron status shows the cause"

      - alert: IsochronRadioFailed
        expr: isochron_health{component="radios"} == 3
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports a radio that delivers nothing; isochron hardware shows the cause"

      # IsochronServerMissing and IsochronServerAway cover a node whose own server is the problem.
      - alert: IsochronRouteMissing
        expr: |-
          isochron_health{component="routes"} >= 2
            unless on (instance) isochron_ready{check=~"server|nats-server"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports a missing NATS route; isochron servers shows which"

      # For `isochron up`, which reports on the whole cluster and has none of the time metrics of a node.
      - alert: IsochronNoTime
        expr: isochron_health{component="time"} == 3 unless on (instance) isochron_synchronized
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node of {{ $labels.cluster }} is synchronized with a leader; isochron status shows the cause and the fix"

      - alert: IsochronComponentDegraded
        expr: isochron_health{component!="routes"} == 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reports a problem with {{ $labels.component }}; isochron status shows the cause and the fix"

      - alert: IsochronHealthUnknown
        expr: isochron_health == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot determine the status of {{ $labels.component }}; isochron status shows why"

      # The time survives two failures if servers run on three machines. The value -1 means unknown.
      - alert: IsochronStorageNotRedundant
        expr: |-
          max by (cluster) (isochron_failures_tolerated{service="storage"}) < 1
            unless max by (cluster) (isochron_failures_tolerated{service="time"}) >= 0 < 2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The storage of {{ $labels.cluster }} may not survive a failed machine; isochron status shows why"

      - alert: IsochronNoMember
        expr: isochron_ready{check="member"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is running but is not a cluster member; stop it or add it again"

      - alert: IsochronAuthorisationExpires
        expr: max by (cluster) (isochron_admin_authorisation_expiry_timestamp_seconds) - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The administrator's authorisation for {{ $labels.cluster }} expires within 30 days, or has expired; run: isochron membership renew"

      - alert: IsochronTwoMachines
        expr: max by (cluster, member, machine) (isochron_namesakes) >= 0
        labels: { severity: critical }
        annotations:
          summary: "Two machines in {{ $labels.cluster }} are running as {{ $labels.member }}, including {{ $labels.machine }}. Shut down the duplicate, or run: isochron replace {{ $labels.member }}"

      - alert: IsochronServerMissing
        expr: isochron_ready{check="nats-server"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The NATS server on {{ $labels.instance }} is not running; isochron status shows why"

      - alert: IsochronKeysEndSoon
        expr: isochron_epochs_alone > 0.5 * isochron_epochs_alone_allowed
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has been in holdover for {{ $value }} epochs and will soon discard its keys"

      - alert: IsochronNotSynchronized
        expr: isochron_synchronized == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not receiving beacons from the leader"

      - alert: IsochronServerAway
        expr: isochron_bus_connected == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach any NATS server"

      - alert: IsochronClockSkew
        expr: abs(isochron_clock_skew_seconds) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster clock on {{ $labels.instance }} differs from the leader's by {{ $value }} s"

      - alert: IsochronClockOff
        expr: |-
          abs(isochron_clock_offset_seconds
            - on (cluster) group_left () quantile by (cluster) (0.5, isochron_clock_offset_seconds)) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The system clock on {{ $labels.instance }} differs from the cluster median by {{ $value | humanizeDuration }}"

      - alert: IsochronRestarts
        expr: |-
          sum by (cluster, instance, unit) (
            increase(isochron_restarts_total[10m]) and count_over_time(isochron_restarts_total[1d] offset 10m)
              or isochron_restarts_total
          ) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.unit }} on {{ $labels.instance }} keeps restarting; isochron tree shows its last exit reason"

      # Nodes count their crashes, so deployments raise no alert. For any other process, every restart counts.
      - alert: IsochronProcessRestarts
        expr: |-
          last_over_time(isochron_process_crashes[5m]) > 3
            or changes(process_start_time_seconds{job="isochron"}[30m]) > 3
              unless on (instance) last_over_time(isochron_process_crashes[30m])
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes; its service manager's log shows why"

      - alert: IsochronLoopLate
        expr: isochron_loop_lag_seconds{stat="p99"} > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded: its p99 event loop lag is {{ $value }} s"

      - alert: IsochronDiskFull
        expr: isochron_ready{check="disk"} == 0
        labels: { severity: critical }
        annotations:
          summary: "The disk on {{ $labels.instance }} is full or is rejecting writes"

      # IsochronDiskFull covers an ongoing failure, so this alert fires only after writes have recovered.
      - alert: IsochronStoreFails
        expr: |-
          (increase(isochron_store_failures_total[10m]) and count_over_time(isochron_store_failures_total[1d] offset 10m)
            or isochron_store_failures_total) > 0 unless on (instance) isochron_ready{check="disk"} == 0
        labels: { severity: critical }
        annotations:
          summary: "Writes to the store on {{ $labels.instance }} have failed ({{ $labels.code }}); check its disk"

      # Store errors come from the validator's disk, not from the device's, and IsochronStoreFails reports them.
      - alert: IsochronKeysFail
        expr: |-
          (increase(isochron_keys_failed_total{code!~"STORE_.*"}[10m])
            and count_over_time(isochron_keys_failed_total{code!~"STORE_.*"}[1d] offset 10m)
            or isochron_keys_failed_total{code!~"STORE_.*"}) > 2
        labels: { severity: warning }
        annotations:
          summary: "Key derivation is failing on {{ $labels.instance }} ({{ $labels.code }})"

      - alert: IsochronLedgerBehind
        expr: isochron_ledger_blocks_behind > 100
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The ledger on {{ $labels.instance }} is {{ $value }} blocks behind"

      - alert: IsochronDeliveriesFail
        expr: |-
          sum by (cluster) (
            increase(isochron_delivery_steps_total{status="FAILED"}[10m]) and count_over_time(isochron_delivery_steps_total{status="FAILED"}[1d] offset 10m)
              or isochron_delivery_steps_total{status="FAILED"}
          ) / sum by (cluster) (
            increase(isochron_delivery_steps_total{status=~"CONFIRMED|FAILED"}[10m]) and count_over_time(isochron_delivery_steps_total{status=~"CONFIRMED|FAILED"}[1d] offset 10m)
              or isochron_delivery_steps_total{status=~"CONFIRMED|FAILED"}
          ) > 0.05
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of share deliveries in {{ $labels.cluster }} are failing"

      - alert: IsochronNothingArrives
        expr: |-
          sum by (cluster) (
            increase(isochron_delivery_steps_total{status="FAILED"}[10m]) and count_over_time(isochron_delivery_steps_total{status="FAILED"}[1d] offset 10m)
              or isochron_delivery_steps_total{status="FAILED"}
          ) > 10 unless sum by (cluster) (
            increase(isochron_delivery_steps_total{status="CONFIRMED"}[10m]) and count_over_time(isochron_delivery_steps_total{status="CONFIRMED"}[1d] offset 10m)
              or isochron_delivery_steps_total{status="CONFIRMED"}
          ) >= 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanize }} consecutive share deliveries have failed in {{ $labels.cluster }}"

      - alert: IsochronNoShares
        expr: |-
          sum by (cluster) (
            increase(isochron_delivery_refused_total{code=~"DELIVERY_AWAY|DECRYPTION_FAILED|INTERNAL|STORE_.+"}[10m]) and count_over_time(isochron_delivery_refused_total[1d] offset 10m)
              or isochron_delivery_refused_total{code=~"DELIVERY_AWAY|DECRYPTION_FAILED|INTERNAL|STORE_.+"}
          ) > 10 unless sum by (cluster) (
            increase(isochron_delivery_steps_total{status="DELIVERED"}[10m]) and count_over_time(isochron_delivery_steps_total{status="DELIVERED"}[1d] offset 10m)
              or isochron_delivery_steps_total{status="DELIVERED"}
          ) >= 1
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.cluster }} is not delivering shares; {{ $value | humanize }} requests have failed"

      - alert: IsochronProofsOverdue
        expr: sum by (cluster) (isochron_delivery_proofs_overdue) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} holders in {{ $labels.cluster }} are overdue in confirming that they still have their shares"

      - alert: IsochronDeliveriesSlow
        expr: |-
          sum by (cluster) (
            increase(isochron_delivery_duration_seconds_sum[10m]) and count_over_time(isochron_delivery_duration_seconds_sum[1d] offset 10m)
              or isochron_delivery_duration_seconds_sum
          ) / sum by (cluster) (
            increase(isochron_delivery_duration_seconds_count[10m]) and count_over_time(isochron_delivery_duration_seconds_count[1d] offset 10m)
              or isochron_delivery_duration_seconds_count
          ) > 10
        labels: { severity: warning }
        annotations:
          summary: "Holders in {{ $labels.cluster }} take {{ $value | humanizeDuration }} on average to confirm a share"

      - alert: IsochronDeadLetters
        # Processes that share a NATS server report the same dead letters, so the values are not summed.
        expr: max by (cluster, actor) (isochron_dead_letters_kept) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.actor }} has {{ $value }} dead letters; list them with: isochron dead-letters {{ $labels.actor }} --kept"

      - alert: IsochronPoolStalled
        # Raise the threshold above the duration of your longest job.
        expr: isochron_jobs_stalled_seconds > 600
        labels: { severity: warning }
        annotations:
          summary: "Jobs of {{ $labels.pool }} are waiting on {{ $labels.instance }}, and none has finished for {{ $value | humanizeDuration }}"

      - alert: IsochronEventsWaiting
        expr: isochron_actors_waiting > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Events of {{ $labels.actor }} on {{ $labels.instance }} are waiting; isochron status shows the cause"

      - alert: IsochronMemory
        expr: process_resident_memory_bytes{job="isochron"} > 0.8e9
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is using more than 800 MB of memory"

      - alert: IsochronSlowCurve
        # Many boards have no native build, which matters only on a validator with a high delivery load.
        expr: |
          isochron_delivery_curve_native == 0
            and on (instance) sum by (instance) (rate(isochron_delivery_work_seconds_sum[10m])) > 0.5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lacks the native secp256k1 module, so it serves shares ten times more slowly"

      - alert: IsochronRegionBehind
        expr: sync_lag_seconds > 3600
        labels: { severity: warning }
        annotations:
          summary: "Folder replica {{ $labels.region }} has a sync lag of {{ $value | humanizeDuration }}"

      - alert: IsochronConflicts
        expr: |-
          (increase(conflicts_total[1h]) and count_over_time(conflicts_total[1d] offset 1h)
            or conflicts_total) > 0
        labels: { severity: warning }
        annotations:
          summary: "Folder replica {{ $labels.region }} has detected conflicting edits"
