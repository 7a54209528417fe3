package ops

import (
	"reflect"

	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/proto/metapb"
)

// Operations on a pair: a primary bucket and its standby in another store. Each operation acts on
// the site that receives the request.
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
		Description: "Makes this standby the primary with all writes that have arrived, in any order. The command line uses replicate/promote-consistent by default.",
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

// Pair describes the role of a bucket in a pair of a primary and a standby.
type Pair struct {
	Bucket     string `json:"bucket"`                // name of the bucket
	Role       string `json:"role"`                  // primary, leaving, standby or diverged; none after replicate/unpair
	Term       uint32 `json:"term"`                  // a counter that increases whenever another site becomes the primary
	SinceMs    int64  `json:"since_ms"`              // when the bucket got its role, in Unix milliseconds
	Waiting    bool   `json:"waiting,omitempty"`     // whether the bucket is a new standby that no primary has contacted
	Incomplete bool   `json:"incomplete,omitempty"`  // whether the standby has yet to receive some existing objects
	Handover   bool   `json:"handover,omitempty"`    // whether the other site has yet to confirm that it has become the primary
	SavedIn    string `json:"saved_in,omitempty"`    // bucket in which the last rejoin saved writes
	RolledBack bool   `json:"rolled_back,omitempty"` // whether the bucket is diverged or incomplete because this site was rolled back
	CompleteMs int64  `json:"complete_ms,omitempty"` // for a standby, also after its promotion, the time up to which it has all acknowledged writes, in Unix milliseconds of the primary's clock

	CompleteIndex uint64 `json:"complete_index,omitempty"` // for a standby, the index in the primary's log up to which a consistent promotion can go
	Cutting       bool   `json:"cutting,omitempty"`        // whether clients get 503, because a consistent promotion has not ended
}

// CompleteIndex returns Pair.CompleteIndex for the row of a standby's worker.
func CompleteIndex(w *metapb.WorkerRow) uint64 {
	point := w.GetReplication().GetComplete()
	if w.GetPair() == nil || pairing.CutObstacle(w.Pair, point) != "" {
		return 0
	}
	return point.Position.Index
}

// PairOf describes the role of a bucket in its pair. p is nil if the bucket is not part of a pair.
func PairOf(bucket string, p *metapb.StandbyPair) *Pair {
	s := p.GetState()
	return &Pair{
		Bucket: bucket, Role: pairing.RoleName(s.GetRole()), Term: s.GetTerm(), SinceMs: p.GetSinceMs(),
		Waiting: pairing.Unbound(s), Incomplete: pairing.Incomplete(p), Handover: s.GetHandover(),
		SavedIn: p.GetSavedIn(), RolledBack: p.GetRolledBack(), Cutting: p.GetCut().GetRunning() && s.GetRole() == pairing.Primary,
	}
}

// Stuck reports whether the bucket needs an operator to be part of a working pair again.
func (p *Pair) Stuck() bool {
	return p.Role == RoleDiverged || p.Role == RoleLeaving || p.Handover || p.Cutting
}

// Note returns an explanation for the operator if the bucket's role is incomplete or needs action,
// and "" otherwise.
func (p *Pair) Note() string {
	rejoin := "minikv replicate rejoin " + p.Bucket
	switch {
	case p.Role == RoleDiverged && p.RolledBack:
		return "read-only because this site was rolled back, and the other one has newer writes: promote that one, and then run here: " + rejoin
	case p.Role == RoleDiverged:
		return "read-only: run " + rejoin + "; if the other site is not the primary, run minikv replicate promote --force " + p.Bucket
	case p.Cutting:
		return "unavailable until the cut of its promotion ends: follow it with minikv replicate promote " + p.Bucket
	case p.Stuck():
		return "read-only during a switch: if that was interrupted, repeat minikv replicate switch " + p.Bucket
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
	Changed    bool     `json:"changed"`                // whether the role changed; false if the bucket already had this role
	Created    bool     `json:"created,omitempty"`      // whether the bucket was created
	PeerRole   string   `json:"peer_role,omitempty"`    // role of the other site; none if it is not part of the pair; absent if it has not answered
	ReadOnlyMs int64    `json:"read_only_ms,omitempty"` // how long neither site accepted writes during the switch
	Notes      []string `json:"notes,omitempty"`        // differences in the configuration, users and keys, or what a deep scan has left out
}

// PrimaryRequest makes a bucket the primary of a new standby.
type PrimaryRequest struct {
	RemoteAddRequest
	EnableVersioning bool `json:"enable_versioning,omitempty"` // enable versioning if the bucket does not have it
}

// SwitchRequest makes the standby the primary, without losing a write.
type SwitchRequest struct {
	Bucket     string `json:"bucket"`                // name of the bucket
	TimeoutMs  int64  `json:"timeout_ms,omitempty"`  // milliseconds after which the switch gives up and the bucket accepts writes again; 60000 if absent
	Cancel     bool   `json:"cancel,omitempty"`      // instead of switching, make a bucket writable again that an interrupted switch has left read-only
	AcceptLoss bool   `json:"accept_loss,omitempty"` // switch even if the standby protects the bucket less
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
	Force  bool   `json:"force,omitempty"` // promote even if the primary responds, or if the bucket is incomplete or diverged
}

// UnpairRequest makes a primary or a standby an ordinary bucket.
type UnpairRequest struct {
	Bucket string `json:"bucket"` // name of the bucket
}

// RejoinRequest makes a diverged bucket the standby of the other site.
type RejoinRequest struct {
	Bucket string `json:"bucket"`            // name of the bucket
	DryRun bool   `json:"dry_run,omitempty"` // only list the writes that the other site lacks
	SaveIn string `json:"save_in,omitempty"` // bucket in which to save the writes that the other site lacks; BUCKET-diverged-TERM if absent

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
	Key        string `json:"key"`                  // object key
	Version    string `json:"version"`              // version ID
	Kind       string `json:"kind"`                 // put, delete, delete-version, tags or lock
	Size       uint64 `json:"size"`                 // size of the version in bytes
	ModifiedMs int64  `json:"modified_ms"`          // when the version was written, in Unix milliseconds
	Superseded bool   `json:"superseded,omitempty"` // whether the key has since been written or deleted at the new primary
	Stays      bool   `json:"stays,omitempty"`      // whether the version also stays in the bucket, because it is locked or encrypted with SSE-C
}

// RejoinEvent is an event of replicate/rejoin.
type RejoinEvent struct {
	Write    *LostWrite `json:"write,omitempty"` // a write that did not reach the other site
	Examined uint64     `json:"examined"`        // versions compared so far
}

// RejoinAnswer is the result of replicate/rejoin.
type RejoinAnswer struct {
	PairAnswer
	Examined uint64      `json:"examined"`         // versions compared
	Lost     uint64      `json:"lost"`             // number of writes that did not reach the other site
	Writes   []LostWrite `json:"writes"`           // the first 1,000 lost writes; the events and the report list all; never null
	Unsure   bool        `json:"unsure,omitempty"` // whether the lost writes may include versions that did reach the new primary and were removed there
}
