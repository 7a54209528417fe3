package s3client

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
)

// Kind is a kind of feature that some servers lack, or a set of such kinds.
type Kind uint

// The kinds that an upload can do without, in the order of their trials: the smallest loss first.
const (
	digestless  Kind = 1 << iota // data without Content-MD5, which a bucket with retention may refuse
	Checksum                     // the checksum of the object and of its parts
	Class                        // the storage class
	Tags                         // the tags
	ACL                          // the canned ACL
	Redirect                     // the redirect location for websites
	UnevenParts                  // parts of different sizes
	Encryption                   // server-side encryption

	writeConditions  // If-Match or If-None-Match in an upload
	deleteConditions // If-Match in DeleteObject
	quotedETags      // If-Match with quotes
	checksumMode     // checksums in the response to HEAD
	Setting          // a subresource of the bucket
	objectProperty   // a subresource of an object
)

// Errors that have another cause can look like a lack, so a feature is left out without a trial
// only after trialsToLack trials in a row, and is tried again once in recheckEvery uses.
const (
	trialsToLack = 3
	recheckEvery = 100
	// settledAtOnce are the kinds that are cheap to do without, or costly to try.
	settledAtOnce = digestless | UnevenParts | quotedETags | checksumMode
)

// A feature is something in a request that a server may lack. detail distinguishes the features of
// one kind, such as two storage classes.
type feature struct {
	kind   Kind
	detail string
}

// raceNote is the same for all conditions, so that users are told only once.
const raceNote = "does not support every conditional request, so a key is checked with HEAD first; " +
	"what another client writes right after that check can be replaced or deleted"

// note tells users what follows from the lack of a feature. It is empty if they lose nothing.
func (f feature) note() string {
	switch f.kind {
	case Checksum:
		return "refuses " + f.detail + ", so objects are sent without it"
	case Class:
		return "refuses the storage class " + f.detail + ", so objects get its default class"
	case Tags:
		return "refuses uploads with tags, so objects are sent without them"
	case ACL:
		return "refuses uploads with the ACL " + f.detail + ", so objects are sent without it"
	case Redirect:
		return "refuses website redirects, so objects are sent without them"
	case UnevenParts:
		return "refuses parts of different sizes, so such objects get other parts and another ETag"
	case Encryption:
		return "refuses encryption with " + f.detail + ", so objects are sent without it"
	case writeConditions, deleteConditions:
		return raceNote
	}
	return ""
}

// finding is what the trials of one feature have shown. The zero value means nothing.
type finding struct {
	supported bool // by the last trial
	refusals  int  // trials in a row that have shown a lack
	uses      int  // requests that have gone without the feature since the last trial
}

// record holds what a Bucket has found out about its server.
type record struct {
	mu       sync.Mutex
	findings map[feature]finding
	refused  Kind // the kinds of all features that have ever been refused
	notes    []string
}

func (r *record) has(f feature) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.findings[f].supported
}

// skips reports whether the next request is to go without a feature.
func (r *record) skips(f feature) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := r.findings[f]
	if f.kind&settledAtOnce != 0 {
		return found.refusals > 0
	}
	if found.refusals < trialsToLack {
		return false
	}
	found.uses++
	r.findings[f] = found
	return found.uses%recheckEvery != 0
}

func (r *record) refusedSome(kind Kind) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused&kind != 0
}

// learn records the result of a trial.
func (r *record) learn(f feature, supported bool) {
	if !supported {
		r.tell(f)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.findings == nil {
		r.findings = map[feature]finding{}
	}
	switch refusals := r.findings[f].refusals; {
	case !supported:
		r.findings[f] = finding{refusals: refusals + 1}
		r.refused |= f.kind
	case refusals == 0, f.kind&settledAtOnce == 0:
		r.findings[f] = finding{supported: true}
	}
}

func (r *record) tell(f feature) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if note := f.note(); note != "" && !slices.Contains(r.notes, note) {
		r.notes = append(r.notes, note)
	}
}

// Lacks returns what the server has been found to lack, for users, in the order of the findings.
// Each text continues a sentence whose subject is the bucket.
func (b *Bucket) Lacks() []string {
	b.known.mu.Lock()
	defer b.known.mu.Unlock()
	return slices.Clone(b.known.notes)
}

// Refused reports whether the server has refused a feature in its last trial. detail is the name of
// the storage class or the subresource.
func (b *Bucket) Refused(kind Kind, detail string) bool {
	b.known.mu.Lock()
	defer b.known.mu.Unlock()
	return b.known.findings[feature{kind, detail}].refusals > 0
}

// unsupported reports whether err means that the server does not implement an operation.
func unsupported(err error) bool {
	switch Code(err) {
	case "NotImplemented", "XNotImplemented", "NotSupported", "UnsupportedOperation", "UnsupportedArgument":
		return true
	}
	return Status(err) == http.StatusNotImplemented || Status(err) == http.StatusMethodNotAllowed
}

// markUnsupported adds ErrUnsupported to the error of an operation that the server lacks. Status
// 405 does not count, because it is also the response for a delete marker.
func markUnsupported(err error) error {
	if unsupported(err) && Status(err) != http.StatusMethodNotAllowed {
		return fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	return err
}

// refusesOption reports whether err may mean that the server lacks something in a request, without
// saying what. Other errors with status 400, such as BadDigest, are about one attempt.
func refusesOption(err error) bool {
	switch Code(err) {
	case "InvalidArgument", "InvalidRequest", "InvalidEncryptionAlgorithmError", "InvalidEncryptionMethod":
		return Status(err) == http.StatusBadRequest
	}
	return unsupported(err)
}
