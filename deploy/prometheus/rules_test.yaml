# Fires each alert of rules.yaml, and checks that a healthy job does not:
# promtool test rules deploy/prometheus/rules_test.yaml
rule_files: [rules.yaml]
evaluation_interval: 15m # keeps the run short
tests:
  - name: MinikvNodeDown
    interval: 1m
    input_series:
      - series: 'up{job="minikv",instance="n1"}'
        values: 0x200
      - series: 'up{job="minikv-healthy",instance="n1"}'
        values: 1x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvNodeDown
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv, instance: n1}
            exp_annotations:
              summary: A node does not answer scrapes.
              remedy: >-
                Start the node, or check its network. "minikv status" on another node names the
                cause.
  - name: MinikvNoTargets
    interval: 1m
    input_series:
      - series: 'up{job="minikv",instance="n1"}'
        values: 1x100 stale
    alert_rule_test:
      - {eval_time: 90m, alertname: MinikvNoTargets, exp_alerts: []}
      - eval_time: 3h
        alertname: MinikvNoTargets
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus has no minikv target.
              remedy: Add the nodes to a scrape job whose name contains "minikv".
  - name: MinikvNodeUnreachable
    interval: 1m
    input_series:
      - series: 'minikv_cluster_nodes{job="minikv",instance="n1",role="volume",state="down"}'
        values: 1x200
      - series: 'minikv_cluster_nodes{job="minikv-healthy",instance="n1",role="volume",state="down"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvNodeUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, role: volume}
            exp_annotations:
              summary: The Raft leader gets no heartbeats from a node.
              remedy: >-
                "minikv status" names the node, and what to run if it returns or is lost.
  - name: MinikvNoLeader
    interval: 1m
    input_series:
      - series: 'minikv_raft_leader{job="minikv",instance="n1"}'
        values: 0x200
      - series: 'minikv_raft_leader{job="minikv-healthy",instance="n1"}'
        values: 1x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv}
            exp_annotations:
              summary: There is no Raft leader. All reads and writes fail.
              remedy: Start a majority of the coordinators, and check the network between them.
  - name: MinikvHighErrorRate
    interval: 1m
    input_series:
      - series: 'minikv_s3_requests_total{job="minikv",instance="n1",status="503"}'
        values: 0+10x200
      - series: 'minikv_s3_requests_total{job="minikv-healthy",instance="n1",status="503"}'
        values: 0+1x200
      - series: 'minikv_s3_requests_total{job="minikv",instance="n1",status="200"}'
        values: 0+90x200
      - series: 'minikv_s3_requests_total{job="minikv-healthy",instance="n1",status="200"}'
        values: 0+99x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvHighErrorRate
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv}
            exp_annotations:
              summary: More than 5 % of S3 requests fail with a server error.
              remedy: >-
                "minikv trace --errors" shows the requests, and "minikv status" the state of the
                nodes.
  - name: MinikvHighLatency
    interval: 1m
    input_series:
      - series: 'minikv_s3_request_seconds_bucket{job="minikv",instance="n1",operation="HeadObject",le="1"}'
        values: 0+90x200
      - series: 'minikv_s3_request_seconds_bucket{job="minikv-healthy",instance="n1",operation="HeadObject",le="1"}'
        values: 0+100x200
      - series: 'minikv_s3_request_seconds_bucket{job="minikv",instance="n1",operation="HeadObject",le="2.5"}'
        values: 0+100x200
      - series: 'minikv_s3_request_seconds_bucket{job="minikv-healthy",instance="n1",operation="HeadObject",le="2.5"}'
        values: 0+100x200
      - series: 'minikv_s3_request_seconds_bucket{job="minikv",instance="n1",operation="HeadObject",le="+Inf"}'
        values: 0+100x200
      - series: 'minikv_s3_request_seconds_bucket{job="minikv-healthy",instance="n1",operation="HeadObject",le="+Inf"}'
        values: 0+100x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvHighLatency
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, operation: HeadObject}
            exp_annotations:
              summary: The 99th percentile latency of a metadata operation is above 1 s.
              remedy: >-
                Look for a slow disk or node in the dashboard, or open the trace of a slow request.
  - name: MinikvDiskFull
    interval: 1m
    input_series:
      - series: 'minikv_volume_full{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_volume_full{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv, instance: n1}
            exp_annotations:
              summary: A disk is full and rejects writes.
              remedy: Delete objects and run "minikv compact", enlarge the disk, or add a node.
  - name: MinikvDiskDown
    interval: 1m
    input_series:
      - series: 'minikv_disk_up{job="minikv",instance="n1"}'
        values: 0x200
      - series: 'minikv_disk_up{job="minikv-healthy",instance="n1"}'
        values: 1x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvDiskDown
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv, instance: n1}
            exp_annotations:
              summary: A disk has failed or is missing.
              remedy: Run "minikv disk list", which says how to bring it back or replace it.
  - name: MinikvMetadataCopiesLow
    interval: 1m
    input_series:
      - series: 'minikv_disk_metadata_copies{job="minikv",instance="n1"}'
        values: 2x200
      - series: 'minikv_disk_metadata_copies_wanted{job="minikv",instance="n1"}'
        values: 3x200
      - series: 'minikv_disk_metadata_copies{job="minikv-healthy",instance="n1"}'
        values: 3x200
      - series: 'minikv_disk_metadata_copies_wanted{job="minikv-healthy",instance="n1"}'
        values: 3x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvMetadataCopiesLow
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: Too few disks of a server have a copy of the metadata.
              remedy: Run "minikv disk list", and replace failed disks or free space on full ones.
  - name: MinikvMetadataDamaged
    interval: 1m
    input_series:
      - series: 'minikv_coordinator_damaged_files{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_coordinator_damaged_files{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvMetadataDamaged
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv, instance: n1}
            exp_annotations:
              summary: A file of the metadata is damaged and has not been repaired.
              remedy: Run "minikv status", and follow its advice before you restart the server.
  - name: MinikvDiskFillingUp
    interval: 1m
    input_series:
      - series: 'minikv_volume_free_bytes{job="minikv",instance="n1"}'
        values: 5000-1x200
      - series: 'minikv_volume_free_bytes{job="minikv-healthy",instance="n1"}'
        values: 9000-1x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvDiskFillingUp
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: At the rate of the last 6 hours, a disk will be full within 4 days.
              remedy: Enlarge the disk, add a node, or expire objects with lifecycle rules.
  - name: MinikvUnrepairableData
    interval: 1m
    input_series:
      - series: 'minikv_repair_unrepairable{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_repair_unrepairable{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvUnrepairableData
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv, instance: n1}
            exp_annotations:
              summary: No volume has an intact copy of a blob.
              remedy: Start all volumes that are down. "minikv verify" lists the affected objects.
  - name: MinikvRepairStalled
    interval: 1m
    input_series:
      - series: 'minikv_meta_under_replicated{job="minikv",instance="n1"}'
        values: 500x200
      - series: 'minikv_meta_under_replicated{job="minikv-healthy",instance="n1"}'
        values: 500-1x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvRepairStalled
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: Replicas are missing, and their number is not falling.
              remedy: Start or replace the volume that is down or full, then run "minikv repair".
  - name: MinikvCorruptBlobs
    interval: 1m
    input_series:
      - series: 'minikv_volume_bad_blobs{job="minikv",instance="n1"}'
        values: 2x200
      - series: 'minikv_volume_bad_blobs{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvCorruptBlobs
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: Corrupt replicas are not being repaired.
              remedy: Run "minikv repair", and check the disk.
  - name: MinikvScrubOverdue
    interval: 1m
    input_series:
      - series: 'minikv_volume_scrub_last_round_timestamp_seconds{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_volume_scrub_last_round_timestamp_seconds{job="minikv-healthy",instance="n1"}'
        values: 9000x200
      - series: 'minikv_volume_scrub_interval_seconds{job="minikv",instance="n1"}'
        values: 3600x200
      - series: 'minikv_volume_scrub_interval_seconds{job="minikv-healthy",instance="n1"}'
        values: 3600x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvScrubOverdue
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: A volume is not being checked for bit rot.
              remedy: >-
                Look for read errors in the log of the node, and check whether its disk is
                overloaded.
  - name: MinikvGarbageCollectionStalled
    interval: 1m
    input_series:
      - series: 'minikv_volume_in_doubt_oldest_epoch{job="minikv",instance="n1"}'
        values: 3x200
      - series: 'minikv_volume_in_doubt_oldest_epoch{job="minikv-healthy",instance="n1"}'
        values: 0x200
      - series: 'minikv_volume_horizon_epoch{job="minikv",instance="n1"}'
        values: 5x200
      - series: 'minikv_volume_horizon_epoch{job="minikv-healthy",instance="n1"}'
        values: 5x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvGarbageCollectionStalled
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: Orphaned blobs are not being deleted.
              remedy: >-
                Check that the volume reaches the coordinators. After a restore, run "minikv
                resume --yes".
  - name: MinikvRebalanceBlocked
    interval: 1m
    input_series:
      - series: 'minikv_moves_blocked{job="minikv",instance="n1"}'
        values: 4x200
      - series: 'minikv_moves_blocked{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvRebalanceBlocked
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: Shards need to move and cannot, because volumes are down, full or too few.
              remedy: >-
                "minikv rebalance status" gives the reason. Start the volumes, or add a node.
  - name: MinikvBelowRedundancyTarget
    interval: 1m
    input_series:
      - series: 'minikv_store_redundancy{job="minikv",instance="n1",of="replicas"}'
        values: 1x60
      - series: 'minikv_store_redundancy_target{job="minikv",instance="n1",of="replicas"}'
        values: 3x60
      - series: 'minikv_store_redundancy{job="minikv",instance="n1",of="voters"}'
        values: 5x60
      - series: 'minikv_store_redundancy_target{job="minikv",instance="n1",of="voters"}'
        values: 3x60
    alert_rule_test:
      - eval_time: 30m
        alertname: MinikvBelowRedundancyTarget
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, of: replicas}
            exp_annotations:
              summary: The store has fewer replicas or voters than its nodes allow.
              remedy: >-
                "minikv status" has the commands that add them, or accept fewer.
  - name: MinikvPoolDegraded
    interval: 1m
    input_series:
      - series: 'minikv_pool_degraded_groups{job="minikv",instance="n1",code="4+2"}'
        values: 9x500
      - series: 'minikv_pool_degraded_groups{job="minikv-healthy",instance="n1",code="4+2"}'
        values: 0x500
    alert_rule_test:
      - eval_time: 7h
        alertname: MinikvPoolDegraded
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1, code: 4+2}
            exp_annotations:
              summary: An erasure-coded pool has lacked a disk or pieces for hours.
              remedy: >-
                "minikv status" says what to do. Start the volume, or add a disk to rebuild on.
  - name: MinikvPoolWithoutRedundancy
    interval: 1m
    input_series:
      - series: 'minikv_pool_tolerated_failures{job="minikv",instance="n1",code="4+2"}'
        values: 0x500
      - series: 'minikv_pool_tolerated_failures{job="minikv-healthy",instance="n1",code="4+2"}'
        values: 1x500
    alert_rule_test:
      - eval_time: 7h
        alertname: MinikvPoolWithoutRedundancy
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv, instance: n1, code: 4+2}
            exp_annotations:
              summary: An erasure-coded pool cannot lose another disk, or has unreadable data.
              remedy: >-
                Start the volumes that are down, and stop no others. See "minikv pool list".
  - name: MinikvStripesFallBack
    interval: 1m
    input_series:
      - series: 'minikv_gateway_stripe_fallbacks_total{job="minikv",instance="n1"}'
        values: 0+5x500
      - series: 'minikv_gateway_stripe_fallbacks_total{job="minikv-healthy",instance="n1"}'
        values: 7x500
    alert_rule_test:
      - eval_time: 7h
        alertname: MinikvStripesFallBack
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: New objects are stored as replicas instead of erasure-coded, and take more space.
              remedy: >-
                "minikv status" names the volumes that are down or slow. Start them, or add a disk.
  - name: MinikvVolumeSlow
    interval: 1m
    input_series:
      - series: 'minikv_rebalance_volume_slow{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_rebalance_volume_slow{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvVolumeSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: Requests avoid a volume because it is much slower than the others.
              remedy: >-
                Check its disk and network. To replace the disk, run "minikv node drain" first.
  - name: MinikvStripeFallbacks
    interval: 1m
    input_series:
      - series: 'minikv_gateway_stripe_fallbacks_total{job="minikv",instance="n1"}'
        values: 0+1x200
      - series: 'minikv_gateway_stripe_fallbacks_total{job="minikv-healthy",instance="n1"}'
        values: 7x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvStripeFallbacks
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv}
            exp_annotations:
              summary: New data is stored as replicas instead of erasure-coded, and takes more space.
              remedy: Run "minikv status", and bring back or replace the volume that is down or slow.
  - name: MinikvWorkerFailing
    interval: 1m
    input_series:
      - series: 'minikv_workers_failing{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_workers_failing{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvWorkerFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv}
            exp_annotations:
              summary: A background worker, such as the mover of staged objects, keeps failing.
              remedy: >-
                "minikv status" names the worker and its error. Start or enlarge the volumes.
  - name: MinikvBucketDiverged
    interval: 1m
    input_series:
      - series: 'minikv_replication_role{job="minikv",instance="n1",bucket="b",role="diverged"}'
        values: 1x200
      - series: 'minikv_replication_role{job="minikv",instance="n1",bucket="healthy",role="standby"}'
        values: 1x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvBucketDiverged
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv, bucket: b, role: diverged}
            exp_annotations:
              summary: >-
                A bucket is read-only because it has diverged from the other site
                of its pair, or a switch was interrupted.
              remedy: >-
                Run "minikv replicate status", and then "minikv replicate rejoin"
                or "switch" as it says.
  - name: MinikvDeliveryFailing
    interval: 1m
    input_series:
      - series: 'minikv_worker_failing{job="minikv",instance="n1",bucket="b",worker="w"}'
        values: 1x200
      - series: 'minikv_worker_failing{job="minikv",instance="n1",bucket="healthy",worker="w"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvDeliveryFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, bucket: b, worker: w}
            exp_annotations:
              summary: >-
                Changes of a bucket cannot be delivered to a notification or replication target.
              remedy: >-
                "minikv worker ls" shows the error. The changes wait for the time of changes.unsent.
  - name: MinikvDeliveryLagging
    interval: 1m
    input_series:
      - series: 'minikv_worker_lag_seconds{job="minikv",instance="n1",bucket="b",worker="w"}'
        values: 1000x200
      - series: 'minikv_worker_lag_seconds{job="minikv",instance="n1",bucket="healthy",worker="w"}'
        values: 3x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvDeliveryLagging
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, bucket: b, worker: w}
            exp_annotations:
              summary: >-
                A notification or replication target is more than 15 minutes behind its bucket.
              remedy: >-
                Check the target's speed, any bandwidth limit, and that a gateway runs the worker.
  - name: MinikvReplicationIncomplete
    interval: 1m
    input_series:
      - series: 'minikv_replication_parked_changes{job="minikv",bucket="b",worker="w"}'
        values: 2x200
      - series: 'minikv_replication_omitted_objects{job="minikv",bucket="b",worker="w"}'
        values: 0x200
      - series: 'minikv_replication_parked_changes{job="minikv",bucket="healthy",worker="w"}'
        values: 0x200
      - series: 'minikv_replication_omitted_objects{job="minikv",bucket="healthy",worker="w"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvReplicationIncomplete
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, bucket: b, worker: w}
            exp_annotations:
              summary: A remote of a replicated bucket refuses some keys, or objects were left out.
              remedy: >-
                "minikv replicate status" names the keys and the reasons.
  - name: MinikvChangesLost
    interval: 1m
    input_series:
      - series: 'minikv_worker_lost_changes{job="minikv",instance="n1",bucket="b",worker="w"}'
        values: 5x200
      - series: 'minikv_worker_lost_changes{job="minikv",instance="n1",bucket="healthy",worker="w"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvChangesLost
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv, bucket: b, worker: w}
            exp_annotations:
              summary: >-
                Changes of a bucket were dropped before they were delivered to a target.
              remedy: >-
                Bring the target up to date, and then run "minikv worker ack BUCKET".
  - name: MinikvStagingBacklog
    interval: 1m
    input_series:
      - series: 'minikv_staged_bytes{job="minikv",instance="n1"}'
        values: 200000000x200
      - series: 'minikv_staged_bytes{job="minikv-healthy",instance="n1"}'
        values: 5000x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvStagingBacklog
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv}
            exp_annotations:
              summary: >-
                More than 128 MiB of small objects wait in the metadata for their move to volumes.
              remedy: >-
                Check that a gateway of the current release runs, and that the volumes keep up.
  - name: MinikvMetadataDiffers
    interval: 1m
    input_series:
      - series: 'minikv_coordinator_metadata_differs{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_coordinator_metadata_differs{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvMetadataDiffers
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv, instance: n1}
            exp_annotations:
              summary: The metadata of a coordinator differs from that of the others.
              remedy: Take a backup, then replace the coordinator that "minikv status" names.
  - name: MinikvSettingsDiffer
    interval: 1m
    input_series:
      - series: 'minikv_cluster_setting_differs{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_cluster_setting_differs{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvSettingsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: Nodes disagree on a setting that must be the same.
              remedy: >-
                "minikv status" names the nodes. Correct the setting and restart them.
  - name: MinikvCertificateExpiring
    interval: 1m
    input_series:
      - series: 'minikv_certificate_expiry_seconds{job="minikv",instance="n1"}'
        values: 86400x200
      - series: 'minikv_certificate_expiry_seconds{job="minikv-healthy",instance="n1"}'
        values: 7776000x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: A TLS certificate expires within 30 days.
              remedy: Replace the file with a renewed certificate.
  - name: MinikvACMEFailing
    interval: 1m
    input_series:
      - series: 'minikv_acme_failing{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_acme_failing{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvACMEFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: The automatic certificate is missing or cannot be renewed.
              remedy: Run "minikv status", which names the cause.
  - name: MinikvClockSkew
    interval: 1m
    input_series:
      - series: 'minikv_node_clock_ahead_seconds{job="minikv",instance="n1"}'
        values: -90x200
      - series: 'minikv_node_clock_ahead_seconds{job="minikv-healthy",instance="n1"}'
        values: 2x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvClockSkew
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: The clock of a node is wrong.
              remedy: Synchronize the clock with NTP.
  - name: MinikvOldMultipartUploads
    interval: 1m
    input_series:
      - series: 'minikv_meta_upload_oldest_seconds{job="minikv",instance="n1"}'
        values: 300000x200
      - series: 'minikv_meta_upload_oldest_seconds{job="minikv-healthy",instance="n1"}'
        values: 3600x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvOldMultipartUploads
        exp_alerts:
          - exp_labels: {severity: info, job: minikv, instance: n1}
            exp_annotations:
              summary: Incomplete multipart uploads are occupying space.
              remedy: Abort them, or add a lifecycle rule with AbortIncompleteMultipartUpload.
  - name: MinikvSoftDeleteShortened
    interval: 1m
    input_series:
      - series: 'minikv_soft_delete_evicted_total{job="minikv",instance="n1"}'
        values: 0+1x200
      - series: 'minikv_soft_delete_evicted_total{job="minikv-healthy",instance="n1"}'
        values: 7x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvSoftDeleteShortened
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1}
            exp_annotations:
              summary: Lack of space has cut the soft delete period short.
              remedy: >-
                Check for a flood of writes. Raise soft-delete.limit, add disks, or use snapshots.
  - name: MinikvRestoreJobSlow
    interval: 1m
    input_series:
      - series: 'minikv_restore_jobs{job="minikv",instance="n1"}'
        values: 1x200
      - series: 'minikv_restore_jobs{job="minikv-healthy",instance="n1"}'
        values: 0x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvRestoreJobSlow
        exp_alerts:
          - exp_labels: {severity: info, job: minikv, instance: n1}
            exp_annotations:
              summary: A point-in-time restore has not ended within an hour.
              remedy: >-
                Run "minikv undo jobs". A job waits while a quota or a full disk refuses its writes.
  - name: MinikvBackupTooOld
    interval: 1m
    input_series:
      # The leader changes while the alert fires.
      - series: 'minikv_backup_interval_seconds{job="minikv-old",instance="n1"}'
        values: 3600x200
      - series: 'minikv_backup_last_success_timestamp_seconds{job="minikv-old",instance="n1"}'
        values: 0x175 stale
      - series: 'minikv_backup_last_success_timestamp_seconds{job="minikv-old",instance="n2"}'
        values: _x183 0x17
      # No leader can read the repository.
      - series: 'minikv_backup_interval_seconds{job="minikv-unread",instance="n1"}'
        values: 86400x200
      # The first backup is still running, and is overdue after two hours.
      - series: 'minikv_backup_interval_seconds{job="minikv-first",instance="n1"}'
        values: 3600x200
      - series: 'minikv_backup_running{job="minikv-first",instance="n1"}'
        values: 1x200
      - series: 'minikv_backup_problems{job="minikv-first",instance="n1"}'
        values: 0x120 1x80
      # A new leader needs half an hour to read the repository.
      - series: 'minikv_backup_interval_seconds{job="minikv-healthy",instance="n1"}'
        values: 86400x200
      - series: 'minikv_backup_last_success_timestamp_seconds{job="minikv-healthy",instance="n1"}'
        values: 0x147 stale
      - series: 'minikv_backup_last_success_timestamp_seconds{job="minikv-healthy",instance="n2"}'
        values: _x182 0x18
      # Without a schedule, neither an old backup nor a missing one counts.
      - series: 'minikv_backup_interval_seconds{job="minikv-manual",instance="n1"}'
        values: 0x200
      - series: 'minikv_backup_last_success_timestamp_seconds{job="minikv-manual",instance="n1"}'
        values: 0x60 stale
    alert_rule_test:
      - eval_time: 2h
        alertname: MinikvBackupTooOld
        exp_alerts:
          - exp_labels: {severity: critical, job: minikv-unread}
            exp_annotations: &too-old
              summary: There has been no complete backup for twice backup.every, or none is known.
              remedy: Resolve the cause that "minikv status" names, and run "minikv repo backup".
      - eval_time: 3h
        alertname: MinikvBackupTooOld
        exp_alerts:
          - {exp_labels: {severity: critical, job: minikv-old}, exp_annotations: *too-old}
          - {exp_labels: {severity: critical, job: minikv-unread}, exp_annotations: *too-old}
          - {exp_labels: {severity: critical, job: minikv-first}, exp_annotations: *too-old}
  - name: MinikvBackupProblems
    interval: 1m
    input_series:
      - series: 'minikv_backup_problems{job="minikv-failing",instance="n1"}'
        values: 1x163 stale
      - series: 'minikv_backup_problems{job="minikv-failing",instance="n2"}'
        values: _x167 1x33
      - series: 'minikv_backup_problems{job="minikv-healthy",instance="n1"}'
        values: 0x170 1x10 0x20
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvBackupProblems
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv-failing}
            exp_annotations:
              summary: Backups fail, or are incomplete, damaged or overdue.
              remedy: Run "minikv status", which names the problem.
  - name: MinikvAuditRecordsLost
    interval: 1m
    input_series:
      - series: 'minikv_audit_lines_total{job="minikv",instance="n1",result="failed"}'
        values: 0+1x200
      - series: 'minikv_audit_lines_total{job="minikv-healthy",instance="n1",result="failed"}'
        values: 7x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvAuditRecordsLost
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1, result: failed}
            exp_annotations:
              summary: Audit log records were dropped or could not be delivered.
              remedy: Check the file, webhook or bucket that the label "sink" names.
  - name: MinikvSpansLost
    interval: 1m
    input_series:
      - series: 'minikv_tracing_spans_total{job="minikv",instance="n1",result="dropped"}'
        values: 0+1x200
      - series: 'minikv_tracing_spans_total{job="minikv-healthy",instance="n1",result="dropped"}'
        values: 7x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvSpansLost
        exp_alerts:
          - exp_labels: {severity: info, job: minikv, instance: n1, result: dropped}
            exp_annotations:
              summary: Trace spans do not reach the collector.
              remedy: Check the collector, or lower OTEL_TRACES_SAMPLER_ARG.
  - name: MinikvQuotaAlmostFull
    interval: 1m
    input_series:
      - series: 'minikv_account_quota_used_ratio{job="minikv",instance="n1",account="acme",account_id="1"}'
        values: 0.95x200
      - series: 'minikv_bucket_quota_used_ratio{job="minikv-healthy",instance="n1",bucket="photos"}'
        values: 0.5x200
    alert_rule_test:
      - eval_time: 3h
        alertname: MinikvQuotaAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: minikv, instance: n1, account: acme, account_id: "1"}
            exp_annotations:
              summary: A bucket or an account has used more than 90 % of its quota.
              remedy: Run "minikv usage --all". Raise the quota, or have data or incomplete uploads deleted.
