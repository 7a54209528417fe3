// Package keyring encrypts the secrets that are stored in the metadata, so that coordinators, their
// disks and backups see only ciphertext.
//
// A Ring is a list of random, numbered keys. The newest key encrypts new secrets, and each key
// decrypts the secrets that it has encrypted. The keys are themselves stored in the metadata,
// wrapped (encrypted) once for each Slot, and any one slot unlocks a key. A slot is the file
// ring.key in the data directory (File) or the cluster secret (Secret). The first key is created
// when the first secret is encrypted, not when the server starts.
//
// Begin with Ring.Seal and Ring.Open. Ring.Tend does the background work of key rotation.
package keyring

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"slices"
	"strconv"
	"sync"
	"time"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Sizes, formats and limits.
const (
	keyLen    = 32
	nonceLen  = 12
	headerLen = 1 + 4 + nonceLen
	format    = 1
	triesMax  = 10 // attempts to create the first key while other gateways race for it

	// refreshInterval is how long this gateway may keep encrypting with a key after another gateway
	// has created a newer one.
	refreshInterval = time.Minute
	// unlockRetryAfter is how long to wait before trying again to unlock a key, because each attempt
	// can take time and 64 MiB of memory.
	unlockRetryAfter = 10 * time.Second
)

// Ring encrypts and decrypts secrets with the keys of the key ring. It is safe for concurrent use.
type Ring struct {
	meta  metadata.Store
	slots []Slot

	mu        sync.Mutex              // guards the fields up to locked
	keys      map[uint32]unlockedKey  // the unlocked keys, by number
	last      uint32                  // number of the newest known key
	refreshed time.Time               // when the ring's rows were last read
	index     uint64                  // the Raft index at which the rows were read
	clusterID []byte                  // the cluster that the rows were read from
	locked    map[uint32]failedUnlock // the keys that could not be unlocked, by number

	unlockMu sync.Mutex // serializes the use of slots, because key derivation needs much memory
	tending  tendState
}

// unlockedKey is a cached key of the ring. createdMs distinguishes it from a different key that
// gets the same number after the store is restored from a backup.
type unlockedKey struct {
	cipher.AEAD
	createdMs int64
	plain     []byte // for backups, which must have the key even if its slot is lost
}

// failedUnlock records when a revision of a key's row could not be unlocked.
type failedUnlock struct {
	revision uint64
	at       time.Time
}

// New returns a Ring that unlocks keys with any of the slots, and wraps new keys for all of them.
func New(meta metadata.Store, slots ...Slot) *Ring {
	return &Ring{meta: meta, slots: withKeyCache(slots), keys: make(map[uint32]unlockedKey), locked: make(map[uint32]failedUnlock),
		tending: tendState{wake: make(chan struct{}, 1), fullySlotted: make(map[uint32]uint64)}}
}

// Seal encrypts a secret. purpose identifies the kind of secret and its owner. It is authenticated,
// so Open succeeds only with the same purpose.
//
//	0        1            5       17
//	| format | key number | nonce | ciphertext, with a tag of 16 bytes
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

// SealStored is like Seal, for a secret that will be stored in the metadata. It reads the ring
// first, so that it never uses a key that another gateway has removed.
func (r *Ring) SealStored(ctx context.Context, purpose string, secret []byte) ([]byte, error) {
	if _, err := r.rows(ctx); err != nil {
		return nil, errs.Wrap("keyring.Seal", err)
	}
	return r.Seal(ctx, purpose, secret)
}

// Open decrypts a secret that Seal has encrypted. It returns errs.Locked if none of this gateway's
// slots unlocks the key.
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

// Since returns the creation time of the newest key, or the zero time if the ring is empty.
func (r *Ring) Since(ctx context.Context) (time.Time, error) {
	rows, err := r.rows(ctx)
	if err != nil || len(rows) == 0 {
		return time.Time{}, errs.Wrap("keyring.Since", err)
	}
	return time.UnixMilli(rows[len(rows)-1].CreatedMs), nil
}

// newest returns the key that encrypts new secrets, and its number. It creates the first key if the
// ring is empty.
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

// rows reads the ring's keys from the metadata, in ascending order of number, and updates the
// cache.
func (r *Ring) rows(ctx context.Context) ([]*metapb.RingRow, error) {
	clusterID := r.meta.Layout().GetCluster().GetId()
	a, err := r.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_Ring{Ring: new(metapb.RingQuery)}})
	rows := a.GetRing().GetKeys()
	if err == nil {
		r.updateCache(rows, a.GetIndex(), clusterID)
	}
	return rows, err
}

// updateCache records which key is the newest, and drops the cached keys that are not in rows. Such
// a key was removed, or lost in a restore from a backup, so no other gateway could decrypt secrets
// that it encrypts.
func (r *Ring) updateCache(rows []*metapb.RingRow, index uint64, clusterID []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if index < r.index {
		return // a newer state has already been recorded
	}
	r.refreshed = time.Now()
	r.index = index
	r.clusterID = clusterID
	r.last = 0
	created := make(map[uint32]int64, len(rows))
	for _, row := range rows {
		r.last = row.Number
		created[row.Number] = row.CreatedMs
	}
	for number, key := range r.keys {
		if at, ok := created[number]; !ok || at != key.createdMs {
			delete(r.keys, number)
		}
	}
}

// unlockKey returns the key of a row, from the cache or by unwrapping it with the first slot that
// can.
func (r *Ring) unlockKey(row *metapb.RingRow) (cipher.AEAD, error) {
	if key, known := r.cachedUnlock(row); known {
		return key, r.lockedErr(key, row)
	}
	r.unlockMu.Lock()
	defer r.unlockMu.Unlock()
	key, known := r.cachedUnlock(row) // another goroutine may have tried while this one waited
	if !known {
		plain := unwrapAny(row, r.slots)
		if plain != nil {
			key = aead(plain)
		}
		r.mu.Lock()
		if key != nil {
			r.keys[row.Number] = unlockedKey{key, row.CreatedMs, plain}
		} else {
			r.locked[row.Number] = failedUnlock{row.Revision, time.Now()}
		}
		r.mu.Unlock()
	}
	return key, r.lockedErr(key, row)
}

// cachedUnlock returns the cached result of unlocking a row. known is false if there is none. If
// known is true and key is nil, a recent attempt failed.
func (r *Ring) cachedUnlock(row *metapb.RingRow) (key cipher.AEAD, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if k := r.keys[row.Number]; k.createdMs == row.CreatedMs && k.AEAD != nil {
		return k.AEAD, true
	}
	failed, ok := r.locked[row.Number]
	failedRecently := ok && failed.revision == row.Revision && time.Since(failed.at) < unlockRetryAfter
	return nil, failedRecently
}

func (r *Ring) lockedErr(key cipher.AEAD, row *metapb.RingRow) error {
	if key != nil {
		return nil
	}
	lockedWith := describeSlots(row.Slots, r.nameOf)
	remedy := "pass that secret to minikv keyring unlock"
	hasSecret := slices.ContainsFunc(r.slots, func(s Slot) bool { return s.kind() == kindSecret })
	needsSecret := slices.ContainsFunc(row.Slots, func(s *metapb.RingSlot) bool { return s.Kind == kindSecret })
	if needsSecret && !hasSecret { // The row does not show which of the two secrets it was.
		lockedWith += " or " + MinIOKeyName
		remedy += ". If the store had " + MinIOKeyName + ", start minio server with it again instead"
	}
	if needsSecret && hasSecret && r.nameOf(kindSecret) != MinIOKeyName {
		remedy += ", or the " + MinIOKeyName + " of the single server that became this cluster"
	}
	// A gateway has no slot in, for example, a cluster that grew from a single process and has a short
	// cluster secret.
	if len(r.slots) == 0 {
		remedy = noSlotRemedy
	}
	for _, s := range r.slots {
		if f, ok := s.(File); ok {
			if _, err := f.Read(); err != nil {
				return errs.E("", errs.Locked, "this gateway cannot unlock the key ring: %s", errs.Plain(err))
			}
		}
	}
	return errs.E("", errs.Locked, "this gateway cannot unlock the key ring: it was locked with %s; %s", lockedWith, remedy)
}

// unwrapAny returns the key of a row, unwrapped with the first slot that can, or nil if none can.
func unwrapAny(row *metapb.RingRow, slots []Slot) []byte {
	for _, s := range slots {
		if plain := unwrapBy(s, row); plain != nil {
			return plain
		}
	}
	return nil
}

// add creates and stores a random key with the given number, which must be unused.
func (r *Ring) add(ctx context.Context, number uint32) error {
	if len(r.slots) == 0 {
		return errs.E("", errs.InvalidRequest, "cannot store secrets: %s", noSlotRemedy)
	}
	plain := make([]byte, keyLen)
	rand.Read(plain) // never fails
	row := &metapb.RingRow{Number: number}
	if err := r.appendSlots(row, plain, r.salt(), r.slotsForNewKey(number)); err != nil {
		return err
	}
	return r.store(ctx, row)
}

// appendSlots wraps the key plain for each of the slots, and appends the results to the key's row.
func (r *Ring) appendSlots(row *metapb.RingRow, plain, salt []byte, slots []Slot) error {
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

// store writes a key's row to the metadata, if the stored row still has row.Revision. A row without
// slots deletes the key.
func (r *Ring) store(ctx context.Context, row *metapb.RingRow) error {
	cmd := &metapb.SetRing{Number: row.Number, Revision: row.Revision, Slots: row.Slots}
	cmd.KnowsRemotes = len(row.Slots) == 0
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
