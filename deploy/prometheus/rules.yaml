# Alerting rules for minikv. See docs/guides/monitoring.md.
#
# They apply to every scrape job whose name contains "minikv", and assume one job for each cluster.
# The Helm chart replaces that matcher with the job of its release, so every selector must have it.
# rules_test.yaml fires each alert: promtool test rules deploy/prometheus/rules_test.yaml
groups:
  - name: minikv
    rules:
      - alert: MinikvNodeDown
        expr: up{job=~".*minikv.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A node does not answer scrapes.
          remedy: >-
            Start the node, or check its network. "minikv status" on another node names the cause.
      - alert: MinikvNoTargets
        expr: absent(up{job=~".*minikv.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus has no minikv target.
          remedy: Add the nodes to a scrape job whose name contains "minikv".
      - alert: MinikvNodeUnreachable
        # Also covers a node that has disappeared from service discovery.
        expr: max by (job, role) (minikv_cluster_nodes{job=~".*minikv.*",state="down"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The Raft leader gets no heartbeats from a node.
          remedy: >-
            "minikv status" names the node, and what to run if it returns or is lost.
      - alert: MinikvNoLeader
        expr: max by (job) (minikv_raft_leader{job=~".*minikv.*"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: There is no Raft leader. All reads and writes fail.
          remedy: Start a majority of the coordinators, and check the network between them.
      - alert: MinikvHighErrorRate
        # 501 is the answer to an operation that minikv does not implement.
        expr: |
          sum by (job) (
            rate(minikv_s3_requests_total{job=~".*minikv.*",status=~"5..",status!="501"}[5m])
          ) / sum by (job) (rate(minikv_s3_requests_total{job=~".*minikv.*"}[5m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: More than 5 % of S3 requests fail with a server error.
          remedy: >-
            "minikv trace --errors" shows the requests, and "minikv status" the state of the nodes.
      - alert: MinikvHighLatency
        # GetObject and PutObject are left out: their time depends on the size and on the client.
        expr: |
          histogram_quantile(0.99, sum by (job, operation, le) (rate(
            minikv_s3_request_seconds_bucket{job=~".*minikv.*",
              operation=~"HeadObject|DeleteObject|ListObjects.*"}[5m]
          ))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The 99th percentile latency of a metadata operation is above 1 s.
          remedy: >-
            Look for a slow disk or node in the dashboard, or open the trace of a slow request.
      - alert: MinikvDiskFull
        expr: |
          minikv_coordinator_storage_full{job=~".*minikv.*"} == 1
          or minikv_volume_full{job=~".*minikv.*"} == 1
        labels: {severity: critical}
        annotations:
          summary: A disk is full and rejects writes.
          remedy: Delete objects and run "minikv compact", enlarge the disk, or add a node.
      - alert: MinikvDiskDown
        expr: minikv_disk_up{job=~".*minikv.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A disk has failed or is missing.
          remedy: Run "minikv disk list", which says how to bring it back or replace it.
      - alert: MinikvMetadataCopiesLow
        expr: |
          minikv_disk_metadata_copies{job=~".*minikv.*"}
            < minikv_disk_metadata_copies_wanted{job=~".*minikv.*"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Too few disks of a server have a copy of the metadata.
          remedy: Run "minikv disk list", and replace failed disks or free space on full ones.
      - alert: MinikvMetadataDamaged
        expr: minikv_coordinator_damaged_files{job=~".*minikv.*"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A file of the metadata is damaged and has not been repaired.
          remedy: Run "minikv status", and follow its advice before you restart the server.
      - alert: MinikvDiskFillingUp
        expr: predict_linear(minikv_volume_free_bytes{job=~".*minikv.*"}[6h], 4 * 86400) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: At the rate of the last 6 hours, a disk will be full within 4 days.
          remedy: Enlarge the disk, add a node, or expire objects with lifecycle rules.
      - alert: MinikvUnrepairableData
        expr: minikv_repair_unrepairable{job=~".*minikv.*"} > 0
        labels: {severity: critical}
        annotations:
          summary: No volume has an intact copy of a blob.
          remedy: Start all volumes that are down. "minikv verify" lists the affected objects.
      - alert: MinikvRepairStalled
        expr: |
          minikv_meta_under_replicated{job=~".*minikv.*"} > 0
          and delta(minikv_meta_under_replicated{job=~".*minikv.*"}[10m]) >= 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Replicas are missing, and their number is not falling.
          remedy: Start or replace the volume that is down or full, then run "minikv repair".
      - alert: MinikvCorruptBlobs
        expr: minikv_volume_bad_blobs{job=~".*minikv.*"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Corrupt replicas are not being repaired.
          remedy: Run "minikv repair", and check the disk.
      - alert: MinikvScrubOverdue
        # A round starts once in an interval, and takes up to half of it on a busy disk.
        expr: |
          time() - (minikv_volume_scrub_last_round_timestamp_seconds{job=~".*minikv.*"} > 0)
          > 2 * minikv_volume_scrub_interval_seconds{job=~".*minikv.*"}
        labels: {severity: warning}
        annotations:
          summary: A volume is not being checked for bit rot.
          remedy: >-
            Look for read errors in the log of the node, and check whether its disk is overloaded.
      - alert: MinikvGarbageCollectionStalled
        expr: |
          (minikv_volume_in_doubt_oldest_epoch{job=~".*minikv.*"} > 0)
          < minikv_volume_horizon_epoch{job=~".*minikv.*"}
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Orphaned blobs are not being deleted.
          remedy: >-
            Check that the volume reaches the coordinators. After a restore, run "minikv resume --yes".
      - alert: MinikvRebalanceBlocked
        expr: minikv_moves_blocked{job=~".*minikv.*"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Shards need to move and cannot, because volumes are down, full or too few.
          remedy: >-
            "minikv rebalance status" gives the reason. Start the volumes, or add a node.
      - alert: MinikvBelowRedundancyTarget
        expr: >-
          max by (job, of) (minikv_store_redundancy_target{job=~".*minikv.*"}
          - minikv_store_redundancy{job=~".*minikv.*"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The store has fewer replicas or voters than its nodes allow.
          remedy: >-
            "minikv status" has the commands that add them, or accept fewer.
      - alert: MinikvPoolDegraded
        expr: minikv_pool_degraded_groups{job=~".*minikv.*"} > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: An erasure-coded pool has lacked a disk or pieces for hours.
          remedy: >-
            "minikv status" says what to do. Start the volume, or add a disk to rebuild on.
      - alert: MinikvPoolWithoutRedundancy
        expr: minikv_pool_tolerated_failures{job=~".*minikv.*"} <= 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: An erasure-coded pool cannot lose another disk, or has unreadable data.
          remedy: >-
            Start the volumes that are down, and stop no others. See "minikv pool list".
      - alert: MinikvStripesFallBack
        expr: rate(minikv_gateway_stripe_fallbacks_total{job=~".*minikv.*"}[15m]) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: New objects are stored as replicas instead of erasure-coded, and take more space.
          remedy: >-
            "minikv status" names the volumes that are down or slow. Start them, or add a disk.
      - alert: MinikvVolumeSlow
        expr: minikv_rebalance_volume_slow{job=~".*minikv.*"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Requests avoid a volume because it is much slower than the others.
          remedy: Check its disk and network. To replace the disk, run "minikv node drain" first.
      - alert: MinikvStripeFallbacks
        expr: sum by (job) (rate(minikv_gateway_stripe_fallbacks_total{job=~".*minikv.*"}[10m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: New data is stored as replicas instead of erasure-coded, and takes more space.
          remedy: Run "minikv status", and bring back or replace the volume that is down or slow.
      - alert: MinikvWorkerFailing
        expr: max by (job) (minikv_workers_failing{job=~".*minikv.*"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A background worker, such as the mover of staged objects, keeps failing.
          remedy: >-
            "minikv status" names the worker and its error. Start or enlarge the volumes.
      - alert: MinikvBucketDiverged
        expr: max by (job, bucket, role) (minikv_replication_role{job=~".*minikv.*", role=~"diverged|leaving"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            A bucket is read-only because it has diverged from the other site
            of its pair, or a switch was interrupted.
          remedy: >-
            Run "minikv replicate status", and then "minikv replicate rejoin" or "switch" as it says.
      - alert: MinikvDeliveryFailing
        expr: max by (job, bucket, worker) (minikv_worker_failing{job=~".*minikv.*"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Changes of a bucket cannot be delivered to a notification or replication target.
          remedy: >-
            "minikv worker ls" shows the error. The changes wait for the time of changes.unsent.
      - alert: MinikvDeliveryLagging
        expr: max by (job, bucket, worker) (minikv_worker_lag_seconds{job=~".*minikv.*"}) > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A notification or replication target is more than 15 minutes behind its bucket.
          remedy: >-
            Check the target's speed, any bandwidth limit, and that a gateway runs the worker.
      - alert: MinikvReplicationIncomplete
        expr: >-
          max by (job, bucket, worker) (minikv_replication_parked_changes{job=~".*minikv.*"}
          + minikv_replication_omitted_objects{job=~".*minikv.*"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A remote of a replicated bucket refuses some keys, or objects were left out.
          remedy: >-
            "minikv replicate status" names the keys and the reasons.
      - alert: MinikvChangesLost
        expr: max by (job, bucket, worker) (minikv_worker_lost_changes{job=~".*minikv.*"}) > 0
        labels: {severity: critical}
        annotations:
          summary: Changes of a bucket were dropped before they were delivered to a target.
          remedy: >-
            Bring the target up to date, and then run "minikv worker ack BUCKET".
      - alert: MinikvStagingBacklog
        # Half of the default of staging.backlog, at which gateways stop staging.
        expr: max by (job) (min_over_time(minikv_staged_bytes{job=~".*minikv.*"}[5m])) > 128 * 2^20
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            More than 128 MiB of small objects wait in the metadata for their move to volumes.
          remedy: Check that a gateway of the current release runs, and that the volumes keep up.
      - alert: MinikvMetadataDiffers
        expr: minikv_coordinator_metadata_differs{job=~".*minikv.*"} == 1
        labels: {severity: critical}
        annotations:
          summary: The metadata of a coordinator differs from that of the others.
          remedy: Take a backup, then replace the coordinator that "minikv status" names.
      - alert: MinikvSettingsDiffer
        # Choose a duration that is longer than a rolling restart.
        expr: minikv_cluster_setting_differs{job=~".*minikv.*"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Nodes disagree on a setting that must be the same.
          remedy: >-
            "minikv status" names the nodes. Correct the setting and restart them.
      - alert: MinikvCertificateExpiring
        expr: minikv_certificate_expiry_seconds{job=~".*minikv.*"} < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: A TLS certificate expires within 30 days.
          remedy: Replace the file with a renewed certificate.
      - alert: MinikvACMEFailing
        expr: minikv_acme_failing{job=~".*minikv.*"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The automatic certificate is missing or cannot be renewed.
          remedy: Run "minikv status", which names the cause.
      - alert: MinikvClockSkew
        expr: abs(minikv_node_clock_ahead_seconds{job=~".*minikv.*"}) > 60
        labels: {severity: warning}
        annotations:
          summary: The clock of a node is wrong.
          remedy: Synchronize the clock with NTP.
      - alert: MinikvQuotaAlmostFull
        expr: >-
          minikv_bucket_quota_used_ratio{job=~".*minikv.*"} > 0.9
          or minikv_account_quota_used_ratio{job=~".*minikv.*"} > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A bucket or an account has used more than 90 % of its quota.
          remedy: Run "minikv usage --all". Raise the quota, or have data or incomplete uploads deleted.
      - alert: MinikvOldMultipartUploads
        expr: minikv_meta_upload_oldest_seconds{job=~".*minikv.*"} > 3 * 86400
        labels: {severity: info}
        annotations:
          summary: Incomplete multipart uploads are occupying space.
          remedy: Abort them, or add a lifecycle rule with AbortIncompleteMultipartUpload.
      - alert: MinikvSoftDeleteShortened
        expr: increase(minikv_soft_delete_evicted_total{job=~".*minikv.*"}[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Lack of space has cut the soft delete period short.
          remedy: Check for a flood of writes. Raise soft-delete.limit, add disks, or use snapshots.
      - alert: MinikvRestoreJobSlow
        expr: minikv_restore_jobs{job=~".*minikv.*"} > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: A point-in-time restore has not ended within an hour.
          remedy: >-
            Run "minikv undo jobs". A job waits while a quota or a full disk refuses its writes.
      - alert: MinikvBackupTooOld
        # Only a leader that has read the repository reports the last success, so a missing value
        # counts as too old. The ranges bridge a change of leader. The last clause allows for a long
        # first backup, until the leader itself reports it as overdue.
        expr: >-
          max by (job) (max_over_time(minikv_backup_interval_seconds{job=~".*minikv.*"}[15m])) > 0
          unless (
          time() - max by (job) (
          max_over_time(minikv_backup_last_success_timestamp_seconds{job=~".*minikv.*"}[15m]))
          <= 2 * max by (job) (
          max_over_time(minikv_backup_interval_seconds{job=~".*minikv.*"}[15m])))
          unless (
          max by (job) (max_over_time(minikv_backup_running{job=~".*minikv.*"}[15m])) == 1
          and max by (job) (max_over_time(minikv_backup_problems{job=~".*minikv.*"}[15m])) == 0)
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: There has been no complete backup for twice backup.every, or none is known.
          remedy: Resolve the cause that "minikv status" names, and run "minikv repo backup".
      - alert: MinikvBackupProblems
        expr: max by (job) (max_over_time(minikv_backup_problems{job=~".*minikv.*"}[5m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Backups fail, or are incomplete, damaged or overdue.
          remedy: Run "minikv status", which names the problem.
      - alert: MinikvAuditRecordsLost
        expr: increase(minikv_audit_lines_total{job=~".*minikv.*",result!="written"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Audit log records were dropped or could not be delivered.
          remedy: Check the file, webhook or bucket that the label "sink" names.
      - alert: MinikvSpansLost
        expr: rate(minikv_tracing_spans_total{job=~".*minikv.*",result!="exported"}[5m]) > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: Trace spans do not reach the collector.
          remedy: Check the collector, or lower OTEL_TRACES_SAMPLER_ARG.
