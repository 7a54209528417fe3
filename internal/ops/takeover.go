package ops

import (
	"reflect"
	"slices"
)

// OriginLosses is the operation on the losses of a store that has taken over MinIO's data folder.
var OriginLosses = newOp[TakeoverLossesRequest, TakeoverLosses](Spec{
	Name: "origin/losses", Kind: Do, Place: Gateway, Timeout: JobMax,
	Description: "Lists, and optionally accepts, what the first start on MinIO's data folder could not take over: identities, " +
		"the server configuration and whole buckets. Before a move, it includes the losses of all buckets.",
})

// TakeoverLossesRequest names the losses to accept.
type TakeoverLossesRequest struct {
	AcceptLoss []string `json:"accept_loss,omitempty"` // properties whose loss no longer degrades the status
}

// TakeoverLosses describes what a store lacks of a MinIO deployment. It has the objects and
// settings of buckets only before a move.
type TakeoverLosses struct {
	Losses   []OriginLoss `json:"losses,omitempty"`    // one entry for each lost property of the store or of a bucket
	NotTaken []string     `json:"not_taken,omitempty"` // the first 100 identities and buckets that are missing, with the reasons
}

// Unaccepted returns the properties of the losses that are not accepted.
func (t *TakeoverLosses) Unaccepted() (properties []string) {
	for _, l := range t.Losses {
		if !l.Accepted && !slices.Contains(properties, l.Property) {
			properties = append(properties, l.Property)
		}
	}
	return properties
}

// OriginUpdate is the operation that brings in MinIO's later writes.
var OriginUpdate = newOp[OriginUpdateRequest, OriginUpdated](Spec{
	Name: "origin/update", Kind: Job, Place: Gateway, Timeout: JobMax,
	Event: reflect.TypeFor[OriginFinding](),
	Description: "Lists, and optionally copies, what MinIO has written to its data folder since the takeover. " +
		"Keys that clients have changed in the store stay as they are.",
})

// OriginUpdateRequest asks for the plan of an update, or applies it.
type OriginUpdateRequest struct {
	Apply      bool     `json:"apply,omitempty"`       // make the changes instead of only listing them
	AcceptLoss []string `json:"accept_loss,omitempty"` // with changes, the differences that are kept no longer degrade the status
}

// OriginUpdated counts the findings of an update.
type OriginUpdated struct {
	Changes  uint64 `json:"changes"`  // keys, buckets and identities that are, or would be, added or changed
	Kept     uint64 `json:"kept"`     // differences that remain
	Accepted bool   `json:"accepted"` // whether the folder's present state was recorded as the expected one
}
