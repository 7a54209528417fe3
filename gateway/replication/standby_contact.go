package replication

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"minikv/gateway/metadata"
	"minikv/gateway/replication/standbyrpc"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A promotion must tell a standby that has a backlog from one that has lost contact with its
// primary, but the complete point of both is old. The store document contactsDocument therefore has
// the last contact of the standbys whose points do not tell it. Gateways can overwrite each other's
// entries, so each of them repeats its own.

const (
	contactsDocument = "standby-contacts"
	// contactsMax keeps the document below 100 KiB. It drops the oldest contacts first.
	contactsMax = 2000
	// contactPrecision is how far a stored contact may be behind the real one.
	contactPrecision = 10 * time.Second
)

// contact is the last exchange in which a standby has heard from its primary.
type contact struct {
	TimeMs   int64 `json:"ms"`                 // by the primary's clock
	Disowned bool  `json:"disowned,omitempty"` // the primary has since denied that the pair exists
}

// orNewer returns what two records of a standby's contact tell together.
func (c contact) orNewer(other contact) contact {
	switch {
	case other.TimeMs > c.TimeMs:
		return other
	case other.TimeMs == c.TimeMs:
		c.Disowned = c.Disowned || other.Disowned
	}
	return c
}

// heard is what a gateway remembers of a standby's exchanges.
type heard struct {
	contact
	peer  *metapb.PairState
	point *metapb.CompletePoint // the newest one, which may not be stored yet
}

// needsRecord reports whether the standby's complete point does not tell its last contact. A point
// with an obstacle needs none, because it takes no other bucket back.
func (h heard) needsRecord() bool {
	lags := h.TimeMs-h.point.GetTimeMs() > contactPrecision.Milliseconds()
	return h.Disowned || (lags && h.point.GetObstacle() == "")
}

// contacts holds what a gateway has heard from the primaries of its store's standbys.
type contacts struct {
	mu         sync.Mutex
	byBucket   map[string]heard // see contactKey
	recordedAt time.Time
}

func contactKey(b *metapb.BucketRow) string { return hex.EncodeToString(b.Id) }

func (c *contacts) of(b *metapb.BucketRow) heard {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byBucket[contactKey(b)]
}

func (c *contacts) forget(b *metapb.BucketRow) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byBucket, contactKey(b))
}

func (c *contacts) update(b *metapb.BucketRow, change func(*heard)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.byBucket[contactKey(b)]
	change(&h)
	c.byBucket[contactKey(b)] = h
}

// noteAnswer remembers the other site's response to an exchange of states.
func (c *contacts) noteAnswer(local *standbyrpc.Local, a *standbypb.Response) {
	if primaryWorker(local.Row, a) == nil {
		return
	}
	point := local.CompletePoint(a)
	c.update(local.Row, func(h *heard) {
		h.contact = contact{TimeMs: a.Report.TimeMs}
		h.peer, h.point = a.State, cmp.Or(point, h.point)
	})
}

// noteDisowned remembers that the other site denies the pair. w is the local worker, or nil.
func (c *contacts) noteDisowned(local *standbyrpc.Local, w *metapb.WorkerRow) {
	if local.State().GetRole() != pairing.Standby {
		return
	}
	storedMs := w.GetReplication().GetComplete().GetTimeMs()
	c.update(local.Row, func(h *heard) { h.contact = contact{TimeMs: max(h.TimeMs, storedMs), Disowned: true} })
}

// dueForRecord returns all that the gateway has heard, at most once in contactPrecision, and only
// if the bucket b needs a record. Otherwise it returns nil.
func (c *contacts) dueForRecord(b *metapb.BucketRow) map[string]heard {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.byBucket[contactKey(b)].needsRecord() || time.Since(c.recordedAt) < contactPrecision {
		return nil
	}
	c.recordedAt = time.Now()
	return maps.Clone(c.byBucket)
}

// recordedContacts reads contactsDocument.
func (s *Service) recordedContacts(ctx context.Context) (map[string]contact, error) {
	recorded := map[string]contact{}
	text, err := metadata.StoreDocument(object.WithCaller(ctx, nil), s.meta, contactsDocument)
	if err != nil || len(text) == 0 {
		return recorded, err
	}
	return recorded, json.Unmarshal(text, &recorded)
}

// recordContacts updates contactsDocument if that is due for the standby b.
func (s *Service) recordContacts(ctx context.Context, b *metapb.BucketRow) error {
	due := s.contacts.dueForRecord(b)
	if due == nil {
		return nil
	}
	recorded, err := s.recordedContacts(ctx)
	if err != nil {
		return err
	}
	all := maps.Clone(recorded)
	for key, h := range due {
		if h.needsRecord() {
			all[key] = all[key].orNewer(h.contact)
		} else if h.TimeMs > all[key].TimeMs {
			delete(all, key)
		}
	}
	oldestFirst := slices.SortedFunc(maps.Keys(all), func(x, y string) int { return cmp.Compare(all[x].TimeMs, all[y].TimeMs) })
	for _, key := range oldestFirst[:max(0, len(all)-contactsMax)] {
		delete(all, key)
	}
	if maps.Equal(all, recorded) {
		return nil
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return metadata.SetStoreDocument(object.WithCaller(ctx, nil), s.meta, contactsDocument, text)
}

// storeHeardPoint stores the newest complete point that this gateway has heard of, because a
// resting pair does not store each one. w is the row of the local worker.
func (t *site) storeHeardPoint(ctx context.Context, w *metapb.WorkerRow) error {
	h, stored := t.contacts.of(t.Row), w.Replication.GetComplete()
	isStandby := t.State().GetRole() == pairing.Standby && pairing.SameTerm(t.State(), h.peer)
	if !isStandby || h.point.GetPosition() == nil {
		return nil
	}
	// Another gateway may have heard of an obstacle since.
	outdated := stored.GetObstacle() != "" && t.peerState == nil
	if outdated || !pairing.Supersedes(h.point, stored) {
		return nil
	}
	return t.Set(object.WithCaller(ctx, nil), &metapb.SetPair{Action: metapb.PairAction_PAIR_MEET, Peer: h.peer, Complete: h.point})
}
