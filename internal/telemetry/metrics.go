package telemetry

// This file declares every metric of minikv. The collectors take names, types, labels and help
// texts from here, and `make docs` writes docs/reference/metrics.md from it, in this order.

const leaderOnly = " Exported by the Raft leader only."

// Metrics of the S3 API.
var (
	s3Metrics = newGroup("S3 API",
		"Exported by gateways. `operation` is the name of the S3, IAM or STS operation.")

	S3Requests = s3Metrics.add(Counter, "minikv_s3_requests_total",
		"Requests by operation, HTTP status and error code. The code ClientClosed means that the "+
			"client disconnected.", "operation", "status", "code")
	S3RequestSeconds = s3Metrics.add(Histogram, "minikv_s3_request_seconds",
		"Request latency in seconds, from the request header to the end of the response.", "operation")
	S3Bytes = s3Metrics.add(Counter, "minikv_s3_bytes_total",
		"Bytes of request bodies (in) and response bodies (out).", "direction")
	S3RequestsRunning = s3Metrics.add(Gauge, "minikv_s3_requests_running",
		"Requests in progress.")
)

// Metrics of the REST API.
var (
	restMetrics = newGroup("REST API",
		"Exported by every node, for its REST port.")

	RESTRequestSeconds = restMetrics.add(Histogram, "minikv_rest_request_seconds",
		"Request latency in seconds, from the request header to the end of the response.", "operation", "status")
	RESTBytes = restMetrics.add(Counter, "minikv_rest_bytes_total",
		"Bytes of request bodies (in) and response bodies (out).", "direction")
	RESTRequestsRunning = restMetrics.add(Gauge, "minikv_rest_requests_running",
		"Requests in progress.")
)

// Metrics of the load that buckets and accounts cause.
var (
	trafficMetrics = newGroup("Requests by bucket and account",
		"Exported by gateways, for all APIs. Each gateway names up to 500 buckets and 500 accounts, and counts the rest as "+
			"`(other)`. An account is the caller's, so anonymous requests count only for their bucket.")

	BucketRequests = trafficMetrics.add(Counter, "minikv_bucket_requests_total",
		"Requests for a bucket that exists.", "bucket")
	BucketTraffic = trafficMetrics.add(Counter, "minikv_bucket_traffic_bytes_total",
		"Bytes of their request bodies (in) and response bodies (out).", "bucket", "direction")
	AccountRequests = trafficMetrics.add(Counter, "minikv_account_requests_total",
		"Requests of an account's callers to the S3 port, or for a bucket.", "account", "account_id")
	AccountTraffic = trafficMetrics.add(Counter, "minikv_account_traffic_bytes_total",
		"Bytes of their request bodies (in) and response bodies (out).", "account", "account_id", "direction")
)

// Metrics of the gateway's limits and failures.
var (
	gatewayMetrics = newGroup("Gateway limits and failures",
		"The limits are the settings `body.budget`, `connections.per-address` and `rates`.")

	GatewayBodyBytes = gatewayMetrics.add(Gauge, "minikv_gateway_body_bytes",
		"Memory in bytes held by request bodies and listings (in), and by downloads (out).", "direction")
	GatewaySpoolBytes = gatewayMetrics.add(Gauge, "minikv_gateway_spool_bytes",
		"Disk space in bytes that is reserved for the bodies of slow clients.")
	GatewayBodiesStalled = gatewayMetrics.add(Counter, "minikv_gateway_bodies_stalled_total",
		"Uploads aborted because they stalled while other requests waited for memory.")
	GatewayDownloadsStalled = gatewayMetrics.add(Counter, "minikv_gateway_downloads_stalled_total",
		"Downloads aborted because the client stopped reading while other requests waited for "+
			"memory.")
	GatewayConnectionsRefused = gatewayMetrics.add(Counter, "minikv_gateway_connections_refused_total",
		"Connections closed because the client address exceeded its connection limit.")
	GatewayRateRefused = gatewayMetrics.add(Counter, "minikv_gateway_rate_refused_total",
		"Requests rejected because the caller or bucket exceeded its rate limit.")
	GatewayCommandsUnresolved = gatewayMetrics.add(Gauge, "minikv_gateway_commands_unresolved",
		"Writes that failed with an unknown outcome and that may still be committed.")
	GatewayBadReplicas = gatewayMetrics.add(Counter, "minikv_gateway_bad_replicas_total",
		"Blob reads and writes that failed on a replica.")
)

// Metrics of erasure coding and compression in the gateway.
var (
	storageMetrics = newGroup("Erasure-coded and compressed objects",
		"Exported by gateways. `minikv storage set` selects the code and compression.")

	GatewayStripesWritten = storageMetrics.add(Counter, "minikv_gateway_stripes_written_total",
		"Blobs written as complete erasure-coded stripes.")
	GatewayStripeFallbacks = storageMetrics.add(Counter, "minikv_gateway_stripe_fallbacks_total",
		"Blobs written as replicas instead of stripes because volumes were unavailable or slow.")
	GatewayDegradedReads = storageMetrics.add(Counter, "minikv_gateway_degraded_reads_total",
		"Reads of a piece that were served by reconstructing it from the other pieces of its stripe.")
	GatewayCompressionBytes = storageMetrics.add(Counter, "minikv_gateway_compression_bytes_total",
		"Bytes of uploads with compression enabled: before (in) and after compression (out), and of "+
			"uploads that were stored unchanged because they did not compress (skipped).", "stage")
)

// Metrics of the audit log and the access logs.
var (
	logsMetrics = newGroup("Audit log and access logs",
		"Exported by gateways. `sink` is `file`, `webhook` or `bucket`, and appears only if that "+
			"sink is configured.")

	AuditLines = logsMetrics.add(Counter, "minikv_audit_lines_total",
		"Audit log lines by result: written, dropped because the queue was full, or failed.", "sink", "result")
	AccessLogsWaitingBytes = logsMetrics.add(Gauge, "minikv_access_logs_waiting_bytes",
		"Bytes of access log lines waiting for delivery.")
	AccessLogsLost = logsMetrics.add(Counter, "minikv_access_logs_lost_total",
		"Access log lines lost because the buffer was full or the target bucket rejected them.")
)

// Metrics that every node exports.
var (
	nodeMetrics = newGroup("Node",
		"Exported by every node. The clock and RPC metrics exist only in a cluster. The RPC "+
			"methods `Volume/Prepare` and `Volume/ReadAt` show the write and read latency of each "+
			"volume.")

	BuildInfo = nodeMetrics.add(Gauge, "minikv_build_info",
		"Always 1. The labels identify the minikv build.", "version", "commit")
	CertificateExpirySeconds = nodeMetrics.add(Gauge, "minikv_certificate_expiry_seconds",
		"Seconds until a TLS certificate expires. Negative if it has expired.", "file")
	ACMEFailing = nodeMetrics.add(Gauge, "minikv_acme_failing",
		"1 if the certificate of acme.domain is missing, or could not be renewed or stored.")
	ACMEExpirySeconds = nodeMetrics.add(Gauge, "minikv_acme_expiry_seconds",
		"Seconds until the certificate of acme.domain expires, or 0 if there is none.")
	PeerRoundTripSeconds = nodeMetrics.add(Gauge, "minikv_peer_round_trip_seconds",
		"Shortest recent round-trip time from this node to another.", "node")
	PeerReachable = nodeMetrics.add(Gauge, "minikv_peer_reachable",
		"1 if another node responds to the probes of this node, and 0 once they have failed for 3 seconds.", "node")
	NodeClockAheadSeconds = nodeMetrics.add(Gauge, "minikv_node_clock_ahead_seconds",
		"Clock skew in seconds: how far this node's clock is ahead of most other nodes. Negative "+
			"if it is behind.")
	RPCSeconds = nodeMetrics.add(Histogram, "minikv_rpc_seconds",
		"Latency in seconds of calls to other nodes, measured by the caller.", "peer", "method")
	RPCErrors = nodeMetrics.add(Counter, "minikv_rpc_errors_total",
		"Failed calls to other nodes, by kind of error.", "peer", "method", "kind")
	TracingSpans = nodeMetrics.add(Counter, "minikv_tracing_spans_total",
		"Spans by result: exported, dropped because the queue was full, or failed because the "+
			"collector did not accept them. Exported only while tracing is on.", "result")
)

// Metrics of the coordinator and Raft.
var (
	raftMetrics = newGroup("Coordinator and Raft",
		"Exported by coordinators. The replication lag of a follower is the difference between "+
			"the leader's commit index and its own.")

	CoordinatorReady = raftMetrics.add(Gauge, "minikv_coordinator_ready",
		"1 if the coordinator can read and write metadata.")
	CoordinatorDamagedFiles = raftMetrics.add(Gauge, "minikv_coordinator_damaged_files",
		"Files of this node's metadata that the last scrub has found damaged and not repaired.")
	CoordinatorStorageFull = raftMetrics.add(Gauge, "minikv_coordinator_storage_full",
		"1 if the coordinator rejects writes because its disk is full.")
	CoordinatorMetadataDiffers = raftMetrics.add(Gauge, "minikv_coordinator_metadata_differs",
		"1 if a coordinator's metadata differs from that of the others, 0 if it was compared and "+
			"matches."+leaderOnly, "coordinator")
	MetadataWriteFailures = raftMetrics.add(Counter, "minikv_metadata_write_failures_total",
		"Failed flushes and compactions of the metadata store, failed writes of log/SYNCED, and log entries that found no space. Each is retried.")
	RaftTerm = raftMetrics.add(Gauge, "minikv_raft_term",
		"Current Raft term.")
	RaftLeader = raftMetrics.add(Gauge, "minikv_raft_leader",
		"1 if this coordinator is the Raft leader.")
	RaftLeaderKnown = raftMetrics.add(Gauge, "minikv_raft_leader_known",
		"1 if this coordinator knows the current Raft leader.")
	RaftHandovers = raftMetrics.add(Counter, "minikv_raft_handovers_total",
		"Transfers of leadership that this coordinator has begun, by reason: operator, disk-full, clock, slow, unreachable or witness.", "reason")
	RaftLogSyncSeconds = raftMetrics.add(Gauge, "minikv_raft_log_sync_seconds",
		"Shortest recent time that this coordinator took to append to its Raft log and sync it. Only in a cluster.")
	RaftFollowerLagSeconds = raftMetrics.add(Gauge, "minikv_raft_follower_lag_seconds",
		"Age of the oldest committed log entry that a reachable follower lacked at its latest probe."+leaderOnly, "node")
	RaftMembers = raftMetrics.add(Gauge, "minikv_raft_members",
		"Members of the Raft group, by kind: voter or non_voter.", "kind")
	RaftCommitIndex = raftMetrics.add(Counter, "minikv_raft_commit_index",
		"Index of the last committed log entry.")
	RaftAppliedIndex = raftMetrics.add(Counter, "minikv_raft_applied_index",
		"Index of the last log entry applied to the state machine.")
	RaftApplyLag = raftMetrics.add(Gauge, "minikv_raft_apply_lag",
		"Committed log entries that are not applied yet.")
	RaftSnapshotIndex = raftMetrics.add(Counter, "minikv_raft_snapshot_index",
		"Log index of the latest snapshot.")
	RaftLogBytes = raftMetrics.add(Counter, "minikv_raft_log_bytes_total",
		"Bytes appended to the Raft log.")
	RaftEntries = raftMetrics.add(Counter, "minikv_raft_entries_total",
		"Log entries proposed by this coordinator. One entry can hold several commands.")
	RaftProposals = raftMetrics.add(Counter, "minikv_raft_proposals_total",
		"Commands proposed by this coordinator.")
	RaftProposalsQueued = raftMetrics.add(Gauge, "minikv_raft_proposals_queued",
		"Commands waiting to be added to a log entry.")
	RaftProposalsInFlight = raftMetrics.add(Gauge, "minikv_raft_proposals_in_flight",
		"Proposed commands that are not committed yet.")
	RaftProposalsUnknown = raftMetrics.add(Counter, "minikv_raft_proposals_unknown_total",
		"Proposed commands that ended with an unknown outcome.")
	RaftReads = raftMetrics.add(Counter, "minikv_raft_reads_total",
		"Linearizable reads requested from this coordinator.")
	RaftReadRounds = raftMetrics.add(Counter, "minikv_raft_read_rounds_total",
		"Rounds in which the other voters confirmed leadership. One round serves all waiting "+
			"reads.")
)

// Metrics of the change feed and its workers.
var (
	feedMetrics = newGroup("Change feed",
		"A bucket has one `worker` for each notification target and each replication target. Coordinators "+
			"export the state of the 500 workers that most need attention; `minikv worker ls` shows all of them.")

	FeedChanges = feedMetrics.add(Gauge, "minikv_feed_changes",
		"Number of changes that the feeds of all buckets keep.")
	FeedBytes = feedMetrics.add(Gauge, "minikv_feed_bytes",
		"Size in bytes of those changes in the metadata.")
	WorkerLagChanges = feedMetrics.add(Gauge, "minikv_worker_lag_changes",
		"Number of changes from the oldest one that the worker has not delivered to the newest.", "bucket", "worker")
	WorkerLagSeconds = feedMetrics.add(Gauge, "minikv_worker_lag_seconds",
		"Age in seconds of the oldest change that the worker has not delivered.", "bucket", "worker")
	WorkerFailing = feedMetrics.add(Gauge, "minikv_worker_failing",
		"1 while the worker's deliveries fail.", "bucket", "worker")
	WorkerLost = feedMetrics.add(Gauge, "minikv_worker_lost_changes",
		"Changes that were dropped before the worker delivered them, until `minikv worker ack`.", "bucket", "worker")
	WorkerDeliveries = feedMetrics.add(Counter, "minikv_worker_deliveries_total",
		"Attempts of this gateway to deliver a change, by kind of worker and result (ok or error).", "kind", "result")
	WatchStreams = feedMetrics.add(Gauge, "minikv_watch_streams",
		"Open watch streams of this gateway.")
)

// Metrics of the stored data.
var (
	metaMetrics = newGroup("Stored data",
		"Exported by coordinators. Sizes count one replica. The per-bucket metrics cover the 500 "+
			"largest buckets; `minikv usage` shows all of them.")

	MetaBuckets = metaMetrics.add(Gauge, "minikv_meta_buckets",
		"Number of buckets.")
	MetaObjects = metaMetrics.add(Gauge, "minikv_meta_objects",
		"Number of objects.")
	MetaBytes = metaMetrics.add(Gauge, "minikv_meta_bytes",
		"Total size of all objects in bytes.")
	MetaInlineObjects = metaMetrics.add(Gauge, "minikv_meta_inline_objects",
		"Number of objects whose data is stored inline in the metadata.")
	MetaInlineBytes = metaMetrics.add(Gauge, "minikv_meta_inline_bytes",
		"Total size in bytes of the objects stored inline in the metadata.")
	StagedObjects = metaMetrics.add(Gauge, "minikv_staged_objects",
		"Number of inline objects that wait to be moved to volumes.")
	StagedBytes = metaMetrics.add(Gauge, "minikv_staged_bytes",
		"Total size in bytes of the objects that wait to be moved to volumes.")
	KeptObjects = metaMetrics.add(Gauge, "minikv_soft_delete_objects",
		"Number of deleted and overwritten objects that soft delete keeps.")
	KeptBytes = metaMetrics.add(Gauge, "minikv_soft_delete_bytes",
		"Size in bytes of what soft delete keeps on volumes.")
	KeptMetadataBytes = metaMetrics.add(Gauge, "minikv_soft_delete_metadata_bytes",
		"Size in bytes of what soft delete keeps in the metadata.")
	KeptPushedOut = metaMetrics.add(Counter, "minikv_soft_delete_evicted_total",
		"Kept objects that were dropped before the end of their period, at the space limit or on a full disk.")
	SnapshotBytes = metaMetrics.add(Gauge, "minikv_bucket_snapshot_bytes",
		"Total size in bytes of the objects that only bucket snapshots hold.")
	RestoreJobs = metaMetrics.add(Gauge, "minikv_restore_jobs",
		"Number of point-in-time restore jobs that have not ended.")
	WorkersFailing = metaMetrics.add(Gauge, "minikv_workers_failing",
		"Number of background workers, such as the mover of staged objects, whose last attempt failed.")
	MetaUploads = metaMetrics.add(Gauge, "minikv_meta_uploads",
		"Number of incomplete multipart uploads.")
	MetaUploadBytes = metaMetrics.add(Gauge, "minikv_meta_upload_bytes",
		"Total size in bytes of the parts of incomplete multipart uploads."+leaderOnly)
	MetaUploadOldestSeconds = metaMetrics.add(Gauge, "minikv_meta_upload_oldest_seconds",
		"Age in seconds of the oldest incomplete multipart upload."+leaderOnly)
	MetaQueuedRuns = metaMetrics.add(Gauge, "minikv_meta_queued_runs",
		"Entries in the deletion queue: deleted runs and inline data waiting for garbage "+
			"collection.")
	MetaQueuedBytes = metaMetrics.add(Gauge, "minikv_meta_queued_bytes",
		"Deleted bytes waiting for garbage collection."+leaderOnly)
	MetaUnderReplicated = metaMetrics.add(Gauge, "minikv_meta_under_replicated",
		"Missing blob replicas waiting for repair.")
	MetaSessions = metaMetrics.add(Gauge, "minikv_meta_sessions",
		"Open gateway sessions.")
	BucketObjects = metaMetrics.add(Gauge, "minikv_bucket_objects",
		"Number of objects in a bucket, including all versions."+leaderOnly, "bucket")
	BucketBytes = metaMetrics.add(Gauge, "minikv_bucket_bytes",
		"Total size in bytes of the objects in a bucket, including all versions."+leaderOnly, "bucket")
	BucketQuotaBytes = metaMetrics.add(Gauge, "minikv_bucket_quota_bytes",
		"Size quota of a bucket in bytes, if it has one."+leaderOnly, "bucket")
	BucketQuotaRatio = metaMetrics.add(Gauge, "minikv_bucket_quota_used_ratio",
		"Used share of a bucket's quota of bytes or of objects, whichever is higher. Incomplete uploads and snapshots count."+
			leaderOnly, "bucket")
	AccountObjects = metaMetrics.add(Gauge, "minikv_account_objects",
		"Number of objects in an account's buckets, including all versions."+leaderOnly, "account", "account_id")
	AccountBytes = metaMetrics.add(Gauge, "minikv_account_bytes",
		"Total size in bytes of the objects in an account's buckets, including all versions."+leaderOnly, "account", "account_id")
	AccountQuotaBytes = metaMetrics.add(Gauge, "minikv_account_quota_bytes",
		"Size quota of an account in bytes, if it has one."+leaderOnly, "account", "account_id")
	AccountQuotaRatio = metaMetrics.add(Gauge, "minikv_account_quota_used_ratio",
		"Used share of an account's quota, as for a bucket."+leaderOnly, "account", "account_id")
)

// Metrics of lifecycle expiration.
var (
	lifecycleMetrics = newGroup("Lifecycle expiration",
		"Exported by coordinators.")

	LifecycleExpiredObjects = lifecycleMetrics.add(Counter, "minikv_lifecycle_expired_objects_total",
		"Objects that expired.")
	LifecycleExpiredVersions = lifecycleMetrics.add(Counter, "minikv_lifecycle_expired_versions_total",
		"Noncurrent versions that expired.")
	LifecycleExpiredMarkers = lifecycleMetrics.add(Counter, "minikv_lifecycle_expired_markers_total",
		"Delete markers that expired.")
	LifecycleExpiredUploads = lifecycleMetrics.add(Counter, "minikv_lifecycle_expired_uploads_total",
		"Incomplete multipart uploads that expired.")
	LifecycleExpiredBytes = lifecycleMetrics.add(Counter, "minikv_lifecycle_expired_bytes_total",
		"Bytes deleted by expiration.")
	LifecycleExpiredKept = lifecycleMetrics.add(Counter, "minikv_lifecycle_expired_kept_total",
		"Expirations skipped because the object had changed or was locked.")
	LifecycleRunning = lifecycleMetrics.add(Gauge, "minikv_lifecycle_running",
		"1 while the leader scans buckets for lifecycle rules that are due.")
	LifecycleLastRun = lifecycleMetrics.add(Gauge, "minikv_lifecycle_last_run_timestamp_seconds",
		"Unix time at which the last lifecycle scan finished. 0 if none has finished or one is "+
			"running.")
)

// Metrics of the cluster and rebalancing.
var (
	clusterMetrics = newGroup("Cluster and rebalancing",
		"Exported only in a cluster.")

	ClusterNodes = clusterMetrics.add(Gauge, "minikv_cluster_nodes",
		"Nodes by role and state (up or down)."+leaderOnly, "role", "state")
	ClusterSettingDiffers = clusterMetrics.add(Gauge, "minikv_cluster_setting_differs",
		"1 for a setting that should be equal on several nodes but differs."+leaderOnly, "setting")
	Volumes = clusterMetrics.add(Gauge, "minikv_volumes",
		"Volumes by state and health (up, suspect or down)."+leaderOnly, "state", "health")
	VolumeInfo = clusterMetrics.add(Gauge, "minikv_volume_info",
		"Always 1. The labels map a volume number to its node and RPC address.", "number", "node", "peer")
	ShardsUnderReplicated = clusterMetrics.add(Gauge, "minikv_shards_under_replicated",
		"Shards with a replica that is incomplete or unavailable."+leaderOnly)
	MovesRunning = clusterMetrics.add(Gauge, "minikv_moves_running",
		"Shard moves in progress."+leaderOnly)
	MovesPlanned = clusterMetrics.add(Gauge, "minikv_moves_planned",
		"Shard moves that are planned and have not started."+leaderOnly)
	MovesBlocked = clusterMetrics.add(Gauge, "minikv_moves_blocked",
		"Shard moves that are needed and cannot start, because volumes are down, full or too few."+leaderOnly)
	MovesRemainingBytes = clusterMetrics.add(Gauge, "minikv_moves_remaining_bytes",
		"Estimated bytes that running, planned and blocked shard moves have yet to copy."+leaderOnly)
	MovesRemainingSeconds = clusterMetrics.add(Gauge, "minikv_moves_remaining_seconds",
		"Estimated time in seconds until the shard moves have finished; 0 if there are none or it is unknown."+leaderOnly)
	RebalanceDiskUsedRatio = clusterMetrics.add(Gauge, "minikv_rebalance_disk_used_ratio",
		"Used share of a volume's file system, from 0 to 1. Only moves that restore redundancy fill it above 0.9."+leaderOnly, "volume")
	RebalanceSlow = clusterMetrics.add(Gauge, "minikv_rebalance_volume_slow",
		"1 while requests avoid a volume because it is much slower than the others."+leaderOnly, "volume")
	RebalanceBusyRatio = clusterMetrics.add(Gauge, "minikv_rebalance_volume_busy_ratio",
		"Share of the time, from 0 to 1, in which a volume was recently reading or writing."+leaderOnly, "volume")
	RebalanceShareRatio = clusterMetrics.add(Gauge, "minikv_rebalance_volume_share_ratio",
		"Part of its normal share of the data that a volume holds: 1, or down to 0.5 if it was overloaded."+leaderOnly, "volume")
	Moves = clusterMetrics.add(Counter, "minikv_moves_total",
		"Shard moves finished since this coordinator became the leader."+leaderOnly)
	MovedBytes = clusterMetrics.add(Counter, "minikv_moved_bytes_total",
		"Bytes copied by shard moves since this coordinator became the leader."+leaderOnly)
)

// Metrics of what the store survives.
var (
	redundancyMetrics = newGroup("Redundancy", "Exported by the leader. `minikv status` shows the same.")

	StoreSurvives = redundancyMetrics.add(Gauge, "minikv_store_survives_losses",
		"Losses that the store survives at present; negative if some data is already unreadable. `of` is `disk`, `node` or `zone`.", "of")
	StoreRedundancy = redundancyMetrics.add(Gauge, "minikv_store_redundancy",
		"The replication factor and the number of voters. `of` is `replicas` or `voters`.", "of")
	StoreRedundancyTarget = redundancyMetrics.add(Gauge, "minikv_store_redundancy_target",
		"The lowest value of `minikv_store_redundancy` at which the store is healthy.", "of")
)

// Metrics of erasure-coded pools.
var (
	poolMetrics = newGroup("Erasure-coded pools",
		"Exported by the leader. `code` is the pool's code, such as `4+2`.")

	PoolStripes = poolMetrics.add(Gauge, "minikv_pool_stripes",
		"Erasure-coded blobs in a pool, including those that wait for garbage collection.", "code")
	PoolBytes = poolMetrics.add(Gauge, "minikv_pool_bytes",
		"Bytes of data in a pool, without parity.", "code")
	PoolUsableBytes = poolMetrics.add(Gauge, "minikv_pool_usable_bytes",
		"Estimated bytes of data that still fit into a pool.", "code")
	PoolDegradedGroups = poolMetrics.add(Gauge, "minikv_pool_degraded_groups",
		"Groups of a pool, of 256, with a volume that is unavailable or lacks pieces.", "code")
	PoolToleratedFailures = poolMetrics.add(Gauge, "minikv_pool_tolerated_failures",
		"Further volumes that can fail before data of a pool becomes unreadable; negative if some already is.", "code")
)

// Metrics of repair.
var (
	repairMetrics = newGroup("Repair",
		"Exported by coordinators. The leader does the repairs.")

	RepairMissing = repairMetrics.add(Gauge, "minikv_repair_missing",
		"Replicas that are missing or corrupt on a volume."+leaderOnly, "volume")
	RepairOldestSeconds = repairMetrics.add(Gauge, "minikv_repair_oldest_seconds",
		"Age in seconds of the oldest missing replica."+leaderOnly)
	RepairUnrepairable = repairMetrics.add(Gauge, "minikv_repair_unrepairable",
		"Replicas that cannot be repaired because no volume returned intact data."+leaderOnly)
	RepairVolumesAway = repairMetrics.add(Gauge, "minikv_repair_volumes_away",
		"Volumes that a recent repair could not read from or write to."+leaderOnly)
	RepairCopied = repairMetrics.add(Counter, "minikv_repair_copied_total",
		"Replicas restored by repair.")
	RepairCopiedBytes = repairMetrics.add(Counter, "minikv_repair_copied_bytes_total",
		"Bytes copied by repair.")
	RepairFailed = repairMetrics.add(Counter, "minikv_repair_failed_total",
		"Failed attempts to copy a replica.")
	RepairCleared = repairMetrics.add(Counter, "minikv_repair_cleared_total",
		"Repairs dropped because the blob was deleted in the meantime.")
	RepairComparedRounds = repairMetrics.add(Counter, "minikv_repair_compared_rounds_total",
		"Anti-entropy rounds, each of which compares the contents of all replicas.")
	RepairComparedStarts = repairMetrics.add(Counter, "minikv_repair_compared_starts_total",
		"Volumes compared with the metadata after they started.")
	RepairComparedFound = repairMetrics.add(Counter, "minikv_repair_compared_found_total",
		"Missing replicas found by comparisons.")
)

// Metrics of volumes and disks.
var (
	volumeMetrics = newGroup("Volume",
		"Exported by volumes. `volume` is the number of the volume in the cluster.")

	DiskUp = volumeMetrics.add(Gauge, "minikv_disk_up",
		"1 if a disk is in use, 0 if it has failed or is missing. Exported by processes with several disks.", "disk", "path")
	DiskFailures = volumeMetrics.add(Counter, "minikv_disk_failures_total",
		"Times that a disk was taken out of use because it failed, hung or was unmounted.", "disk", "path")
	DiskMetadataCopies = volumeMetrics.add(Gauge, "minikv_disk_metadata_copies",
		"Number of disks of this process that have a current copy of the metadata.")
	DiskMetadataCopiesWanted = volumeMetrics.add(Gauge, "minikv_disk_metadata_copies_wanted",
		"Number of disks of this process that should have a copy of the metadata.")
	VolumeBlobs = volumeMetrics.add(Gauge, "minikv_volume_blobs",
		"Number of live blobs.", "volume")
	VolumeBytes = volumeMetrics.add(Gauge, "minikv_volume_bytes",
		"Total size of live blobs in bytes.", "volume")
	VolumeDeadBytes = volumeMetrics.add(Gauge, "minikv_volume_dead_bytes",
		"Bytes in sealed segments that belong to no live blob. Compaction reclaims them.", "volume")
	VolumeFreeBytes = volumeMetrics.add(Gauge, "minikv_volume_free_bytes",
		"Free space of the file system in bytes.", "volume")
	VolumeFull = volumeMetrics.add(Gauge, "minikv_volume_full",
		"1 if the volume rejects writes because its disk is full.", "volume")
	VolumeSegments = volumeMetrics.add(Gauge, "minikv_volume_segments",
		"Number of segment files.", "volume")
	VolumeSegmentBytes = volumeMetrics.add(Gauge, "minikv_volume_segment_bytes",
		"Total size of the segment files in bytes.", "volume")
	VolumeIndexEntries = volumeMetrics.add(Gauge, "minikv_volume_index_entries",
		"Entries in the blob index.", "volume")
	VolumeIndexBytes = volumeMetrics.add(Gauge, "minikv_volume_index_bytes",
		"Memory in bytes used by the blob index.", "volume")
	VolumeCheckpoints = volumeMetrics.add(Counter, "minikv_volume_checkpoints_total",
		"Index checkpoints written.", "volume")
	VolumeDamagedPieces = volumeMetrics.add(Gauge, "minikv_volume_damaged_pieces",
		"Unreadable regions in segment files.", "volume")
	VolumeBadBlobs = volumeMetrics.add(Gauge, "minikv_volume_bad_blobs",
		"Blobs that failed their checksum and are waiting for repair.", "volume")
	VolumePrepares = volumeMetrics.add(Counter, "minikv_volume_prepares_total",
		"Blobs written.", "volume")
	VolumeDeletes = volumeMetrics.add(Counter, "minikv_volume_deletes_total",
		"Blobs deleted.", "volume")
	VolumeReads = volumeMetrics.add(Counter, "minikv_volume_reads_total",
		"Blob reads.", "volume")
	VolumeReadErrors = volumeMetrics.add(Counter, "minikv_volume_read_errors_total",
		"Failed blob reads.", "volume")
	VolumeGroups = volumeMetrics.add(Counter, "minikv_volume_groups_total",
		"Group commits: writes to the log, each of which serves all waiting requests.", "volume")
	VolumeSyncs = volumeMetrics.add(Counter, "minikv_volume_syncs_total",
		"Calls of fsync on the log.", "volume")
	VolumeWrittenBytes = volumeMetrics.add(Counter, "minikv_volume_written_bytes_total",
		"Bytes written to the log.", "volume")
	VolumeWriteFailures = volumeMetrics.add(Counter, "minikv_volume_write_failures_total",
		"Failed writes and syncs. Each one seals the open segment.", "volume")
)

// Metrics of the volumes' garbage collection.
var (
	collectorMetrics = newGroup("Garbage collection",
		"Exported by volumes. An orphan is a blob of a write that was never committed.")

	VolumeInDoubtBlobs = collectorMetrics.add(Gauge, "minikv_volume_in_doubt_blobs",
		"Blobs that are written but not known to be committed, as of the last garbage collection.", "volume")
	VolumeInDoubtOldestEpoch = collectorMetrics.add(Gauge, "minikv_volume_in_doubt_oldest_epoch",
		"Epoch of the oldest blob that is not known to be committed. 0 if there is none.", "volume")
	VolumeHorizonEpoch = collectorMetrics.add(Gauge, "minikv_volume_horizon_epoch",
		"The horizon: the volume rejects writes from earlier epochs.", "volume")
	VolumeCollectorAsked = collectorMetrics.add(Counter, "minikv_volume_collector_asked_total",
		"Blobs that the garbage collector checked against the metadata.", "volume")
	VolumeCollectorDropped = collectorMetrics.add(Counter, "minikv_volume_collector_dropped_total",
		"Orphaned blobs deleted by the garbage collector.", "volume")
	VolumeCollectorRelearned = collectorMetrics.add(Counter, "minikv_volume_collector_relearned_total",
		"Blobs that the garbage collector found to be committed after their commit hint was lost.", "volume")
)

// Metrics of the backups.
var (
	backupMetrics = newGroup("Backups",
		"Exported if `backup.to` is set: the interval by every coordinator, and the others by the leader.")

	BackupInterval = backupMetrics.add(Gauge, "minikv_backup_interval_seconds",
		"The setting backup.every, or 0 without a schedule.")
	BackupLastSuccess = backupMetrics.add(Gauge, "minikv_backup_last_success_timestamp_seconds",
		"Time of the newest backup that is complete and not known to be damaged. Absent if the leader knows none.")
	BackupProblems = backupMetrics.add(Gauge, "minikv_backup_problems",
		"Problems of the backups that minikv status reports.")
	BackupRunning = backupMetrics.add(Gauge, "minikv_backup_running",
		"1 while a backup is being made or loaded.")
	BackupProgress = backupMetrics.add(Gauge, "minikv_backup_progress_bytes",
		"Bytes of data that the running backup has dealt with (done), and an estimate of all of them (total).", "part")
	BackupsRetained = backupMetrics.add(Gauge, "minikv_backup_retained",
		"Backups in the repository.")
	BackupRepositoryBytes = backupMetrics.add(Gauge, "minikv_backup_repository_bytes",
		"Size of the repository.")
)

// Metrics of bucket replication.
var (
	replicationMetrics = newGroup("Bucket replication",
		"Exported by coordinators for each `worker` that replicates a bucket. Its lag and failures are among "+
			"the metrics of the change feed.")

	ReplicationParked = replicationMetrics.add(Gauge, "minikv_replication_parked_changes",
		"Changes that the remote refuses while it accepts others, and later changes of the same keys.", "bucket", "worker")
	ReplicationOmitted = replicationMetrics.add(Gauge, "minikv_replication_omitted_objects",
		"Objects that the rules cover but that were left out, such as those encrypted with SSE-C.", "bucket", "worker")
	ReplicationScanning = replicationMetrics.add(Gauge, "minikv_replication_scanning",
		"1 while existing objects are compared with the remote and sent.", "bucket", "worker")
	ReplicationSentObjects = replicationMetrics.add(Counter, "minikv_replication_sent_objects_total",
		"Objects sent to the remote.", "bucket", "worker")
	ReplicationSentBytes = replicationMetrics.add(Counter, "minikv_replication_sent_bytes_total",
		"Bytes of those objects.", "bucket", "worker")
	ReplicationRole = replicationMetrics.add(Gauge, "minikv_replication_role",
		"1 for the role of a bucket that has or is a standby: primary, leaving, standby or diverged.", "bucket", "role")
)

// Metrics of the volumes' scrub.
var (
	scrubMetrics = newGroup("Scrub",
		"Exported by volumes. The scrub detects bit rot: it reads and verifies all data once in "+
			"each `scrub.interval`.")

	VolumeScrubInterval = scrubMetrics.add(Gauge, "minikv_volume_scrub_interval_seconds",
		"Time between the starts of two scrub rounds.", "volume")
	VolumeScrubRunning = scrubMetrics.add(Gauge, "minikv_volume_scrub_running",
		"1 while a scrub round is running, 0 between rounds.", "volume")
	VolumeScrubSegment = scrubMetrics.add(Gauge, "minikv_volume_scrub_segment",
		"Number of the segment being scrubbed.", "volume")
	VolumeScrubDoneBytes = scrubMetrics.add(Gauge, "minikv_volume_scrub_done_bytes",
		"Bytes verified so far in the current scrub round.", "volume")
	VolumeScrubTotalBytes = scrubMetrics.add(Gauge, "minikv_volume_scrub_total_bytes",
		"Total bytes to verify in the current scrub round.", "volume")
	VolumeScrubETASeconds = scrubMetrics.add(Gauge, "minikv_volume_scrub_eta_seconds",
		"Estimated seconds until the current scrub round finishes.", "volume")
	VolumeScrubLastRound = scrubMetrics.add(Gauge, "minikv_volume_scrub_last_round_timestamp_seconds",
		"Unix time at which the last scrub round finished. 0 if none has finished.", "volume")
	VolumeScrubRounds = scrubMetrics.add(Counter, "minikv_volume_scrub_rounds_total",
		"Scrub rounds since the volume was created.", "volume")
	VolumeScrubRecords = scrubMetrics.add(Counter, "minikv_volume_scrub_records_total",
		"Records verified by the scrub.", "volume")
	VolumeScrubBytes = scrubMetrics.add(Counter, "minikv_volume_scrub_bytes_total",
		"Bytes verified by the scrub.", "volume")
	VolumeScrubErrors = scrubMetrics.add(Counter, "minikv_volume_scrub_errors_total",
		"Corrupt records and segment regions found by the scrub.", "volume")
)

// Metrics of the volumes' compaction.
var (
	compactionMetrics = newGroup("Compaction",
		"Exported by volumes. Compaction rewrites segments that are at least half dead, at 64 "+
			"MiB/s. Holes do not count as dead. On a nearly full disk it starts earlier, and "+
			"has no rate limit.")

	VolumeCompactionRunning = compactionMetrics.add(Gauge, "minikv_volume_compaction_running",
		"1 while a segment is being compacted.", "volume")
	VolumeCompactionSegment = compactionMetrics.add(Gauge, "minikv_volume_compaction_segment",
		"Number of the segment being compacted. 0 if there is none.", "volume")
	VolumeCompactionDoneBytes = compactionMetrics.add(Gauge, "minikv_volume_compaction_done_bytes",
		"Bytes copied so far from the segment being compacted.", "volume")
	VolumeCompactionTotalBytes = compactionMetrics.add(Gauge, "minikv_volume_compaction_total_bytes",
		"Total bytes to copy from the segment being compacted.", "volume")
	VolumeCompactionRate = compactionMetrics.add(Gauge, "minikv_volume_compaction_bytes_per_second",
		"Throughput of the running compaction in bytes per second.", "volume")
	VolumeCompactionCandidates = compactionMetrics.add(Gauge, "minikv_volume_compaction_candidates",
		"Segments with enough dead bytes to be compacted.", "volume")
	VolumeCompactedSegments = compactionMetrics.add(Counter, "minikv_volume_compacted_segments_total",
		"Segments compacted.", "volume")
	VolumeCompactionCopiedBytes = compactionMetrics.add(Counter, "minikv_volume_compaction_copied_bytes_total",
		"Bytes of live blobs copied by compaction.", "volume")
	VolumeSegmentsRemoved = compactionMetrics.add(Counter, "minikv_volume_segments_removed_total",
		"Segment files deleted.", "volume")
	VolumeReturnedBytes = compactionMetrics.add(Counter, "minikv_volume_returned_bytes_total",
		"Disk space in bytes reclaimed by deleting segment files.", "volume")
)
