package backups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/storage/backuprepo"
	"minikv/proto/metapb"
)

// lackingKeys follows a number in Backup.Lacks. Manifests store this text, so it must not change.
const lackingKeys = " keys of the key ring, which the leader cannot unlock"

// completeRingKeys takes the keys of the key ring that m lacks from the other backups, and updates
// m.Lacks. d is the database of m.
func completeRingKeys(ctx context.Context, r *backuprepo.Repository, m *backuprepo.Manifest, d database) error {
	var outer meta.Outer
	err := d(func(db *kv.DB) (err error) {
		outer, err = meta.OuterOf(db)
		return err
	})
	if err != nil {
		return err
	}
	m.RingCreated = map[uint32]int64{}
	for _, row := range outer.Ring {
		m.RingCreated[row.Number] = row.CreatedMs
	}
	if len(m.RingKeys) == len(outer.Ring) {
		return nil
	}
	state, err := r.StateOfManifests(ctx)
	if err != nil {
		return err
	}
	for _, b := range slices.Backward(state.Backups) {
		if err := copyRingKeys(ctx, r, b, m, d); err != nil {
			return err
		}
	}
	m.Lacks = slices.DeleteFunc(slices.Clone(m.Lacks), func(what string) bool { return strings.HasSuffix(what, lackingKeys) })
	if locked := len(outer.Ring) - len(m.RingKeys); locked > 0 {
		m.Lacks = append(m.Lacks, fmt.Sprint(locked, lackingKeys))
	}
	return nil
}

// copyRingKeys adds the keys of another backup that m lacks.
func copyRingKeys(ctx context.Context, r *backuprepo.Repository, from backuprepo.Backup, m *backuprepo.Manifest, d database) error {
	other, err := r.Manifest(ctx, from.Manifest)
	if errs.Is(err, errs.Corrupt) {
		return nil
	}
	if err != nil {
		return err
	}
	isAncestor := false
	err = d(func(db *kv.DB) (err error) {
		isAncestor, err = meta.HasPassed(db, &metapb.LogPosition{Timeline: from.Position.Timeline, Index: from.Position.Index})
		return err
	})
	if err != nil {
		return err
	}
	if m.RingKeys == nil {
		m.RingKeys = map[uint32][]byte{}
	}
	for number, created := range m.RingCreated {
		// A restored or rolled-back store can give a number to another key.
		sameKey := other.RingCreated[number] == created
		if other.RingCreated == nil { // written by release e603bd8
			sameKey = isAncestor
		}
		if key := other.RingKeys[number]; sameKey && key != nil && m.RingKeys[number] == nil {
			m.RingKeys[number] = key
		}
	}
	return nil
}
