package ops

// Problem is one reason why a store is not healthy.
type Problem struct {
	Code    ProblemCode `json:"code"`             // stable name of the kind of problem; see the status codes reference
	Health  Health      `json:"health"`           // degraded or unavailable
	Message string      `json:"message"`          // the same text as in reasons
	Remedy  string      `json:"remedy,omitempty"` // shell command that resolves the problem; absent if no command does, or only if a node is lost

	Node     string `json:"node,omitempty"`      // the node that does not respond, or has lost a volume
	InOutage bool   `json:"in_outage,omitempty"` // whether the outage of the status explains the problem
	Steps    []Step `json:"steps,omitempty"`     // the alternatives among which an operator chooses
}

// Outage describes as one event the nodes that are down or have lost their data.
type Outage struct {
	Nodes []string `json:"nodes"` // node names
	Text  string   `json:"text"`  // what has happened, and its effect
	Steps []Step   `json:"steps"` // what to do if the nodes return, and if they are lost
}

// Step is one thing that an operator can do.
type Step struct {
	Text    string `json:"text"`              // when and how to do it
	Command string `json:"command,omitempty"` // the complete shell command, if there is one
}

func (s Step) String() string {
	if s.Command == "" {
		return s.Text
	}
	return s.Text + " " + s.Command
}

// AddProblem adds a problem to a status, whose health is that of its worst problem.
func (a *StatusAnswer) AddProblem(p Problem) {
	a.Problems, a.Reasons = append(a.Problems, p), append(a.Reasons, p.Message)
	if a.Health != Unavailable {
		a.Health = p.Health
	}
}

// ProblemCode names a kind of problem. Scripts depend on the codes, so a released code never
// changes its meaning.
type ProblemCode string

// ProblemKind describes the problems that have one code.
type ProblemKind struct {
	Code    ProblemCode
	Health  Health
	Meaning string // in Markdown, for the reference page
	// Action describes, in Markdown, what an operator should do, and when the problem has a remedy
	// command.
	Action string
}

var problemKinds []ProblemKind

// ProblemKinds returns all kinds of problems, in the order of their declaration.
func ProblemKinds() []ProblemKind { return problemKinds }

func newProblem(code ProblemCode, health Health, meaning, action string) ProblemKind {
	kind := ProblemKind{code, health, meaning, action}
	problemKinds = append(problemKinds, kind)
	return kind
}

// The problems that a status reports. docs/reference/status-codes.md is generated from this table.
var (
	ProblemClusterWaiting = newProblem("cluster-waiting", Unavailable,
		"The node waits for other nodes before it can form or join a cluster.", "Start the nodes that the message names, or restore the metadata if it says that they have lost it.")
	ProblemClusterUninitialized = newProblem("cluster-uninitialized", Unavailable,
		"The coordinators have a leader, but have not created the store yet.", "Start all nodes of the cluster.")
	ProblemNoLeader = newProblem("no-leader", Unavailable,
		"No coordinator is the leader.",
		"A majority of the coordinators must run. If it does, wait for the election, which can take five times `election-timeout`. "+
			"Only if they are lost or damaged, [restore the metadata](../guides/recovery.md).")
	ProblemLeaderUnreachable = newProblem("leader-unreachable", Unavailable,
		"The leader does not answer this node.", "Check the network between the two nodes.")
	ProblemLinkBroken = newProblem("link-broken", Degraded,
		"A node cannot reach another one that is running.", "Check the network and the firewalls between the nodes that the message names.")
	ProblemGatewayCutOff = newProblem("gateway-cut-off", Unavailable,
		"A gateway cannot reach the leader, so its requests fail.",
		"Repair the link. If more gateways reach another voter, [leadership moves](../guides/cluster.md#choice-of-the-leader) there by itself.")
	ProblemLeaderFull = newProblem("leader-full", Unavailable,
		"The leader's disk is full, so writes are refused.",
		"Free space, or lower `volume.reserve`. In a cluster in which another voter has space, the remedy is `minikv raft transfer`.")
	ProblemCoordinatorUnreachable = newProblem("coordinator-unreachable", Degraded,
		"A coordinator does not answer.", "Start its node, or [replace it](../guides/cluster.md#replace-a-node).")
	ProblemTooFewVoters = newProblem("too-few-voters", Degraded,
		"The cluster has three nodes or more, but fewer than three voters.",
		"[Add coordinators](../guides/cluster.md#manage-coordinators). To stay with fewer, run `minikv raft accept`.")
	ProblemCoordinatorDamaged = newProblem("coordinator-damaged", Degraded,
		"A node runs, but neither votes nor serves its volumes, because it has no intact copy of the metadata.",
		"It recovers once the others have a leader. If they cannot elect one, use `minikv restore --from-coordinator`.")
	ProblemCoordinatorOutdated = newProblem("coordinator-outdated", Degraded,
		"A node runs with an old `coordinator` directory, for example from a snapshot of its disks. A newer one has replaced it in the Raft group, or another coordinator was restored.",
		"Stop the node. Put back its current disks, or move `coordinator` aside on each disk. Then start it.")
	ProblemCoordinatorNotVoter = newProblem("coordinator-not-voter", Degraded,
		"A coordinator has joined, but does not vote yet.", "It becomes a voter when it has caught up.")
	ProblemCoordinatorNoContact = newProblem("coordinator-no-contact", Degraded,
		"A coordinator has not heard from the leader.", "If this lasts, check that the leader can reach its address.")
	ProblemCoordinatorBehind = newProblem("coordinator-behind", Degraded,
		"A coordinator is catching up with the Raft log, or cannot keep up with it.",
		"Stop no other coordinator meanwhile. If this lasts, check its disk and network.")
	ProblemCoordinatorFull = newProblem("coordinator-full", Degraded,
		"The disk of a follower is full.", "Free space.")
	ProblemCoordinatorLowRoom = newProblem("coordinator-low-room", Degraded,
		"A voter's disk has no room for a second copy of the metadata, which it may need after an outage.",
		"Free the space that the message names before you stop its node.")
	ProblemCoordinatorNoRoom = newProblem("coordinator-no-room", Degraded,
		"A coordinator cannot catch up, because its disk has no room for the leader's copy of the metadata.",
		"See [A coordinator has no room to catch up](../guides/recovery.md#a-coordinator-has-no-room-to-catch-up).")
	ProblemCoordinatorHalted = newProblem("coordinator-halted", Degraded,
		"A coordinator has halted to preserve acknowledged writes that the others have lost.",
		"See [Acknowledged writes that were lost](../guides/recovery.md#acknowledged-writes-that-were-lost).")
	ProblemWritesLost = newProblem("writes-lost", Degraded,
		"The coordinators have lost acknowledged writes.", "See [Acknowledged writes that were lost](../guides/recovery.md#acknowledged-writes-that-were-lost).")
	ProblemMetadataDiffers = newProblem("metadata-differs", Degraded,
		"The metadata of a coordinator differs from that of the others.",
		"Follow the steps in the message. `minikv metadata diff` [names the rows](../guides/recovery.md#inspect-the-metadata).")
	ProblemMetadataDamaged = newProblem("metadata-damaged", Degraded,
		"A file of a coordinator is damaged.", "The remedy is `minikv verify --deep --repair`.")
	ProblemMetadataUnrepairable = newProblem("metadata-unrepairable", Degraded,
		"A file of a coordinator is damaged, and its repair has failed.", "See [Damaged metadata](../guides/recovery.md#damaged-metadata).")
	ProblemMetadataCopiesMissing = newProblem("metadata-copies-missing", Degraded,
		"A node has its metadata on fewer disks than it should.", "Free space on a disk, or add one.")

	ProblemACMEFailing = newProblem("acme-failing", Degraded,
		"The certificate of acme.domain is missing, or could not be renewed or stored.",
		"Remove the cause that the message names. The server tries again by itself.")
	ProblemCertificateExpired = newProblem("certificate-expired", Degraded,
		"A TLS certificate has expired.", "Replace the file.")
	ProblemCertificateExpiring = newProblem("certificate-expiring", Degraded,
		"A TLS certificate expires soon.", "Replace the file.")
	ProblemKeyringLocked = newProblem("keyring-locked", Degraded,
		"A gateway cannot unlock the key ring.", "Give it the [secret of the key ring](../guides/encryption.md#the-key-ring).")
	ProblemRingKeyChanged = newProblem("ring-key-changed", Degraded,
		"The file `ring.key` of a running gateway is missing or damaged, or has another key.",
		"[Put it back](../guides/encryption.md#if-ringkey-is-lost-while-the-server-runs) before you restart the gateway.")
	ProblemGatewaySilent = newProblem("gateway-silent", Degraded,
		"A gateway has stopped sending heartbeats.", "Start its node, or remove it with `minikv node remove`.")
	ProblemNodeTooOld = newProblem("node-too-old", Degraded,
		"The leader refuses a running node, because its version lacks the store's format level.", "Upgrade the node.")
	ProblemSettingsDiffer = newProblem("settings-differ", Degraded,
		"Nodes have different values of a setting that must be the same.", "Correct the setting, and restart those nodes.")
	ProblemDataDirectoryCopied = newProblem("data-directory-copied", Degraded,
		"Two processes run on copies of one data directory.", "Stop the second one permanently.")
	ProblemPolicyTooWide = newProblem("policy-too-wide", Degraded,
		"A user, group or role has both a policy from MinIO and the built-in policy that it replaces.",
		"[Detach the one that was not meant](minio.md#built-in-policies). The message has the command.")
	ProblemRestrictionIgnored = newProblem("restriction-ignored", Degraded,
		"A stored policy of root's account has a restriction without an effect, such as a Deny of a misspelled action, or an audit target of MinIO gets no records.",
		"Correct or remove the statement or the setting that the message names.")
	ProblemSetupDiffers = newProblem("setup-differs", Degraded,
		"The store differs from what this gateway's settings declare, and the difference was not applied.",
		"Run the command in the message, or [make the declaration say what you want](../guides/configuration.md#change-the-declarations).")
	ProblemClockSkew = newProblem("clock-skew", Degraded,
		"The clock of a node differs from those of the others.", "Correct the clock.")

	ProblemDiskFailed = newProblem("disk-failed", Degraded,
		"A disk has returned errors or has hung.",
		"Mount an empty disk at its path, then run the remedy, `minikv disk add --replace`. If it holds no data, the remedy is `minikv disk remove`.")
	ProblemDiskMissing = newProblem("disk-missing", Degraded,
		"A disk is not mounted.", "Mount it again. If it is lost, proceed as for `disk-failed`.")
	ProblemDiskDeclaredLost = newProblem("disk-declared-lost", Degraded,
		"A disk that a start has declared lost is back. Its metadata may be newer than the store's.",
		"The remedy, `minikv disk add`, moves that metadata aside. See [Start with missing disks](../guides/disks.md#start-with-missing-disks).")
	ProblemDiskFull = newProblem("disk-full", Degraded,
		"A disk of a node with several disks is full.", "Free space, delete objects, or add a disk.")
	ProblemVolumeGone = newProblem("volume-gone", Degraded,
		"A running node no longer has a volume that still has shards, usually because it has restarted with another data directory.",
		"Restart the node with the volume. If that is lost, `minikv node replace` rebuilds the shards at once; it is the remedy if all data is readable.")
	ProblemVolumeLost = newProblem("volume-lost", Degraded,
		"A volume was declared lost, and still has shards or the only copy of some blobs.", "The message says whether the rebuild runs, or what it needs.")
	ProblemVolumeUnreachable = newProblem("volume-unreachable", Degraded,
		"A volume does not answer.", "Start its node, or [replace it](../guides/cluster.md#replace-a-node).")
	ProblemVolumeFull = newProblem("volume-full", Degraded,
		"A volume accepts no new blobs, because its disk is full.", "Free space, lower `volume.reserve`, delete objects, or add a node. If the message names a disk quota, raise it.")
	ProblemVolumeNotFreeing = newProblem("volume-not-freeing", Degraded,
		"Deleted data does not become free space on a volume's disk, so its compaction is paused.",
		"Remove the [snapshots of the file system](../guides/troubleshooting.md#deletes-free-no-space), hard links or reflinks that keep the data. The volume resumes by itself.")
	ProblemVolumeWritesFailing = newProblem("volume-writes-failing", Degraded,
		"A volume's writes keep failing, for another reason than space.",
		"Check its disk and file system for the error in the message. The volume retries, and the report ends when a write succeeds.")
	ProblemVolumeDamaged = newProblem("volume-damaged", Degraded,
		"Parts of a volume's files cannot be read.",
		"Run `minikv verify --deep --repair` to find out what they held. Once all volumes are up and all data is readable, it is the remedy, and [ends the report](../guides/recovery.md#repair-corrupted-data).")
	ProblemSpacePending = newProblem("space-pending", Degraded,
		"A disk is full, and deleted data is about to be removed from it.", "The message says when the space is free.")

	ProblemShardsUnreadable = newProblem("shards-unreadable", Unavailable,
		"Some shards have no member that is up, so their objects cannot be read.",
		"Start the volumes that are down, or [recover without them](../guides/recovery.md#recover-without-lost-volumes).")
	ProblemShardsUnderReplicated = newProblem("shards-under-replicated", Degraded,
		"Some shards have fewer volumes than the replication factor.", "`minikv rebalance status` shows the progress, or what blocks it.")
	ProblemReplicationLowered = newProblem("replication-lowered", Degraded,
		"The replication factor was lowered while a volume was down.",
		"Once the volumes are back, the remedy, `minikv pool set-replication`, raises it again. To keep the lower factor, add `--accept`.")
	ProblemReplicationBelowTarget = newProblem("replication-below-target", Degraded,
		"The replication factor is lower than the `replication` setting and the nodes allow.",
		"The remedy, `minikv pool set-replication`, raises it. There is none while the copies would not fit. To keep the lower factor, add `--accept`.")
	ProblemRedundancyUnknown = newProblem("redundancy-unknown", Degraded,
		"The leader has not answered all questions in time, so the status does not know what the store survives.", "Ask again.")
	ProblemShardsReadOnly = newProblem("shards-read-only", Degraded,
		"Some shards have no write quorum. New data goes to the others.", "Start or [replace](../guides/recovery.md#recover-without-lost-volumes) the volumes that are down, or free space on those that are full.")
	ProblemNoWritableShard = newProblem("no-writable-shard", Unavailable,
		"No shard has a write quorum.", "Start or [replace](../guides/recovery.md#recover-without-lost-volumes) the volumes that are down, or free space on those that are full. "+
			"A [mirrored cluster](../guides/cluster.md#lose-a-side) can resume writes with a lower replication factor.")
	ProblemZoneFull = newProblem("zone-full", Unavailable,
		"Full volumes leave no shard that spans two zones, or otherwise two nodes, so large writes get 507.",
		"Delete objects, or add or free space in that [zone](../guides/cluster.md#zones-and-weights). To do without the zone, drain its volumes.")
	ProblemPoolUnreadable = newProblem("pool-unreadable", Unavailable,
		"Some groups of an erasure-coded pool have too few reachable volumes to be read.", "Start the volumes that are down.")
	ProblemPoolDegraded = newProblem("pool-degraded", Degraded,
		"Some groups of an erasure-coded pool lack a volume.", "Bring the volume back, or replace its disk.")
	ProblemRestoreSearching = newProblem("restore-searching", Degraded,
		"After a restore, the leader is finding out which volumes hold the data.", "Wait. The search reads no object data.")
	ProblemRebuildPaused = newProblem("rebuild-paused", Degraded,
		"Moves that would restore redundancy are paused.", "The remedy is `minikv rebalance resume`.")
	ProblemRebuildBlocked = newProblem("rebuild-blocked", Degraded,
		"Moves that would restore redundancy cannot start or finish.",
		"Resolve the [cause](../guides/cluster.md#blocked-moves) in the message. "+
			"If they lack a target while a removed volume is running, the remedy is `minikv node add`.")
	ProblemFailureDomainShared = newProblem("failure-domain-shared", Degraded,
		"Replicas or pieces share a zone or node, although there are enough others.", "Rebalancing spreads them. The remedy, `minikv rebalance start`, does that at once.")
	ProblemDataInOneZone = newProblem("data-in-one-zone", Degraded,
		"Some data exists in only one zone, usually because the others were unreachable when it was written.",
		"Bring the other [zone](../guides/cluster.md#zones-and-weights) back. Repair then copies the data.")
	ProblemDataOnOneNode = newProblem("data-on-one-node", Degraded,
		"All replicas of some data are on the disks of one node, usually because the others were unreachable when it was written.",
		"Bring the other node back. Repair then copies the data.")
	ProblemReplicasMissing = newProblem("replicas-missing", Degraded,
		"Replicas or pieces are missing or damaged, and can be repaired.", "Repair runs in the background. The remedy, `minikv repair`, runs it at once.")
	ProblemReplicasRefused = newProblem("replicas-refused", Degraded,
		"A restored backup has objects whose data some volumes have already deleted. These volumes refuse it, so it cannot be repaired.",
		"`minikv verify` names the objects. Download them and upload them again, or delete them. Then remove the versions and snapshots "+
			"that it still names, and the soft-deleted ones with `minikv undo purge BUCKET/KEY --exact --yes`.")
	ProblemDataUnreadable = newProblem("data-unreadable", Unavailable,
		"Some blobs have too few intact replicas or pieces on their reachable volumes, but other volumes may have them.",
		"Start the volumes that are down. If none is, the remedy is `minikv repair`, or `minikv node add` if a removed volume runs.")
	ProblemDataLost = newProblem("data-lost", Unavailable,
		"Some blobs have too few intact replicas or pieces, and repair has found no others.",
		"`minikv verify --deep` names the objects. Upload them again or delete them, with their versions and snapshots. "+
			"If a volume that was declared lost is back, first run the remedy, `minikv repair`.")
	ProblemObjectsWrong = newProblem("objects-wrong", Unavailable,
		"`minikv verify` has found objects that do not match their checksums, or that refer to no data.",
		"Upload them again or delete them. Then the remedy repeats the check.")

	ProblemStagingStalled = newProblem("staging-stalled", Degraded,
		"Staged objects cannot be moved from the metadata to volumes.", "Resolve the cause in the message.")
	ProblemLDAPFailing = newProblem("ldap-failing", Degraded,
		"The LDAP directory cannot be used. Existing access keys and sessions keep working, even if their users have left the directory.",
		"Resolve the cause in the message; see [LDAP](../guides/ldap.md#outages).")
	ProblemLDAPUserUnreadable = newProblem("ldap-user-unreadable", Degraded,
		"The entries or groups of some LDAP users cannot be read. After three such comparisons, those users are refused.",
		"Resolve the cause in the message, or disable the users; see [LDAP](../guides/ldap.md#users-who-cannot-be-read).")
	ProblemWorkerFailing = newProblem("worker-failing", Degraded,
		"A background worker of the store fails.", "Resolve the cause in the message.")
	ProblemChangesLost = newProblem("changes-lost", Degraded,
		"Changes of a bucket were dropped before a target received them.", "Bring the target up to date. The remedy, `minikv worker ack`, acknowledges the loss.")
	ProblemReplicationIncomplete = newProblem("replication-incomplete", Degraded,
		"A remote has refused some keys, or objects were left out.", "`minikv replicate status` names them.")
	ProblemPairStuck = newProblem("pair-stuck", Degraded,
		"A bucket has diverged from the other site of its pair, or a switch was interrupted.", "See [disaster recovery](../guides/disaster-recovery.md).")
	ProblemDeliveryFailing = newProblem("delivery-failing", Degraded,
		"Changes of a bucket cannot be delivered to a notification or replication target.", "Resolve the cause in the message.")
	ProblemMoreWorkers = newProblem("more-workers", Degraded,
		"More workers of buckets have problems than the status lists.", "`minikv worker ls` lists all of them.")

	ProblemOriginSpace = newProblem("origin-space", Degraded,
		"A bucket is served from MinIO's folder, because its copy does not fit.", "See [too little space](../guides/migrate-from-minio.md#too-little-space).")
	ProblemMovePaused = newProblem("origin-move-paused", Degraded,
		"`takeover.move` is set, but the move could not finish, or files cannot be removed safely from MinIO's folder.",
		"Remove the cause that the message names.")
	ProblemMovedSinceBackup = newProblem("origin-moved-since-backup", Degraded,
		"The restored backup expects files in MinIO's folder that have been moved or deleted since.",
		"[Restore a later backup](../guides/recovery.md#a-backup-from-before-a-move), and do not resume this one.")
	ProblemOriginLosses = newProblem("origin-losses", Degraded,
		"Objects or settings of a bucket cannot be copied from MinIO's folder.", "[Resolve or accept the losses](../guides/migrate-from-minio.md#losses).")
	ProblemOriginChanged = newProblem("origin-changed", Degraded,
		"MinIO has run on its folder since minikv took it over, or the folder was moved.", "See [going back](../guides/migrate-from-minio.md#go-back-to-minio).")
	ProblemOriginFailing = newProblem("origin-failing", Degraded,
		"MinIO's folder cannot be read, or the copy of a bucket fails.", "Resolve the cause in the message or the log. The copy is retried.")

	ProblemBackupFailing = newProblem("backup-failing", Degraded,
		"The backup repository cannot be used, or the last backup has failed.",
		"Resolve the cause in the message, and then run `minikv repo backup`.")
	ProblemBackupNotAdopted = newProblem("backup-not-adopted", Degraded,
		"The store makes no backups, because it was restored or rolled back, another store owns the repository, or its list of backups is damaged.",
		"If this store has the right data and is to write the backups, run `minikv repo adopt`.")
	ProblemBackupIncomplete = newProblem("backup-incomplete", Degraded,
		"The newest backup lacks something.", "Resolve the cause in the message, and then run `minikv repo backup`.")
	ProblemBackupTooOld = newProblem("backup-too-old", Degraded,
		"There has been no complete backup for twice `backup.every`.",
		"If a backup is running, check that `backup.limit` and the target let it copy faster than clients write.")
	ProblemBackupDamaged = newProblem("backup-damaged", Degraded,
		"Files of retained backups are missing or damaged.",
		"Check the target's disk, and see [damaged backups](../guides/backup.md#damaged-backups).")
	ProblemBackupUpkeep = newProblem("backup-upkeep", Degraded,
		"Expired backups could not be deleted, or a key file of the repository could not be repaired.",
		"Resolve the cause in the message. The next backup tries again.")
	ProblemRestoreUnfinished = newProblem("restore-unfinished", Unavailable,
		"A backup from a repository is being restored into this store, which refuses clients until that is done.",
		"[Finish the restore](../guides/backup.md#restore-a-cluster).")

	ProblemTakeoverLosses = newProblem("takeover-losses", Degraded,
		"Identities, the server configuration or whole buckets were not taken over from MinIO's folder.",
		"`minikv origin losses` names them. Set up what you need, and accept them with its `--accept-loss`.")
)
