# promtool test rules deploy/alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 15s

tests:
  - interval: 15s
    input_series:
      - { series: 'isochron_leads{cluster="site", instance="v1"}', values: "1x8 0x40" }
      - { series: 'isochron_leads{cluster="site", instance="v2"}', values: "0x48" }
      - { series: 'isochron_leads{cluster="other", instance="v3"}', values: "1x48" }
      - { series: 'isochron_synchronized{cluster="site", instance="v1"}', values: "1x8 0x40" }
      - { series: 'isochron_synchronized{cluster="site", instance="v2"}', values: "1x8 0x40" }
      - { series: 'isochron_epochs_alone{cluster="site", instance="v2"}', values: "0x8 1+1x40" }
      - { series: 'isochron_epochs_alone_allowed{cluster="site", instance="v2"}', values: "10x48" }
      - { series: 'isochron_restarts_total{cluster="site", instance="v1", unit="epoch"}', values: "0+1x48" }
    alert_rule_test:
      - { eval_time: 2m, alertname: IsochronNoHead, exp_alerts: [] }
      - eval_time: 4m
        alertname: IsochronNoHead
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site }
            exp_annotations: { summary: "Cluster site has no leader; its nodes are in holdover" }
      - { eval_time: 3m, alertname: IsochronKeysEndSoon, exp_alerts: [] }
      - eval_time: 3m45s
        alertname: IsochronKeysEndSoon
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site, instance: v2 }
            exp_annotations: { summary: "v2 has been in holdover for 7 epochs and will soon discard its keys" }
      - eval_time: 10m
        alertname: IsochronRestarts
        exp_alerts:
          - exp_labels: { severity: warning, cluster: site, instance: v1, unit: epoch }
            exp_annotations:
              summary: "epoch on v1 keeps restarting; isochron tree shows its last exit reason"

  # The authorisation expires 30 days and 5 minutes after the start, and is renewed after 10 minutes.
  - interval: 1m
    input_series:
      - series: 'isochron_admin_authorisation_expiry_timestamp_seconds{cluster="site", instance="v1"}'
        values: "2592300x9 31536000x5"
    alert_rule_test:
      - { eval_time: 4m, alertname: IsochronAuthorisationExpires, exp_alerts: [] }
      - eval_time: 6m
        alertname: IsochronAuthorisationExpires
        exp_alerts:
          - exp_labels: { severity: warning, cluster: site }
            exp_annotations:
              summary: "The administrator's authorisation for site expires within 30 days, or has expired; run: isochron membership renew"
      - { eval_time: 11m, alertname: IsochronAuthorisationExpires, exp_alerts: [] }

  # A token is granted by hand after 15 minutes, and again after 45 minutes.
  - interval: 1m
    input_series:
      - { series: 'isochron_tokens_granted_total{cluster="site", instance="v1"}', values: "0x14 1x29 2x10" }
      - { series: 'isochron_tokens_granted_total{cluster="site", instance="v2"}', values: "0x55" }
    alert_rule_test:
      - { eval_time: 14m, alertname: IsochronManualGrant, exp_alerts: [] }
      - eval_time: 16m
        alertname: IsochronManualGrant
        exp_alerts: &granted
          - exp_labels: { severity: warning, cluster: site, instance: v1 }
            exp_annotations:
              summary: "v1 has signed a token without a device's proof; if no operator ran isochron mat grant, revoke the validator that its log names in grant_signed"
      - { eval_time: 30m, alertname: IsochronManualGrant, exp_alerts: [] }
      - { eval_time: 46m, alertname: IsochronManualGrant, exp_alerts: *granted }

  # The first failure fires an alert, whether its counter started at 0 or was created by that failure.
  - interval: 15s
    input_series:
      - { series: 'isochron_store_failures_total{instance="old", code="STORE_FULL"}', values: "_x20 1x100" }
      - { series: 'isochron_store_failures_total{instance="new", code="STORE_FULL"}', values: "0x20 1x100" }
      # An old failure on a node that could not be scraped for half an hour.
      - { series: 'isochron_store_failures_total{instance="away", code="STORE_FULL"}', values: "1x4 _x116 1x60" }
      - { series: 'isochron_restarts_total{instance="old", unit="epoch"}', values: "_x20 4x100" }
      - { series: 'conflicts_total{region="eu", strategy="lww"}', values: "_x20 1x100" }
    alert_rule_test:
      - eval_time: 6m
        alertname: IsochronStoreFails
        exp_alerts:
          - exp_labels: { severity: critical, instance: old, code: STORE_FULL }
            exp_annotations: { summary: "Writes to the store on old have failed (STORE_FULL); check its disk" }
          - exp_labels: { severity: critical, instance: new, code: STORE_FULL }
            exp_annotations: { summary: "Writes to the store on new have failed (STORE_FULL); check its disk" }
          - exp_labels: { severity: critical, instance: away, code: STORE_FULL }
            exp_annotations: { summary: "Writes to the store on away have failed (STORE_FULL); check its disk" }
      - { eval_time: 31m, alertname: IsochronStoreFails, exp_alerts: [] }
      - eval_time: 6m
        alertname: IsochronRestarts
        exp_alerts:
          - exp_labels: { severity: warning, instance: old, unit: epoch }
            exp_annotations:
              summary: "epoch on old keeps restarting; isochron tree shows its last exit reason"
      - eval_time: 6m
        alertname: IsochronConflicts
        exp_alerts:
          - exp_labels: { severity: warning, region: eu, strategy: lww }
            exp_annotations: { summary: "Folder replica eu has detected conflicting edits" }

  # All deliveries fail in one cluster, and succeed slowly in another.
  - interval: 15s
    input_series:
      - { series: 'isochron_delivery_steps_total{cluster="site", status="FAILED"}', values: "_x4 11x40" }
      - { series: 'isochron_delivery_steps_total{cluster="other", status="FAILED"}', values: "0x44" }
      - { series: 'isochron_delivery_steps_total{cluster="other", status="DELIVERED"}', values: "0+1x44" }
      - { series: 'isochron_delivery_refused_total{cluster="site", code="STORE_UNREADABLE"}', values: "_x4 12x40" }
      - { series: 'isochron_delivery_refused_total{cluster="site", code="KEY_MISMATCH"}', values: "_x4 90x40" }
      - { series: 'isochron_delivery_refused_total{cluster="other", code="INTERNAL"}', values: "_x4 12x40" }
      - { series: 'isochron_delivery_proofs_overdue{cluster="site"}', values: "0x44" }
      - { series: 'isochron_delivery_proofs_overdue{cluster="other"}', values: "2x44" }
      - { series: 'isochron_delivery_steps_total{cluster="other", status="CONFIRMED"}', values: "0+1x44" }
      - { series: 'isochron_delivery_duration_seconds_sum{cluster="other"}', values: "0+20x44" }
      - { series: 'isochron_delivery_duration_seconds_count{cluster="other"}', values: "0+1x44" }
    alert_rule_test:
      - eval_time: 5m
        alertname: IsochronDeliveriesFail
        exp_alerts:
          - exp_labels: { severity: warning, cluster: site }
            exp_annotations: { summary: "100% of share deliveries in site are failing" }
      - eval_time: 5m
        alertname: IsochronNothingArrives
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site }
            exp_annotations: { summary: "11 consecutive share deliveries have failed in site" }
      - eval_time: 5m
        alertname: IsochronNoShares
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site }
            exp_annotations: { summary: "Cluster site is not delivering shares; 12 requests have failed" }
      - eval_time: 5m
        alertname: IsochronProofsOverdue
        exp_alerts:
          - exp_labels: { severity: warning, cluster: other }
            exp_annotations: { summary: "2 holders in other are overdue in confirming that they still have their shares" }
      - eval_time: 5m
        alertname: IsochronDeliveriesSlow
        exp_alerts:
          - exp_labels: { severity: warning, cluster: other }
            exp_annotations: { summary: "Holders in other take 20s on average to confirm a share" }

  # Two of three machines are cut off, so the third cannot issue tokens. One of them also has a wrong clock.
  - interval: 15s
    input_series:
      - { series: 'up{job="isochron", cluster="site", instance="v1"}', values: "1x40" }
      - { series: 'up{job="isochron", cluster="site", instance="v2"}', values: "1x4 0x36" }
      - { series: 'up{job="isochron", cluster="site", instance="v3"}', values: "1x4 0x36" }
      - { series: 'up{job="isochron", cluster="other", instance="v4"}', values: "1x4 0x36" }
      - { series: 'isochron_ready{cluster="site", instance="v1", check="signing"}', values: "1x4 0x36" }
      - { series: 'isochron_ready{cluster="site", instance="v1", check="member"}', values: "1x40" }
      - { series: 'isochron_clock_offset_seconds{cluster="site", instance="v1"}', values: "0x40" }
      - { series: 'isochron_clock_offset_seconds{cluster="site", instance="v2"}', values: "7201x40" }
      - { series: 'isochron_clock_offset_seconds{cluster="site", instance="v3"}', values: "1x40" }
      # A validator's disk is full, which must not raise an alert for the device that requests keys.
      - { series: 'isochron_keys_failed_total{instance="device-2", code="STORE_FULL"}', values: "0x4 5x36" }
    alert_rule_test:
      - eval_time: 4m
        alertname: IsochronSeveralDown
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site }
            exp_annotations:
              summary: "2 nodes in site are down or partitioned; run isochron status for details"
      - eval_time: 4m
        alertname: IsochronNoTokens
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site, instance: v1, check: signing }
            exp_annotations: { summary: "v1 cannot issue tokens; isochron status shows the cause and the fix" }
      - { eval_time: 4m, alertname: IsochronNoMember, exp_alerts: [] }
      - { eval_time: 4m, alertname: IsochronKeysFail, exp_alerts: [] }
      - eval_time: 6m
        alertname: IsochronClockOff
        exp_alerts:
          - exp_labels: { severity: warning, cluster: site, instance: v2 }
            exp_annotations:
              summary: "The system clock on v2 differs from the cluster median by 2h 0m 0s"

  # Two processes share the order actors, whose dead letters are later resent. Another actor has none.
  - interval: 1m
    input_series:
      - { series: 'isochron_dead_letters_kept{instance="p1", actor="order"}', values: "0x4 3x4 0x10" }
      - { series: 'isochron_dead_letters_kept{instance="p2", actor="order"}', values: "0x4 3x4 0x10" }
      - { series: 'isochron_dead_letters_kept{instance="p1", actor="bill"}', values: "0x20" }
    alert_rule_test:
      - { eval_time: 2m, alertname: IsochronDeadLetters, exp_alerts: [] }
      - eval_time: 7m
        alertname: IsochronDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, actor: order }
            exp_annotations:
              summary: "order has 3 dead letters; list them with: isochron dead-letters order --kept"
      - { eval_time: 15m, alertname: IsochronDeadLetters, exp_alerts: [] }

  # A job blocks one pool until it is cancelled. Another pool has a backlog, but makes progress.
  - interval: 1m
    input_series:
      - { series: 'isochron_jobs_stalled_seconds{instance="p1", pool="mail"}', values: "0+60x14 0x5" }
      - { series: 'isochron_jobs_stalled_seconds{instance="p1", pool="build"}', values: "30x20" }
    alert_rule_test:
      - { eval_time: 9m, alertname: IsochronPoolStalled, exp_alerts: [] }
      - eval_time: 12m
        alertname: IsochronPoolStalled
        exp_alerts:
          - exp_labels: { severity: warning, instance: p1, pool: mail }
            exp_annotations:
              summary: "Jobs of mail are waiting on p1, and none has finished for 12m 0s"
      - { eval_time: 17m, alertname: IsochronPoolStalled, exp_alerts: [] }

  # The receiver of an actor's events is missing for ten minutes. A short wait in another process raises no alert.
  - interval: 1m
    input_series:
      - { series: 'isochron_actors_waiting{instance="p1", actor="order"}', values: "2x10 0x10" }
      - { series: 'isochron_actors_waiting{instance="p2", actor="order"}', values: "0x5 1x2 0x12" }
    alert_rule_test:
      - eval_time: 8m
        alertname: IsochronEventsWaiting
        exp_alerts:
          - exp_labels: { severity: warning, instance: p1, actor: order }
            exp_annotations:
              summary: "Events of order on p1 are waiting; isochron status shows the cause"
      - { eval_time: 15m, alertname: IsochronEventsWaiting, exp_alerts: [] }

  # Two boards lack the native secp256k1 module, but only one has a high delivery load.
  - interval: 1m
    input_series:
      - { series: 'isochron_delivery_curve_native{instance="v1"}', values: "0x20" }
      - { series: 'isochron_delivery_curve_native{instance="v2"}', values: "0x20" }
      - { series: 'isochron_delivery_work_seconds_sum{instance="v1", work="delivery.request"}', values: "0+1x20" }
      - { series: 'isochron_delivery_work_seconds_sum{instance="v2", work="delivery.request"}', values: "0+50x20" }
    alert_rule_test:
      - eval_time: 15m
        alertname: IsochronSlowCurve
        exp_alerts:
          - exp_labels: { severity: warning, instance: v2 }
            exp_annotations: { summary: "v2 lacks the native secp256k1 module, so it serves shares ten times more slowly" }

  # Prometheus cannot reach the leader and one other node, but their peers can. One node runs from a cloned disk.
  - interval: 15s
    input_series:
      - { series: 'up{job="isochron", cluster="site", instance="v1"}', values: "1x20" }
      - { series: 'up{job="isochron", cluster="site", instance="v2"}', values: "0x20" }
      - { series: 'up{job="isochron", cluster="site", instance="v3"}', values: "0x20" }
      - { series: 'isochron_leads{cluster="site", instance="v1"}', values: "0x20" }
      - { series: 'isochron_synchronized{cluster="site", instance="v1"}', values: "1x20" }
      - { series: 'isochron_members_away{cluster="site", instance="v1"}', values: "0x20" }
      - { series: 'isochron_namesakes{cluster="site", instance="v1", member="d1", machine="copy"}', values: "_x4 0x16" }
    alert_rule_test:
      - { eval_time: 4m, alertname: IsochronSeveralDown, exp_alerts: [] }
      - { eval_time: 4m, alertname: IsochronNoHead, exp_alerts: [] }
      - eval_time: 4m
        alertname: IsochronTwoMachines
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site, member: d1, machine: copy }
            exp_annotations:
              summary: "Two machines in site are running as d1, including copy. Shut down the duplicate, or run: isochron replace d1"

  # Two of three validators are down. The third reaches 37 devices, which Prometheus does not scrape.
  - interval: 15s
    input_series:
      - { series: 'up{job="isochron", cluster="site", instance="v1"}', values: "1x20" }
      - { series: 'up{job="isochron", cluster="site", instance="v2"}', values: "0x20" }
      - { series: 'up{job="isochron", cluster="site", instance="v3"}', values: "0x20" }
      - { series: 'isochron_members_away{cluster="site", instance="v1"}', values: "2x20" }
    alert_rule_test:
      - eval_time: 4m
        alertname: IsochronSeveralDown
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site }
            exp_annotations:
              summary: "2 nodes in site are down or partitioned; run isochron status for details"

  # The health model: v1 and v2 are nodes, and up is the process that runs a whole cluster.
  - interval: 15s
    input_series:
      - { series: 'isochron_health{cluster="site", instance="v1", component="ledger"}', values: "0x8 3x40" }
      - { series: 'isochron_health{cluster="site", instance="v2", component="ledger"}', values: "0x8 2x40" }
      - { series: 'isochron_health{cluster="site", instance="v1", component="deliveries"}', values: "0x8 3x40" }
      - { series: 'isochron_health{cluster="site", instance="v2", component="deliveries"}', values: "1x48" }
      - { series: 'isochron_health{cluster="site", instance="v1", component="routes"}', values: "0x8 2x40" }
      - { series: 'isochron_health{cluster="site", instance="v2", component="routes"}', values: "0x8 3x40" }
      - { series: 'isochron_ready{cluster="site", instance="v2", check="nats-server"}', values: "1x8 0x40" }
      - { series: 'isochron_health{cluster="site", instance="v1", component="time"}', values: "0x8 3x40" }
      - { series: 'isochron_synchronized{cluster="site", instance="v1"}', values: "1x8 0x40" }
      - { series: 'isochron_health{cluster="lab", instance="up", component="time"}', values: "0x8 3x40" }
      - { series: 'isochron_health{cluster="lab", instance="up", component="tokens"}', values: "0x8 3x40" }
      - { series: 'isochron_health{cluster="site", instance="d1", component="radios"}', values: "0x8 3x40" }
      - { series: 'isochron_health{cluster="site", instance="d1", component="application"}', values: "0x8 3x40" }
    alert_rule_test:
      - eval_time: 4m
        alertname: IsochronApplicationFailed
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site, instance: d1, component: application }
            exp_annotations:
              summary: "d1 reports an application that does not work; isochron status shows the cause"
      - eval_time: 4m
        alertname: IsochronRadioFailed
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site, instance: d1, component: radios }
            exp_annotations:
              summary: "d1 reports a radio that delivers nothing; isochron hardware shows the cause"
      - { eval_time: 2m30s, alertname: IsochronLedgerStalled, exp_alerts: [] }
      - eval_time: 4m
        alertname: IsochronLedgerStalled
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site }
            exp_annotations:
              summary: "The ledger of site cannot commit blocks; isochron status shows the cause and the fix"
      - eval_time: 4m
        alertname: IsochronDeliveriesUnavailable
        exp_alerts:
          - exp_labels: { severity: critical, cluster: site, instance: v1, component: deliveries }
            exp_annotations:
              summary: "v1 cannot deliver shares; isochron status shows the cause and the fix"
      - eval_time: 4m
        alertname: IsochronRouteMissing
        exp_alerts:
          - exp_labels: { severity: warning, cluster: site, instance: v1, component: routes }
            exp_annotations:
              summary: "v1 reports a missing NATS route; isochron servers shows which"
      - eval_time: 4m
        alertname: IsochronNoTime
        exp_alerts:
          - exp_labels: { severity: critical, cluster: lab, instance: up, component: time }
            exp_annotations:
              summary: "No node of lab is synchronized with a leader; isochron status shows the cause and the fix"
      - eval_time: 4m
        alertname: IsochronNoTokens
        exp_alerts:
          - exp_labels: { severity: critical, cluster: lab, instance: up, component: tokens }
            exp_annotations:
              summary: "up cannot issue tokens; isochron status shows the cause and the fix"
      - eval_time: 8m
        alertname: IsochronComponentDegraded
        exp_alerts:
          - exp_labels: { severity: warning, cluster: site, instance: v2, component: ledger }
            exp_annotations:
              summary: "v2 reports a problem with ledger; isochron status shows the cause and the fix"
      - eval_time: 8m
        alertname: IsochronHealthUnknown
        exp_alerts:
          - exp_labels: { severity: warning, cluster: site, instance: v2, component: deliveries }
            exp_annotations:
              summary: "v2 cannot determine the status of deliveries; isochron status shows why"

  - interval: 1m
    input_series:
      - series: 'isochron_failures_tolerated{cluster="exposed", instance="v1", service="storage"}'
        values: "0x15"
      - series: 'isochron_failures_tolerated{cluster="exposed", instance="v1", service="time"}'
        values: "2x15"
      - series: 'isochron_failures_tolerated{cluster="safe", instance="v1", service="storage"}'
        values: "1x15"
      - series: 'isochron_failures_tolerated{cluster="safe", instance="v1", service="time"}'
        values: "2x15"
      - series: 'isochron_failures_tolerated{cluster="pair", instance="v1", service="storage"}'
        values: "0x15"
      - series: 'isochron_failures_tolerated{cluster="pair", instance="v1", service="time"}'
        values: "1x15"
      - series: 'isochron_failures_tolerated{cluster="unknown", instance="v1", service="storage"}'
        values: "-1x15"
      - series: 'isochron_failures_tolerated{cluster="unknown", instance="v1", service="time"}'
        values: "-1x15"
    alert_rule_test:
      - eval_time: 12m
        alertname: IsochronStorageNotRedundant
        exp_alerts:
          - exp_labels: { severity: warning, cluster: exposed }
            exp_annotations:
              summary: "The storage of exposed may not survive a failed machine; isochron status shows why"
          - exp_labels: { severity: warning, cluster: unknown }
            exp_annotations:
              summary: "The storage of unknown may not survive a failed machine; isochron status shows why"

  # Three processes restart every two minutes. One is being deployed, and one does not count its crashes.
  - interval: 2m
    input_series:
      - { series: 'process_start_time_seconds{job="isochron", instance="killed"}', values: "0+120x5 600x20" }
      - { series: 'isochron_process_crashes{job="isochron", instance="killed"}', values: "0+1x5 5x9 4-1x4 0x5" }
      - { series: 'process_start_time_seconds{job="isochron", instance="deployed"}', values: "0+120x25" }
      - { series: 'isochron_process_crashes{job="isochron", instance="deployed"}', values: "0x25" }
      - { series: 'process_start_time_seconds{job="isochron", instance="app"}', values: "0+120x5 600x20" }
    alert_rule_test:
      - { eval_time: 7m, alertname: IsochronProcessRestarts, exp_alerts: [] }
      - eval_time: 9m
        alertname: IsochronProcessRestarts
        exp_alerts:
          - exp_labels: { severity: warning, job: isochron, instance: killed }
            exp_annotations: { summary: "killed has restarted 4 times in 30 minutes; its service manager's log shows why" }
          - exp_labels: { severity: warning, job: isochron, instance: app }
            exp_annotations: { summary: "app has restarted 4 times in 30 minutes; its service manager's log shows why" }
      - { eval_time: 40m, alertname: IsochronProcessRestarts, exp_alerts: [] }
