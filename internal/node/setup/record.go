package setup

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
)

// recordDocument is the store document with the record, as JSON in gzip.
const recordDocument = "setup"

// gatewaysMax limits the gateways in the record, because some get a new name at each start. The one
// that came first is forgotten, and then counts as new.
const gatewaysMax = 32

// record is what the gateways have declared. The document has no conditional write, so one gateway
// can overwrite the update of another. That one repeats it when it applies its plan again.
type record struct {
	Gateways []string `json:"gateways"`
	Entries  []*entry `json:"entries,omitempty"`

	byID map[itemID]*entry
}

// itemID names an item, such as the attachment of a policy to a user. Its Property is empty for the
// existence of the resource itself.
type itemID struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Property string `json:"property,omitempty"`
	Argument string `json:"argument,omitempty"`
}

func (id itemID) resource() itemID { return itemID{Kind: id.Kind, Name: id.Name} }

func (id itemID) String() string {
	resource := fmt.Sprintf("the %s %s", id.Kind, id.Name)
	if id.Property == "" {
		return resource
	}
	return fmt.Sprintf("the %s of %s", strings.TrimSpace(id.Property+" "+id.Argument), resource)
}

// entry is the history of one item.
type entry struct {
	itemID
	// Declared is set once a gateway has applied the item, or found it applied.
	Declared bool `json:"declared,omitempty"`
	// Value is what was applied last. It is empty after a withdrawal.
	Value string `json:"value,omitempty"`
	// Pending is a value that a gateway has begun to apply.
	Pending string `json:"pending,omitempty"`
	// Granted says that a declaration has made the item, so that its removal withdraws it.
	Granted bool `json:"granted,omitempty"`
	// Withdrawn is the salted hash of an access key's secret after its withdrawal.
	Withdrawn string `json:"withdrawn,omitempty"`
	// Retired has the salted hashes of the user's secrets that this access key has replaced.
	Retired []string `json:"retired,omitempty"`
	// By has the last declaration of each gateway.
	By map[string]declaration `json:"by,omitempty"`

	record *record
}

type declaration struct {
	Value  string `json:"value,omitempty"`
	Source string `json:"source"`
	// Differs is set if the store differed when the gateway had no record yet. Nothing shows which of
	// the two is newer, so the difference is only reported.
	Differs state `json:"differs,omitempty"`
}

// entry returns the entry of an item, which it adds if there is none.
func (r *record) entry(id itemID) *entry {
	if r.byID[id] == nil {
		r.byID[id] = &entry{itemID: id, By: map[string]declaration{}, record: r}
		r.Entries = append(r.Entries, r.byID[id])
	}
	return r.byID[id]
}

func (r *record) addGateway(name string) {
	if slices.Contains(r.Gateways, name) {
		return
	}
	r.Gateways = append(r.Gateways, name)
	if len(r.Gateways) <= gatewaysMax {
		return
	}
	for _, e := range r.Entries {
		delete(e.By, r.Gateways[0])
	}
	r.Gateways = r.Gateways[1:]
}

func (r *record) encode() ([]byte, error) {
	r.Entries = slices.DeleteFunc(r.Entries, func(e *entry) bool { return !e.Declared && e.Pending == "" && len(e.By) == 0 })
	var document bytes.Buffer
	z := gzip.NewWriter(&document)
	if err := json.NewEncoder(z).Encode(r); err != nil {
		return nil, err
	}
	err := z.Close()
	return document.Bytes(), err
}

func decodeRecord(document []byte) (*record, error) {
	r := &record{byID: map[itemID]*entry{}}
	if len(document) == 0 {
		return r, nil
	}
	z, err := gzip.NewReader(bytes.NewReader(document))
	if err != nil {
		return nil, errs.WrapKind("setup.decodeRecord", errs.Corrupt, err)
	}
	if err := json.NewDecoder(z).Decode(r); err != nil {
		return nil, errs.WrapKind("setup.decodeRecord", errs.Corrupt, err)
	}
	for _, e := range r.Entries {
		if e.By == nil {
			e.By = map[string]declaration{}
		}
		r.byID[e.itemID], e.record = e, r
	}
	return r, nil
}

// readRecord returns the document of the record.
func (w *Worker) readRecord(ctx context.Context) ([]byte, error) {
	return metadata.StoreDocument(ctx, w.Metadata, recordDocument)
}

// writeRecord replaces the document old, unless r equals it.
func (w *Worker) writeRecord(ctx context.Context, r *record, old []byte) error {
	document, err := r.encode()
	if err != nil || bytes.Equal(document, old) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	return metadata.SetStoreDocument(ctx, w.Metadata, recordDocument, document)
}
