package ops

// OriginLosses is the operation on the losses of a store that has taken over MinIO's data folder.
var OriginLosses = newOp[TakeoverLossesRequest, TakeoverLosses](Spec{
	Name: "origin/losses", Kind: Do, Place: Gateway,
	Description: "Lists, and optionally accepts, what the first start on MinIO's data folder could not take over: identities, " +
		"the server configuration and whole buckets.",
})

// TakeoverLossesRequest names the losses to accept.
type TakeoverLossesRequest struct {
	AcceptLoss []string `json:"accept_loss,omitempty"` // properties whose loss no longer degrades the status
}

// TakeoverLosses describes what a store lacks of a MinIO deployment, apart from the objects and
// settings of its buckets.
type TakeoverLosses struct {
	Losses   []OriginLoss `json:"losses,omitempty"`    // one entry for each lost property
	NotTaken []string     `json:"not_taken,omitempty"` // the first 100 identities and buckets that are missing, with the reasons
}

// Unaccepted returns the properties of the losses that are not accepted.
func (t *TakeoverLosses) Unaccepted() (properties []string) {
	for _, l := range t.Losses {
		if !l.Accepted {
			properties = append(properties, l.Property)
		}
	}
	return properties
}
