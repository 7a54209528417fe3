package ops

import (
	"reflect"

	"minikv/internal/errs"
	"minikv/internal/pairing"
	"minikv/proto/metapb"
)

// A bucket and its standby in another store. Each operation acts on the site that is asked.
var (
	ReplicateStandby = newOp[RemoteAddRequest, PairAnswer](Spec{
		Name: "replicate/standby", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Makes a new or empty bucket the read-only standby of a bucket in another minikv store.",
	})
	ReplicatePrimary = newOp[PrimaryRequest, PairAnswer](Spec{
		Name: "replicate/primary", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Makes a bucket the primary of a new standby, and begins to send all its versions.",
	})
	ReplicateSwitch = newOp[SwitchRequest, PairAnswer](Spec{
		Name: "replicate/switch", Kind: Do, Place: Gateway, Timeout: JobMax, Right: RightSetBucketTarget,
		Description: "Makes the standby the primary and this bucket its standby, without losing a write.",
	})
	ReplicatePromote = newOp[PromoteRequest, PairAnswer](Spec{
		Name: "replicate/promote", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Makes this standby the primary without the other site.",
	})
	ReplicateRejoin = newOp[RejoinRequest, RejoinAnswer](Spec{
		Name: "replicate/rejoin", Kind: Job, Place: Gateway, Timeout: JobMax, Right: RightSetBucketTarget,
		Event:       reflect.TypeFor[RejoinEvent](),
		Description: "Lists and saves the writes of a diverged bucket that the primary lacks, and makes the bucket a standby.",
	})
	ReplicateUnpair = newOp[UnpairRequest, PairAnswer](Spec{
		Name: "replicate/unpair", Kind: Do, Place: Gateway, Right: RightSetBucketTarget,
		Description: "Makes a primary or a standby an ordinary bucket.",
	})
)

// The roles of a bucket in a pair.
const (
	RolePrimary  = "primary"
	RoleLeaving  = "leaving"
	RoleStandby  = "standby"
	RoleDiverged = "diverged"
	RoleNone     = "none"
)

// Pair is the part of a bucket in a pair of a primary and a standby.
type Pair struct {
	Bucket     string `json:"bucket"`                // name of the bucket
	Role       string `json:"role"`                  // primary, leaving, standby or diverged; none after replicate/unpair
	Term       uint32 `json:"term"`                  // rises whenever another site becomes the primary
	SinceMs    int64  `json:"since_ms"`              // when it got the role, in Unix milliseconds
	Waiting    bool   `json:"waiting,omitempty"`     // it is a new standby that no primary has contacted
	Incomplete bool   `json:"incomplete,omitempty"`  // the standby has not yet got all existing objects
	Handover   bool   `json:"handover,omitempty"`    // the other site has not yet confirmed that it is the primary
	SavedIn    string `json:"saved_in,omitempty"`    // bucket in which the last rejoin saved writes
	RolledBack bool   `json:"rolled_back,omitempty"` // it is diverged or incomplete because this site was rolled back
	CompleteMs int64  `json:"complete_ms,omitempty"` // of a standby, also when it is promoted: it has all writes that were acknowledged by then, in Unix milliseconds of the primary's clock
}

// PairOf describes the part of a bucket in its pair. p is nil if it is in none.
func PairOf(bucket string, p *metapb.StandbyPair) *Pair {
	s := p.GetState()
	return &Pair{
		Bucket: bucket, Role: pairing.RoleName(s.GetRole()), Term: s.GetTerm(), SinceMs: p.GetSinceMs(),
		Waiting: pairing.Unbound(s), Incomplete: pairing.Incomplete(p), Handover: s.GetHandover(), SavedIn: p.GetSavedIn(), RolledBack: p.GetRolledBack(),
	}
}

// Stuck reports whether the bucket needs an operator to be part of a working pair again.
func (p *Pair) Stuck() bool { return p.Role == RoleDiverged || p.Role == RoleLeaving || p.Handover }

// Note says what is special about the role; "" if nothing is.
func (p *Pair) Note() string {
	switch {
	case p.Role == RoleDiverged && p.RolledBack:
		return "read-only because this site was rolled back, and the other one has newer writes: promote that one, and run minikv replicate rejoin here"
	case p.Role == RoleDiverged:
		return "read-only: run minikv replicate rejoin, or promote if the other site is not the primary"
	case p.Stuck():
		return "read-only during a switch: if that was interrupted, run minikv replicate switch again"
	case p.Waiting:
		return "waits for minikv replicate primary at the other site"
	case p.Incomplete && p.RolledBack:
		return "this site was rolled back, and the primary is sending what it lacks"
	case p.Incomplete:
		return "existing objects are still being copied to the standby"
	}
	return ""
}

// PairAnswer is the state of a bucket after an operation.
type PairAnswer struct {
	Pair
	URL        string   `json:"url"`                    // URL of the bucket at the other site
	Changed    bool     `json:"changed"`                // false if the bucket already had this role
	Created    bool     `json:"created,omitempty"`      // whether the bucket was created
	PeerRole   string   `json:"peer_role,omitempty"`    // role of the other site; none if it is not part of the pair; absent if it has not answered
	ReadOnlyMs int64    `json:"read_only_ms,omitempty"` // how long neither site accepted writes during the switch
	Notes      []string `json:"notes,omitempty"`        // of primary and switch: differences in the configuration, users and keys
}

// PrimaryRequest makes a bucket the primary of a standby that waits for one.
type PrimaryRequest struct {
	RemoteAddRequest
	EnableVersioning bool `json:"enable_versioning,omitempty"` // enable versioning if the bucket does not have it
}

// SwitchRequest makes the standby the primary, without losing a write.
type SwitchRequest struct {
	Bucket    string `json:"bucket"`               // name of the bucket
	TimeoutMs int64  `json:"timeout_ms,omitempty"` // give up and accept writes again after so long; 60000 if absent
	Cancel    bool   `json:"cancel,omitempty"`     // instead, let a bucket that an interrupted switch has left read-only accept writes again
}

// Check refuses a negative timeout.
func (r *SwitchRequest) Check() error {
	if r.TimeoutMs < 0 {
		return errs.E(ReplicateSwitch.Name, errs.Invalid, "timeout_ms is %d; it must not be negative", r.TimeoutMs)
	}
	return nil
}

// PromoteRequest makes a standby the primary without the other site.
type PromoteRequest struct {
	Bucket string `json:"bucket"`          // name of the bucket
	Force  bool   `json:"force,omitempty"` // also if the primary answers, or the bucket is incomplete or diverged
}

// UnpairRequest makes a bucket an ordinary one.
type UnpairRequest struct {
	Bucket string `json:"bucket"` // name of the bucket
}

// RejoinRequest makes a diverged bucket the standby of the other site.
type RejoinRequest struct {
	Bucket string `json:"bucket"`            // name of the bucket
	DryRun bool   `json:"dry_run,omitempty"` // only list the writes that the other site lacks
	SaveIn string `json:"save_in,omitempty"` // bucket for those writes; BUCKET-diverged-TERM if absent

	IfDiverged bool `json:"if_diverged,omitempty"` // succeed without a change if the bucket is the primary
}

// The kinds of a LostWrite.
const (
	LostPut           = "put"
	LostDelete        = "delete"
	LostDeleteVersion = "delete-version"
	LostTags          = "tags"
	LostLock          = "lock"
)

// LostWrite is a write that did not reach the other site.
type LostWrite struct {
	Key        string `json:"key"`                  // the key
	Version    string `json:"version"`              // version id
	Kind       string `json:"kind"`                 // put, delete, delete-version, tags or lock
	Size       uint64 `json:"size"`                 // of the version, in bytes
	ModifiedMs int64  `json:"modified_ms"`          // when the version was written, in Unix milliseconds
	Superseded bool   `json:"superseded,omitempty"` // the key has been written or deleted at the new primary since
	Stays      bool   `json:"stays,omitempty"`      // the version is locked or encrypted with SSE-C, and stays in the bucket too
}

// RejoinEvent is an event of replicate/rejoin.
type RejoinEvent struct {
	Write    *LostWrite `json:"write,omitempty"` // a write that did not arrive
	Examined uint64     `json:"examined"`        // versions compared so far
}

// RejoinAnswer is the result of replicate/rejoin.
type RejoinAnswer struct {
	PairAnswer
	Examined uint64      `json:"examined"`         // versions compared
	Lost     uint64      `json:"lost"`             // writes that did not arrive
	Writes   []LostWrite `json:"writes"`           // the first 1,000 of them; events and the report have all; never null
	Unsure   bool        `json:"unsure,omitempty"` // they may include versions that arrived and were removed at the new primary
}
