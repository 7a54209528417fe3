// Package keyring encrypts the secrets that are stored in the metadata, so that coordinators, their
// disks and backups see only ciphertext.
//
// The ring is a list of random keys. The newest seals, each opens what it has sealed. A key is
// in the metadata too, wrapped once for each slot, and any slot opens it: by a file beside the
// data, or by the cluster's secret. The first secret that is sealed makes the first key; a
// mere start does not.
package keyring

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"strconv"
	"sync"
	"time"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Bounds.
const (
	keyLen    = 32
	nonceLen  = 12
	headerLen = 1 + 4 + nonceLen
	format    = 1
	triesMax  = 10 // of others who change the ring, too

	// refreshInterval is how long this gateway may seal with a key after another gateway has made a
	// newer one.
	refreshInterval = time.Minute
	// unlockRetryAfter is when a key that did not open is tried again: a try takes time and 64 MiB.
	unlockRetryAfter = 10 * time.Second
)

// Ring seals and opens. Safe for concurrent use.
type Ring struct {
	meta  metadata.Store
	slots []Slot

	mu        sync.Mutex              // guards what follows
	keys      map[uint32]unlockedKey  // by number
	last      uint32                  // the newest that is known
	refreshed time.Time               // when the rows were read
	index     uint64                  // of the metadata that they were read from
	clusterID []byte                  // the id of the cluster whose they are
	locked    map[uint32]failedUnlock // that did not open

	unlockMu sync.Mutex // one at a time, for its memory
	tending  tendState
}

// unlockedKey is a key of the ring. Another one may get its number in a store that was restored.
type unlockedKey struct {
	cipher.AEAD
	createdMs int64
}

// failedUnlock is a row that did not open.
type failedUnlock struct {
	revision uint64
	at       time.Time
}

// New makes a ring that opens by one of the slots. What it seals, all of them open.
func New(meta metadata.Store, slots ...Slot) *Ring {
	return &Ring{meta: meta, slots: withKeyCache(slots), keys: make(map[uint32]unlockedKey), locked: make(map[uint32]failedUnlock),
		tending: tendState{wake: make(chan struct{}, 1), fullySlotted: make(map[uint32]uint64)}}
}

// Seal encrypts a secret. purpose says what it is and whose; only with the same it is opened again.
//
//	0        1        5       17
//	| format | number | nonce | sealed, with a tag of 16 bytes
func (r *Ring) Seal(ctx context.Context, purpose string, secret []byte) ([]byte, error) {
	number, key, err := r.newest(ctx)
	if err != nil {
		return nil, errs.Wrap("keyring.Seal", err)
	}
	out := binary.BigEndian.AppendUint32([]byte{format}, number)
	out = append(out, make([]byte, nonceLen)...)
	rand.Read(out[5:headerLen]) // never fails
	return key.Seal(out, out[5:headerLen], secret, []byte(purpose)), nil
}

// SealStored is Seal for a secret that goes into the metadata. It reads the ring first, so it never
// uses a key that another gateway has removed.
func (r *Ring) SealStored(ctx context.Context, purpose string, secret []byte) ([]byte, error) {
	if _, err := r.rows(ctx); err != nil {
		return nil, errs.Wrap("keyring.Seal", err)
	}
	return r.Seal(ctx, purpose, secret)
}

// Open gives the secret back. errs.Locked: no slot opens the ring here.
func (r *Ring) Open(ctx context.Context, purpose string, sealed []byte) ([]byte, error) {
	const op = "keyring.Open"
	if len(sealed) < headerLen || sealed[0] != format {
		return nil, errs.E(op, errs.Unsupported, "an encrypted secret has an unknown format")
	}
	key, err := r.key(ctx, binary.BigEndian.Uint32(sealed[1:]))
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	secret, err := key.Open(nil, sealed[5:headerLen], sealed[headerLen:], []byte(purpose))
	if err != nil {
		return nil, errs.E(op, errs.Corrupt, "an encrypted secret is damaged or belongs to another record")
	}
	return secret, nil
}

// Since is when the newest key was made: the zero time if there is none.
func (r *Ring) Since(ctx context.Context) (time.Time, error) {
	rows, err := r.rows(ctx)
	if err != nil || len(rows) == 0 {
		return time.Time{}, errs.Wrap("keyring.Since", err)
	}
	return time.UnixMilli(rows[len(rows)-1].CreatedMs), nil
}

// newest is the key that seals, made if there is none.
func (r *Ring) newest(ctx context.Context) (uint32, cipher.AEAD, error) {
	r.mu.Lock()
	last, key := r.last, r.keys[r.last].AEAD
	fresh := time.Since(r.refreshed) < refreshInterval && bytes.Equal(r.clusterID, r.meta.Layout().GetCluster().GetId())
	r.mu.Unlock()
	if key != nil && fresh {
		return last, key, nil
	}
	for try := 1; ; try++ {
		rows, err := r.rows(ctx)
		if err != nil {
			return 0, nil, err
		}
		if n := len(rows); n > 0 {
			key, err := r.unlockKey(rows[n-1])
			return rows[n-1].Number, key, err
		}
		if err = r.add(ctx, 1); err != nil && (!errs.Is(err, errs.Conflict) || try == triesMax) {
			return 0, nil, err
		}
	}
}

func (r *Ring) key(ctx context.Context, number uint32) (cipher.AEAD, error) {
	r.mu.Lock()
	key := r.keys[number].AEAD
	r.mu.Unlock()
	if key != nil {
		return key, nil
	}
	rows, err := r.rows(ctx)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		if row.Number == number {
			return r.unlockKey(row)
		}
	}
	return nil, errs.E("", errs.Corrupt, "the key ring has no key %d", number)
}

// rows are the keys as the metadata has them, by number.
func (r *Ring) rows(ctx context.Context) ([]*metapb.RingRow, error) {
	clusterID := r.meta.Layout().GetCluster().GetId()
	a, err := r.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_Ring{Ring: new(metapb.RingQuery)}})
	rows := a.GetRing().GetKeys()
	if err == nil {
		r.updateCache(rows, a.GetIndex(), clusterID)
	}
	return rows, err
}

// updateCache forgets keys that are not in the rows: they are of a store from before a restore, and
// what they would seal, nobody else could open.
func (r *Ring) updateCache(rows []*metapb.RingRow, index uint64, clusterID []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if index < r.index {
		return // a later answer came earlier
	}
	r.last, r.refreshed, r.index, r.clusterID = 0, time.Now(), index, clusterID
	created := make(map[uint32]int64, len(rows))
	for _, row := range rows {
		r.last, created[row.Number] = row.Number, row.CreatedMs
	}
	for number, key := range r.keys {
		if at, ok := created[number]; !ok || at != key.createdMs {
			delete(r.keys, number)
		}
	}
}

// unlockKey unwraps a key by the first slot that can.
func (r *Ring) unlockKey(row *metapb.RingRow) (cipher.AEAD, error) {
	if key, known := r.cachedUnlock(row); known {
		return key, r.lockedErr(key, row)
	}
	r.unlockMu.Lock()
	defer r.unlockMu.Unlock()
	key, known := r.cachedUnlock(row) // by another one, meanwhile
	if !known {
		if plain := unwrapAny(row, r.slots); plain != nil {
			key = aead(plain)
		}
		r.mu.Lock()
		if key != nil {
			r.keys[row.Number] = unlockedKey{key, row.CreatedMs}
		} else {
			r.locked[row.Number] = failedUnlock{row.Revision, time.Now()}
		}
		r.mu.Unlock()
	}
	return key, r.lockedErr(key, row)
}

// cachedUnlock is the key if it was opened; nil but known: it was tried just now, in vain.
func (r *Ring) cachedUnlock(row *metapb.RingRow) (key cipher.AEAD, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if k := r.keys[row.Number]; k.createdMs == row.CreatedMs {
		key = k.AEAD
	}
	failed, ok := r.locked[row.Number]
	return key, key != nil || ok && failed.revision == row.Revision && time.Since(failed.at) < unlockRetryAfter
}

func (r *Ring) lockedErr(key cipher.AEAD, row *metapb.RingRow) error {
	if key != nil {
		return nil
	}
	remedy := "pass that secret to minikv keyring unlock"
	if len(r.slots) == 0 { // as in a cluster that grew from one process, with a short secret
		remedy = noSlotRemedy
	}
	for _, s := range r.slots {
		if f, ok := s.(File); ok {
			if _, err := f.Read(); err != nil {
				return errs.E("", errs.Locked, "this gateway cannot unlock the key ring: %s", errs.Plain(err))
			}
		}
	}
	return errs.E("", errs.Locked, "this gateway cannot unlock the key ring: it was locked with %s; %s", describeSlots(row.Slots), remedy)
}

// unwrapAny gives the key by the first slot that can; nil: none.
func unwrapAny(row *metapb.RingRow, slots []Slot) []byte {
	for _, s := range slots {
		if plain := unwrapBy(s, row); plain != nil {
			return plain
		}
	}
	return nil
}

// add makes a key of a number that there is not yet.
func (r *Ring) add(ctx context.Context, number uint32) error {
	if len(r.slots) == 0 {
		return errs.E("", errs.InvalidRequest, "cannot store secrets: %s", noSlotRemedy)
	}
	if err := metadata.RaiseLevel(ctx, r.meta, object.LevelIdentity); err != nil {
		return err
	}
	plain := make([]byte, keyLen)
	rand.Read(plain) // never fails
	row := &metapb.RingRow{Number: number}
	if err := r.appendSlots(row, plain, r.slots); err != nil {
		return err
	}
	return r.store(ctx, row)
}

// appendSlots adds slots to a key's row.
func (r *Ring) appendSlots(row *metapb.RingRow, plain []byte, slots []Slot) error {
	salt := r.salt()
	r.unlockMu.Lock()
	defer r.unlockMu.Unlock()
	for _, s := range slots {
		w, err := wrap(s, salt, row.Number, plain)
		if err != nil {
			return err
		}
		row.Slots = append(row.Slots, w)
	}
	row.Slots = row.Slots[max(0, len(row.Slots)-slotsMax):]
	return nil
}

// store puts a key's row in place of the revision that it names; without slots it removes it.
func (r *Ring) store(ctx context.Context, row *metapb.RingRow) error {
	cmd := &metapb.SetRing{Number: row.Number, Revision: row.Revision, Slots: row.Slots}
	cmd.KnowsRemotes = len(row.Slots) == 0 && r.meta.Layout().GetCluster().GetLevel() >= object.LevelChanges
	_, err := r.meta.Do(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_SetRing{SetRing: cmd}})
	return err
}

func aead(key []byte) cipher.AEAD {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err) // only for a wrong length
	}
	a, err := cipher.NewGCM(block)
	if err != nil {
		panic(err) // only for a wrong block size
	}
	return a
}

func ringPurpose(number uint32) []byte {
	return []byte("minikv key ring " + strconv.FormatUint(uint64(number), 10))
}
