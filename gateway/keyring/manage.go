package keyring

import (
	"context"
	"encoding/hex"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Status is what an operator sees of the ring at one gateway.
type Status struct {
	Trouble string       `json:",omitempty"` // why this gateway cannot unlock or create a key; absent if it can
	Slots   []SlotStatus // the secrets with which this gateway unlocks keys
	Keys    []KeyStatus  // oldest first; empty until the first secret is stored
}

// SlotStatus is what a gateway opens keys with.
type SlotStatus struct {
	Name  string // one of cluster-secret, cluster-secret-old and ring.key
	Opens int    // number of keys that it unlocks
}

// KeyStatus is a key of the ring. The newest seals.
type KeyStatus struct {
	Number    uint32   // key number; the highest one encrypts new secrets
	CreatedMs int64    // creation time in Unix milliseconds
	Opens     bool     // whether this gateway can unlock it
	LockedBy  []string // the secrets that each unlock it
	Secrets   int      // stored secrets that it encrypts
	DataKeys  int      // data keys of objects that it encrypts
}

// SlotNames are those of what opens the ring here.
func (r *Ring) SlotNames() []string {
	var names []string
	for _, s := range r.slots {
		names = append(names, kindName(s.kind()))
	}
	return names
}

// Status looks at the ring.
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
	for _, s := range r.slots {
		slot := SlotStatus{Name: kindName(s.kind())}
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
		k := KeyStatus{Number: row.Number, CreatedMs: row.CreatedMs, Opens: opens[row.Number], Secrets: sealed[row.Number], DataKeys: data[row.Number]}
		for _, s := range row.Slots {
			if name := kindName(s.Kind); !slices.Contains(k.LockedBy, name) {
				k.LockedBy = append(k.LockedBy, name)
			}
		}
		st.Keys = append(st.Keys, k)
		// Tend knows of the secrets that are not counted here, such as those of remotes.
		unused := row != rows[len(rows)-1] && k.Secrets+k.DataKeys == 0 && r.Trouble() == ""
		if !k.Opens && !unused && st.Trouble == "" {
			st.Trouble = errs.Plain(r.lockedErr(nil, row))
		}
	}
	if err := r.Check(ctx); err != nil && strings.HasPrefix(errs.Plain(err), FileChanged) {
		st.Trouble = errs.Plain(err) + ". Do not restart the server before you have put back a copy or run minikv keyring rotate"
	}
	return st, nil
}

// keysMax bounds the keys: one that is old stays for tokenLifetimeMax.
const keysMax = 100

// Rotate makes a new key, which seals from now on. Tend does the rest. With lost it also does so if
// the ring does not open, and what was sealed before stays shut.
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
	err = r.add(ctx, next)
	if err == nil {
		_, err = r.rows(ctx) // so that this gateway seals with it at once
	}
	r.wakeTend()
	return errs.Wrap(op, err)
}

// Unlock opens the ring with what it was locked with before, a cluster's secret or the text of a
// file ring.key, and adds the slots of now. keys is how many it has opened.
func (r *Ring) Unlock(ctx context.Context, by string) (keys int, err error) {
	const op = "keyring.Unlock"
	if len(r.slots) == 0 {
		return 0, errs.E(op, errs.InvalidRequest, "cannot re-encrypt the key ring: %s", noSlotRemedy)
	}
	by = strings.TrimSpace(by)
	former := []Slot{Secret(by)}
	if key, err := hex.DecodeString(by); err == nil && len(key) == keyLen {
		former = append(former, File{Read: func() ([]byte, error) { return key, nil }})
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
		if err := r.appendSlots(row, plain, r.slots); err != nil {
			return keys, errs.Wrap(op, err)
		}
		if err := r.store(ctx, row); err != nil {
			return keys, errs.Wrap(op, err)
		}
		keys++
	}
	if keys == 0 && lockedKeys > 0 {
		return 0, errs.E(op, errs.InvalidRequest, "that secret does not unlock the key ring: it was locked with %s", describeSlots(rows[len(rows)-1].Slots))
	}
	r.wakeTend()
	return keys, nil
}

// wakeTend has Tend look at once.
func (r *Ring) wakeTend() {
	select {
	case r.tending.wake <- struct{}{}:
	default:
	}
}
