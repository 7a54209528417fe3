package keyring

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Status is the state of the key ring at one gateway, as the admin API reports it.
type Status struct {
	Trouble string       `json:",omitempty"` // why this gateway cannot unlock or create a key; absent if it can
	Slots   []SlotStatus // the secrets with which this gateway unlocks keys
	Keys    []KeyStatus  // oldest first; empty until the first secret is stored
}

// SlotStatus describes one secret or key file with which a gateway unlocks the ring's keys.
type SlotStatus struct {
	Name  string // one of cluster-secret, cluster-secret-old and ring.key
	Opens int    // number of keys that it unlocks
}

// KeyStatus describes one key of the ring.
type KeyStatus struct {
	Number    uint32   // key number; the highest one encrypts new secrets
	CreatedMs int64    // creation time in Unix milliseconds
	Opens     bool     // whether this gateway can unlock it
	LockedBy  []string // the secrets that each unlock it
	Secrets   int      // stored secrets that it encrypts
	DataKeys  int      // data keys of objects that it encrypts
}

// SlotNames returns the names of the slots with which this gateway unlocks the ring.
func (r *Ring) SlotNames() []string {
	var names []string
	for _, s := range r.presentSlots() {
		names = append(names, r.nameOf(s.kind()))
	}
	return names
}

// Status reports the ring's keys, how many secrets each encrypts, and which of them this gateway
// can unlock.
func (r *Ring) Status(ctx context.Context) (*Status, error) {
	rows, err := r.rows(ctx)
	if err != nil {
		return nil, errs.Wrap("keyring.Status", err)
	}
	sealed := map[uint32]int{}
	if err := r.scanAccessKeys(ctx, func(page []*metapb.AccessKeyRow) error {
		for _, k := range page {
			sealed[sealedBy(k.Secret)]++
		}
		return nil
	}); err != nil {
		return nil, errs.Wrap("keyring.Status", err)
	}
	data := map[uint32]int{}
	if err := r.scanDataKeys(ctx, func(page []*metapb.DataKeyRow) error {
		for _, k := range page {
			data[k.Ring]++
		}
		return nil
	}); err != nil {
		return nil, errs.Wrap("keyring.Status", err)
	}
	st := &Status{Slots: []SlotStatus{}, Keys: []KeyStatus{}}
	if len(r.slots) == 0 {
		st.Trouble = "cannot store secrets: " + noSlotRemedy
	}
	opens := map[uint32]bool{}
	for _, s := range r.presentSlots() {
		slot := SlotStatus{Name: r.nameOf(s.kind())}
		if isFormer(s) {
			slot.Name += "-old"
		}
		for _, row := range rows {
			r.unlockMu.Lock()
			if unwrapBy(s, row) != nil {
				slot.Opens++
				opens[row.Number] = true
			}
			r.unlockMu.Unlock()
		}
		st.Slots = append(st.Slots, slot)
	}
	for _, row := range rows {
		if !opens[row.Number] { // An encrypted ring.key is no present slot.
			r.unlockMu.Lock()
			opens[row.Number] = unwrapAny(row, r.slots) != nil
			r.unlockMu.Unlock()
		}
		k := KeyStatus{
			Number: row.Number, CreatedMs: row.CreatedMs, Opens: opens[row.Number],
			Secrets: sealed[row.Number], DataKeys: data[row.Number],
		}
		for _, s := range row.Slots {
			if name := r.nameOf(s.Kind); !slices.Contains(k.LockedBy, name) {
				k.LockedBy = append(k.LockedBy, name)
			}
		}
		st.Keys = append(st.Keys, k)
		// Some secrets, such as the credentials of remotes, are not counted here. Tend reports trouble if
		// a locked key encrypts any of those.
		unused := row != rows[len(rows)-1] && k.Secrets+k.DataKeys == 0 && r.Trouble() == ""
		if !k.Opens && !unused && st.Trouble == "" {
			st.Trouble = errs.Plain(r.lockedErr(nil, row))
		}
	}
	if err := r.Check(ctx); errors.As(err, new(FileChangedError)) {
		st.Trouble = errs.Plain(err) + ". Do not restart the server before you have put back a copy or run minikv keyring rotate"
	}
	return st, nil
}

// keysMax is the maximum number of keys in the ring. Keys can accumulate, because an old key stays
// for tokenLifetimeMax after a rotation.
const keysMax = 100

// Rotate creates a new key, which encrypts all new secrets. Tend re-encrypts the existing ones.
// Rotate fails if this gateway cannot unlock the newest key, unless lost is true. In that case, the
// secrets under the locked keys stay unreadable.
func (r *Ring) Rotate(ctx context.Context, lost bool) error {
	const op = "keyring.Rotate"
	rows, err := r.rows(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	next := uint32(1)
	if n := len(rows); n > 0 {
		if _, err := r.unlockKey(rows[n-1]); err != nil && !lost {
			return errs.Wrap(op, err)
		}
		if n >= keysMax {
			return errs.E(op, errs.LimitExceeded, "the key ring already has %d keys; an old key is removed 36 hours after its successor was created", n)
		}
		next = rows[n-1].Number + 1
	}
	defer r.wakeTend()
	if err := r.add(ctx, next); err != nil {
		return errs.Wrap(op, err)
	}
	_, err = r.rows(ctx) // so that this gateway uses the new key immediately
	return errs.Wrap(op, err)
}

// Unlock unlocks the ring with a previous secret, and wraps its keys for this gateway's current
// slots. by is a cluster secret or the content of a ring.key file, which may be encrypted. Unlock
// returns the number of keys that it unlocked.
func (r *Ring) Unlock(ctx context.Context, by string) (keys int, err error) {
	const op = "keyring.Unlock"
	if len(r.slots) == 0 {
		return 0, errs.E(op, errs.InvalidRequest, "cannot re-encrypt the key ring: %s", noSlotRemedy)
	}
	by = strings.TrimSpace(by)
	former := append(r.encryptedFileSlots(by), MinIOKey(by), Secret(by))
	if key, err := hex.DecodeString(by); err == nil && len(key) == keyLen {
		former = append(former, FileSlots(key)...)
	}
	rows, err := r.rows(ctx)
	if err != nil {
		return 0, errs.Wrap(op, err)
	}
	lockedKeys := 0
	for _, row := range rows {
		r.unlockMu.Lock()
		ours, plain := unwrapAny(row, r.slots), unwrapAny(row, former)
		r.unlockMu.Unlock()
		if ours != nil {
			continue
		}
		lockedKeys++
		if plain == nil {
			continue
		}
		if unwrapBy(MinIOKey(by), row) != nil {
			if err := r.CheckStaysOffVolume(row); err != nil {
				return keys, err
			}
		}
		if err := r.appendSlots(row, plain, r.salt(), r.presentSlots()); err != nil {
			return keys, errs.Wrap(op, err)
		}
		if err := r.store(ctx, row); err != nil {
			return keys, errs.Wrap(op, err)
		}
		keys++
	}
	if keys == 0 && lockedKeys > 0 {
		lockedWith := describeSlots(rows[len(rows)-1].Slots, r.nameOf)
		return 0, errs.E(op, errs.InvalidRequest, "that secret does not unlock the key ring: it was locked with %s", lockedWith)
	}
	r.wakeTend()
	return keys, nil
}

// wakeTend makes Tend run its next pass immediately.
func (r *Ring) wakeTend() {
	select {
	case r.tending.wake <- struct{}{}:
	default:
	}
}
