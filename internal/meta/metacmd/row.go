// Package metacmd classifies the commands of the metadata state machine. [Of] is a table with one
// [Row] for each command. The row gives the bucket and keys that the command writes, its weight,
// and its treatment on a full disk, by quotas, at a standby and during a load.
//
// Begin with row.go for the columns, and then read table.go. testdata/table.txt shows all rows.
//
// The columns Bucket, FromPrimary, QuotaExempt and Load decide what the state machine stores.
// Coordinators of different releases must agree on them, so changing one for a released command
// needs a new format level.
package metacmd

import (
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These limits bound the work of commands that find their rows themselves. They are also the
// weights of those commands.
const (
	TrimRowsMax        = 1000 // rows that one TrimHistory or PurgeHistory removes
	DiscardVersionsMax = 1000 // versions that one DiscardImport removes
)

// Row describes one command. Every row sets FullDisk and Weight. The zero values of the other
// columns suit a command that writes no objects.
type Row struct {
	// FullDisk is the treatment of the command while the coordinator's disk is full (I11).
	FullDisk Admission
	// ClientDelete marks the commands with which clients delete objects. Even if such a command is
	// admitted on a full disk, it waits for compactions, and may add only a limited amount of rows.
	ClientDelete bool

	// Weight estimates how many large rows the command can write, regardless of its own size. The
	// proposer limits the total weight of a log entry, because an entry is applied in memory as a
	// whole.
	Weight int

	// Bucket is the bucket in which the command writes objects or uploads, or nil. A standby refuses
	// the command unless its primary has sent it. It is the command's own reference and not a copy,
	// so that a comparison of pointers tells it from the source of a copy.
	Bucket *metapb.BucketRef
	// FromPrimary marks the commands that a primary may send to its standby.
	FromPrimary bool
	// keys are the keys in Bucket that the salvage of a damaged log reports; see [Row.WriteTargets].
	keys keys

	// QuotaExempt marks commands that change the usage, but that no quota refuses; see
	// [SubjectToQuota]. Deletes are exempt because their changes could not be undone.
	QuotaExempt bool

	// Load says when the command disturbs the load of a backup, and is therefore refused during one.
	Load Disturbance
}

// Admission is the treatment of a command while the coordinator's disk is full (I11).
type Admission uint8

const (
	// Unclassified is the admission of a command without a row. It is treated like Refused.
	Unclassified Admission = iota
	// Refused commands store new data, so they fail on a full disk.
	Refused
	// Admitted commands remove data, set fixed-size fields in existing rows, or keep the cluster
	// running.
	Admitted
	// Metered commands can revoke access or make objects expire, but they can also add data. The
	// coordinator does not interpret policies, so it limits their total growth instead.
	Metered
)

// Disturbance says when a command disturbs the load of a backup. It does so if it would be lost
// with the replaced metadata, or would move or delete the loaded blobs.
type Disturbance uint8

const (
	// DisturbsInSession commands are refused if a gateway sends them, and pass if the coordinator
	// proposes them itself.
	DisturbsInSession Disturbance = iota
	// DisturbsNever commands keep gateways and their workers running.
	DisturbsNever
	// DisturbsAlways commands move or delete blobs, or change where they belong.
	DisturbsAlways
	// DisturbsIfNewBucket is for CreateBucket, which passes if the bucket exists. A gateway that
	// restarts expects to hear that its buckets exist.
	DisturbsIfNewBucket
)

// SubjectToQuota reports whether a command can be refused for exceeding a quota. An import never
// is, whichever operation it has, because it only counts data that exists already.
func SubjectToQuota(c *metapb.Command) bool {
	return !Of(c).QuotaExempt && !object.IsImport(c)
}
