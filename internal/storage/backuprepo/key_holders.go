package backuprepo

import (
	"context"
	"slices"

	"minikv/internal/errs"
)

// ringKey identifies a key of the key ring.
type ringKey struct {
	number    uint32
	createdMs int64
}

// withKeyHolders adds to kept, for each key of the key ring that one of them lacks, the newest of
// all backups that has it. Both lists are oldest first.
func (r *Repository) withKeyHolders(ctx context.Context, kept, all []Backup) ([]Backup, error) {
	stays := map[string]bool{}
	lacking := map[ringKey]bool{}
	for _, b := range kept {
		stays[b.ID()] = true
		if b.Complete() {
			continue
		}
		keys, err := r.ringOf(ctx, b)
		if err != nil {
			return nil, err
		}
		for key, has := range keys {
			if !has {
				lacking[key] = true
			}
		}
	}
	for _, b := range slices.Backward(all) {
		if len(lacking) == 0 {
			break
		}
		keys, err := r.ringOf(ctx, b)
		if err != nil {
			return nil, err
		}
		for key, has := range keys {
			if has && lacking[key] {
				stays[b.ID()] = true
				delete(lacking, key)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return !stays[b.ID()] }), nil
}

// ringOf tells for each key of a backup's key ring whether the backup has it. The result is empty
// if the manifest is damaged.
func (r *Repository) ringOf(ctx context.Context, b Backup) (map[ringKey]bool, error) {
	keys := map[ringKey]bool{}
	m, err := r.Manifest(ctx, b.Manifest)
	if errs.Is(err, errs.Corrupt) {
		return keys, nil
	}
	if err != nil {
		return nil, err
	}
	for number, created := range m.RingCreated {
		keys[ringKey{number, created}] = m.RingKeys[number] != nil
	}
	return keys, nil
}
