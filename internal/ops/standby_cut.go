package ops

import (
	"reflect"

	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
)

// ReplicatePromoteConsistent promotes standbys with a cut.
var ReplicatePromoteConsistent = newOp[PromoteConsistentRequest, PromoteConsistentAnswer](Spec{
	Name: "replicate/promote-consistent", Kind: Job, Place: Gateway, Timeout: JobMax, Right: RightSetBucketTarget,
	Event:       reflect.TypeFor[CutEvent](),
	Description: "Makes standbys the primaries, with the objects that their primary had at one moment. Later writes stay as noncurrent versions.",
})

// PromoteConsistentRequest promotes standbys with the objects of one moment for each primary.
type PromoteConsistentRequest struct {
	Buckets       []CutMoment `json:"buckets"`                  // the standbys
	DryRun        bool        `json:"dry_run,omitempty"`        // only list the keys that would change
	Force         bool        `json:"force,omitempty"`          // promote even if the primary responds, or if an older version may stand in for a removed one
	AcceptStopped bool        `json:"accept_stopped,omitempty"` // include buckets whose complete index has stopped, which takes all back to then
}

// CutMoment names a bucket, and the latest moment to which it may go back.
type CutMoment struct {
	Bucket string `json:"bucket"`            // name of the bucket
	Index  uint64 `json:"index,omitempty"`   // index in the primary's log, from a dry run; the bucket's complete index if absent
	TimeMs int64  `json:"time_ms,omitempty"` // time of that index, from the same dry run
}

// Check refuses an empty or too long list of buckets, and a repeated bucket.
func (r *PromoteConsistentRequest) Check() error {
	if len(r.Buckets) == 0 || len(r.Buckets) > pairing.CutBucketsMax {
		return errs.E(ReplicatePromoteConsistent.Name, errs.Invalid, "buckets must have 1 to %d entries", pairing.CutBucketsMax)
	}
	named := map[string]bool{}
	for _, b := range r.Buckets {
		if named[b.Bucket] {
			return errs.E(ReplicatePromoteConsistent.Name, errs.Invalid, "the bucket %q is named twice", b.Bucket)
		}
		named[b.Bucket] = true
	}
	return nil
}

// The kinds of a CutKey.
const (
	CutRevert   = "revert"
	CutDelete   = "delete"
	CutUndelete = "undelete"
	CutGone     = "gone"
)

// CutKey is a key that a cut changes, or cannot return to its moment.
type CutKey struct {
	Key  string `json:"key"`  // object key
	Kind string `json:"kind"` // revert: gets its earlier object; delete: had none; undelete: was deleted later; gone: its version was removed later, so it gets none
}

// CutEvent is an event of replicate/promote-consistent.
type CutEvent struct {
	Bucket string  `json:"bucket"`         // name of the bucket
	Key    *CutKey `json:"key,omitempty"`  // in a dry run, a key that would change
	Keys   uint64  `json:"keys,omitempty"` // in other events, the bucket's keys so far
}

// BucketCut is what the cut of one bucket has done, or would do.
type BucketCut struct {
	PairAnswer
	Index         uint64   `json:"index"`                    // the index in the primary's log whose objects the bucket has
	TimeMs        int64    `json:"time_ms"`                  // time of that index, in Unix milliseconds of the primary's clock
	SetBy         string   `json:"set_by,omitempty"`         // in a dry run, the bucket whose complete index sets that moment
	SetAsideMs    int64    `json:"set_aside_ms,omitempty"`   // in a dry run, the milliseconds from that moment to the last write that the cut sets aside
	KeysHidden    bool     `json:"keys_hidden,omitempty"`    // whether the caller may not read the bucket, and so can neither see its keys nor name an index
	Reverted      uint64   `json:"reverted"`                 // keys that have their earlier object again
	Deleted       uint64   `json:"deleted"`                  // keys that had no object at that index
	Undeleted     uint64   `json:"undeleted"`                // deleted objects that reappear
	Gone          uint64   `json:"gone"`                     // keys without an object, because their version was removed after that index
	GoneKeys      []string `json:"gone_keys,omitempty"`      // the first of those keys; a dry run lists all in its events
	Unsure        bool     `json:"unsure,omitempty"`         // whether an older version may stand in for a removed one
	Abandoned     bool     `json:"abandoned,omitempty"`      // whether replicate/promote has ended the cut early
	ExpiringRules []string `json:"expiring_rules,omitempty"` // in a dry run, the lifecycle rules that would expire later writes
	Unlocked      uint64   `json:"unlocked,omitempty"`       // in a dry run, the keys whose earlier version keeps a lock that its copy does not get
}

// LeftOutPair is a bucket that a consistent promotion leaves as it is.
type LeftOutPair struct {
	Bucket string `json:"bucket"` // name of the bucket
	Reason string `json:"reason"` // the rest of a sentence about the bucket
	Remedy string `json:"remedy"` // what makes it the primary: alone, force, no-cut, force-no-cut, take-back, unpair or none
}

// The remedies of a LeftOutPair.
const (
	RemedyAlone      = "alone"        // a cut at its own moment
	RemedyForce      = "force"        // a cut with force
	RemedyNoCut      = "no-cut"       // replicate/promote
	RemedyForceNoCut = "force-no-cut" // replicate/promote with force
	RemedyTakeBack   = "take-back"    // replicate/promote, whose result is consistent for this bucket
	RemedyUnpair     = "unpair"       // replicate/unpair
	RemedyNone       = "none"         // it is the primary already
)

// PromoteConsistentAnswer is the result of replicate/promote-consistent.
type PromoteConsistentAnswer struct {
	Buckets []BucketCut   `json:"buckets"`  // the buckets that are promoted, or would be; never null
	LeftOut []LeftOutPair `json:"left_out"` // the others; never null
}
