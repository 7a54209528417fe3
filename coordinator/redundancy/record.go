package redundancy

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"minikv/coordinator/meta"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Document names the document of the store that has a Record as JSON. A document needs no new
// format level, which could not be reached while a coordinator is down.
const Document = "redundancy"

// Record has the decisions about a store's redundancy that outlast a leader.
type Record struct {
	// Chosen is the factor that an operator has set in place of the target.
	Chosen uint32 `json:"chosen,omitempty"`
	// GrowTo is the factor that new nodes allow, until the store has been raised to it.
	GrowTo uint32 `json:"grow_to,omitempty"`
	// Voters is the number of voters that an operator has accepted, until there are enough.
	Voters int `json:"voters,omitempty"`

	// Kept has the volumes that responded when the factor was lowered during an outage.
	Kept []uint32 `json:"kept,omitempty"`
	// Refusing has those of Kept that accepted no writes then.
	Refusing []uint32 `json:"refusing,omitempty"`
	// Lowering is the revision of object.LoweredReplicationDocument that Kept belongs to, or 0 if
	// the lower factor was accepted.
	Lowering uint64 `json:"lowering,omitempty"`

	// LoweredFrom is the factor in object.LoweredReplicationDocument, if that is above the pool's.
	LoweredFrom uint32 `json:"-"`
}

// Read returns the record of the store with the layout l. It leaves out the decisions that a leader
// of an older release has overruled, which does not know the document.
func Read(ctx context.Context, read metaquery.ReadFunc, l *metapb.Layout) (r Record, err error) {
	if len(l.GetPools()) == 0 {
		return r, nil
	}
	var lowered *metapb.Answer
	var text []byte
	var reads errgroup.Group // a status has little time for round trips in series
	reads.Go(func() (err error) {
		q := &metapb.StoreDocumentQuery{Name: object.LoweredReplicationDocument}
		lowered, err = read(ctx, &metapb.Query{Q: &metapb.Query_StoreDocument{StoreDocument: q}})
		return err
	})
	reads.Go(func() (err error) {
		text, err = metaquery.StoreDocument(ctx, read, Document)
		return err
	})
	if err := reads.Wait(); err != nil {
		return r, err
	}
	if len(text) > 0 {
		if err := json.Unmarshal(text, &r); err != nil {
			return r, err
		}
	}
	r.reconcile(l, lowered.GetStoreDocument())
	return r, nil
}

func (r *Record) reconcile(l *metapb.Layout, lowered *metapb.ConfigRow) {
	factor := l.Pools[0].Replication
	if from, err := strconv.ParseUint(string(lowered.GetDocument()), 10, 32); err == nil && uint32(from) > factor {
		r.LoweredFrom = uint32(from)
	}
	if r.Chosen != max(factor, r.LoweredFrom) {
		r.Chosen = 0
	}
	if r.Lowering != lowered.GetRevision() {
		r.Kept, r.Refusing = nil, nil
	}
	r.Lowering = lowered.GetRevision()
	if r.IsLowered() && r.Kept == nil {
		r.Kept = membersOfLoweredShards(l)
	}
}

// IsLowered reports whether the factor was lowered during an outage, and has not been raised or
// accepted since.
func (r *Record) IsLowered() bool { return r.LoweredFrom > 0 }

// membersOfLoweredShards returns the volumes that a lowering without a record has kept so far.
func membersOfLoweredShards(l *metapb.Layout) (volumes []uint32) {
	for _, row := range l.Shards {
		if next := meta.Next(row); len(next) <= int(l.Pools[0].Replication) {
			volumes = append(volumes, next...)
		}
	}
	slices.Sort(volumes)
	return slices.Compact(volumes)
}
