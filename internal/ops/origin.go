package ops

import (
	"reflect"

	"minikv/internal/errs"
)

// Operations on origins: buckets on other S3 servers whose objects a local bucket serves until they
// are copied. The node that receives the request needs a gateway, which contacts the origin and
// transfers the data.
var (
	OriginList = newOp[None, OriginListAnswer](Spec{
		Name: "origin/list", Kind: Ask, Place: Gateway, Right: RightServerInfo,
		Description: "Lists the buckets that have an origin: a bucket on another S3 server whose objects they serve until " +
			"those are copied.",
	})
	OriginSet = newOp[OriginRequest, None](Spec{
		Name: "origin/set", Kind: Do, Place: Gateway,
		Description: "Sets the origin of a bucket, and creates the bucket if it does not exist.",
	})
	OriginCopy = newOp[OriginCopyRequest, OriginCopied](Spec{
		Name: "origin/copy", Kind: Job, Place: Gateway, Timeout: JobMax,
		Event:       reflect.TypeFor[OriginCopied](),
		Description: "Copies the remaining objects from a bucket's origin.",
	})
	OriginEnd = newOp[OriginEndRequest, OriginEnded](Spec{
		Name: "origin/end", Kind: Do, Place: Gateway, Timeout: JobMax,
		Description: "Stops reading through to a bucket's origin. It is refused while objects exist only there, or while a " +
			"lost property is not accepted.",
	})

	OriginRecord = newOp[OriginRecordRequest, None](Spec{
		Name: "origin/record", Kind: Do, Place: Gateway,
		Description: "Records the properties that a bucket lacks compared with its origin. `minikv import` calls it.",
	})
)

// Origin identifies the bucket on another S3 server that a local bucket reads through to.
type Origin struct {
	Bucket   string `json:"bucket"`             // name of the local bucket
	Endpoint string `json:"endpoint"`           // URL of the origin's S3 API
	From     string `json:"from"`               // name of the bucket at the origin
	Region   string `json:"region,omitempty"`   // region of the origin
	SinceMs  int64  `json:"since_ms,omitempty"` // when the origin was set, in Unix milliseconds; ignored in requests

	Folder *FolderCopy `json:"folder,omitempty"` // set instead of the endpoint if the origin is MinIO's data folder; ignored in requests
}

// OriginListAnswer lists the buckets that have an origin.
type OriginListAnswer struct {
	Origins []Origin `json:"origins"` // one entry for each bucket that has an origin
}

// OriginRequest sets the origin of a bucket, and creates the bucket if it does not exist.
type OriginRequest struct {
	Origin
	AccessKey string `json:"access_key,omitempty"` // access key at the origin; empty for anonymous access
	SecretKey string `json:"secret_key,omitempty"` // secret key at the origin; stored encrypted
}

// Check refuses a request without the bucket, the endpoint or the origin's bucket.
func (r *OriginRequest) Check() error {
	if r.Bucket == "" || r.Endpoint == "" || r.From == "" {
		return errs.E(OriginSet.Name, errs.Invalid, "bucket, endpoint and from are required")
	}
	return nil
}

// OriginCopyRequest copies the objects that exist only at a bucket's origin.
type OriginCopyRequest struct {
	Bucket     string   `json:"bucket"`                // bucket name
	AcceptLoss []string `json:"accept_loss,omitempty"` // for MinIO's folder: copy the readable versions of keys with these losses
}

// OriginCopied counts the objects that origin/copy has copied. It is also the job's progress event.
type OriginCopied struct {
	Objects    uint64       `json:"objects"`               // objects copied
	Bytes      uint64       `json:"bytes"`                 // bytes copied
	Failed     uint64       `json:"failed"`                // objects that could not be copied
	Key        string       `json:"key,omitempty"`         // key of the last failure
	Cause      string       `json:"cause,omitempty"`       // cause of the last failure
	OtherETags uint64       `json:"other_etags,omitempty"` // copies whose ETag differs because the origin's was not an MD5
	Losses     []OriginLoss `json:"losses,omitempty"`      // all properties of the origin that the bucket lacks; only in the final result

	Finding      *OriginFinding `json:"finding,omitempty"`       // for MinIO's folder, in an event: a key or a path to name
	MissingBytes uint64         `json:"missing_bytes,omitempty"` // for MinIO's folder: the disk space that is missing for the rest
	Ended        bool           `json:"ended,omitempty"`         // for MinIO's folder: everything is copied, so the origin was removed
}

// OriginLoss is a property that the origin has, or may have, and that the local bucket lacks.
type OriginLoss struct {
	Property string `json:"property"`           // name of a property that the origin has and the local bucket lacks
	Reason   string `json:"reason"`             // why the property was not copied
	Accepted bool   `json:"accepted,omitempty"` // whether the operator accepted the loss
}

// OriginRecordRequest updates the list of lost properties that a bucket keeps until origin/end. The
// command minikv import sends it, because that command copies settings and compares objects on the
// client.
type OriginRecordRequest struct {
	Bucket   string       `json:"bucket"`             // bucket name
	Losses   []OriginLoss `json:"losses,omitempty"`   // losses to record
	Repaired []string     `json:"repaired,omitempty"` // properties whose recorded losses are removed first
}

// OriginEndRequest removes the origin of a bucket.
type OriginEndRequest struct {
	Bucket     string   `json:"bucket"`                // bucket name
	Force      bool     `json:"force,omitempty"`       // abandon objects that exist only at the origin, and accept every loss
	AcceptLoss []string `json:"accept_loss,omitempty"` // properties that may be lost
}

// OriginEnded lists the losses that were accepted.
type OriginEnded struct {
	Losses []OriginLoss `json:"losses,omitempty"` // the losses that were accepted
}

// OriginLacks is part of the error message with which OriginEnd refuses to lose properties. The
// refusal is an error instead of a response, so that no client mistakes it for success.
const OriginLacks = "lacks properties that its origin has"
