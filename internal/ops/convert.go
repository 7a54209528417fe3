package ops

import (
	"reflect"
	"time"
)

// The operations that move existing objects to the pools that their storage rules name.
var (
	ConvertPlan = newOp[ConvertPlanRequest, ConvertPlanAnswer](Spec{
		Name: "convert/plan", Kind: Job, Place: Gateway, Timeout: JobMax, Event: reflect.TypeFor[ConvertPlanAnswer](),
		Description: "Reports what a conversion would do, and changes nothing.",
	})
	ConvertStart = newOp[ConvertStartRequest, ConvertPlanAnswer](Spec{
		Name: "convert/start", Kind: Job, Place: Gateway, Timeout: JobMax, Event: reflect.TypeFor[ConvertPlanAnswer](),
		Description: "Plans a conversion of existing objects to the codes of their storage rules, and starts it in the background.",
	})
	ConvertPause = newOp[None, ConvertStatusAnswer](Spec{
		Name: "convert/pause", Kind: Do, Place: Gateway,
		Description: "Pauses the conversion. No object is converted after the response.",
	})
	ConvertResume = newOp[ConvertResumeRequest, ConvertStatusAnswer](Spec{
		Name: "convert/resume", Kind: Do, Place: Gateway,
		Description: "Continues a paused conversion, or changes its rate limit.",
	})
	ConvertStatus = newOp[None, ConvertStatusAnswer](Spec{
		Name: "convert/status", Kind: Ask, Place: Gateway, Right: RightServerInfo,
		Description: "Returns the state of the last conversion.",
	})
)

// ConvertPlanRequest selects the objects of a conversion.
type ConvertPlanRequest struct {
	Bucket string `json:"bucket,omitempty"` // only this bucket; if absent, all buckets
}

// ConvertStartRequest starts a conversion.
type ConvertStartRequest struct {
	Bucket         string `json:"bucket,omitempty"`           // only this bucket; if absent, all buckets
	NoBackup       bool   `json:"no_backup,omitempty"`        // start although there is no complete backup in a repository
	BytesPerSecond uint64 `json:"bytes_per_second,omitempty"` // rate limit; 0 means no limit
}

// ConvertResumeRequest continues a conversion.
type ConvertResumeRequest struct {
	BytesPerSecond *uint64 `json:"bytes_per_second,omitempty"` // new rate limit; 0 means no limit; if absent, it stays
}

// ConvertPlanAnswer describes a conversion. Sizes are those after compression and encryption.
type ConvertPlanAnswer struct {
	Runs        uint64   `json:"runs"`            // number of objects and parts to convert
	Bytes       uint64   `json:"bytes"`           // their size, which the next backup copies again
	Codes       []string `json:"codes,omitempty"` // the codes that they get
	RawBefore   uint64   `json:"raw_before"`      // the disk space that they take
	RawAfter    uint64   `json:"raw_after"`       // the disk space that they will take
	WeakerBytes uint64   `json:"weaker_bytes"`    // bytes that will survive fewer lost disks than before
	SharedBytes uint64   `json:"shared_bytes"`    // bytes that stay, because copies share them
	HeldBytes   uint64   `json:"held_bytes"`      // bytes that stay, because soft delete or a snapshot holds them
}

// The states of a conversion.
const (
	ConvertNone    = "none"
	ConvertRunning = "running"
	ConvertPaused  = "paused"
	ConvertDone    = "done"
)

// ConvertStatusAnswer is the state of the last conversion.
type ConvertStatusAnswer struct {
	State          string     `json:"state"`                      // none, running, paused or done
	Bucket         string     `json:"bucket,omitempty"`           // the bucket; absent for all buckets
	Started        *time.Time `json:"started,omitempty"`          // when it was started
	Ended          *time.Time `json:"ended,omitempty"`            // when it was done
	BytesPerSecond uint64     `json:"bytes_per_second,omitempty"` // its rate limit
	Waiting        string     `json:"waiting,omitempty"`          // what it is waiting for
	Error          string     `json:"error,omitempty"`            // why it makes no progress; it keeps trying
	Outdated       bool       `json:"outdated,omitempty"`         // whether a changed storage rule has paused it for good

	PlannedBytes    uint64 `json:"planned_bytes"`    // bytes to convert, as planned at the start
	ConvertedBytes  uint64 `json:"converted_bytes"`  // bytes that were converted, which the next backup copies again
	SharedBytes     uint64 `json:"shared_bytes"`     // bytes found so far that stay, because copies share them
	HeldBytes       uint64 `json:"held_bytes"`       // bytes found so far that stay, because soft delete or a snapshot holds them
	UnreadableBytes uint64 `json:"unreadable_bytes"` // bytes found so far that stay, because they are damaged or lost
}
