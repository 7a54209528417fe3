package origin

// The inventory records which keys MinIO's folder had, and in what state. It tells a key whose
// files have disappeared from one that never existed, and MinIO's later changes from those of
// minikv's clients.
//
//	BUCKET/     the bucket's ID and its stage; written after all its keys
//	BUCKET/KEY  a baseline

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"minikv/gateway/origin/rows"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A stage says how much the inventory knows about a bucket.
type stage byte

const (
	notListed stage = iota
	listed          // All keys are in the inventory.
	copied          // They were all copied too, so clients have deleted those that the bucket lacks.
)

// A baseline has the fingerprints that a key had in the folder and in the store when the two were
// last in step. Both are nil if the inventory lacks the key.
type baseline struct{ folder, store []byte }

// incomplete is the baseline of a key that the store has never had in full. It matches nothing.
var incomplete = baseline{folder: make([]byte, object.FingerprintLen)}

func baselineOf(k *miniofolder.Key) baseline {
	fingerprint := object.Fingerprint(rowsOf(k)...)
	return baseline{fingerprint, fingerprint}
}

// rowsOf returns the versions of a key, newest first.
func rowsOf(k *miniofolder.Key) (all []*metapb.ObjectRow) {
	for _, v := range k.Versions {
		described, _ := rows.Describe(v)
		all = append(all, described.Row)
	}
	return all
}

// encode stores equal fingerprints once.
func (b baseline) encode() []byte {
	if bytes.Equal(b.folder, b.store) {
		return b.folder
	}
	return slices.Concat(b.folder, b.store)
}

func decodeBaseline(value []byte) baseline {
	if len(value) <= object.FingerprintLen {
		return baseline{value, value}
	}
	return baseline{value[:object.FingerprintLen], value[object.FingerprintLen:]}
}

func (s *Store) readInventory(ctx context.Context, q *metapb.InventoryQuery) ([]*metapb.InventoryEntry, error) {
	a, err := s.Metadata.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_Inventory{Inventory: q}})
	return a.GetInventory().GetEntries(), err
}

func (s *Store) writeInventory(ctx context.Context, entries ...*metapb.InventoryEntry) error {
	if len(entries) == 0 {
		return nil
	}
	op := &metapb.Command_SetInventory{SetInventory: &metapb.SetInventory{Entries: entries}}
	_, err := s.Metadata.Do(object.WithCaller(ctx, nil), &metapb.Command{Op: op})
	return err
}

// inventoryValue returns nil if there is no such row.
func (s *Store) inventoryValue(ctx context.Context, name string) ([]byte, error) {
	found, err := s.readInventory(ctx, &metapb.InventoryQuery{Names: []string{name}})
	if len(found) == 0 {
		return nil, err
	}
	return found[0].Value, nil
}

// eachInventoryPage visits the names that are longer than prefix, without that prefix.
func (s *Store) eachInventoryPage(ctx context.Context, prefix string, visit func(names []string) error) error {
	for after := prefix; ; {
		page, err := s.readInventory(ctx, &metapb.InventoryQuery{Prefix: prefix, After: after})
		if len(page) == 0 {
			return err
		}
		var names []string
		for _, e := range page {
			names = append(names, strings.TrimPrefix(e.Name, prefix))
			after = e.Name
		}
		if err := visit(names); err != nil {
			return err
		}
	}
}

func (s *Store) dropInventory(ctx context.Context) error {
	return s.eachInventoryPage(ctx, "", func(names []string) error {
		var entries []*metapb.InventoryEntry
		for _, name := range names {
			entries = append(entries, &metapb.InventoryEntry{Name: name})
		}
		return s.writeInventory(ctx, entries...)
	})
}

func inventoryPrefix(bucket string) string { return bucket + "/" }

func (f *folderBucket) inventoryName(key string) string { return inventoryPrefix(f.row.Name) + key }

func (f *folderBucket) entry(key string, b baseline) *metapb.InventoryEntry {
	return &metapb.InventoryEntry{Name: f.inventoryName(key), Value: b.encode()}
}

func (f *folderBucket) baseline(ctx context.Context, key string) (baseline, error) {
	value, err := f.s.inventoryValue(ctx, f.inventoryName(key))
	return decodeBaseline(value), err
}

// stage returns notListed also if the inventory describes an earlier bucket of the same name.
func (f *folderBucket) stage(ctx context.Context) (stage, error) {
	value, err := f.s.inventoryValue(ctx, f.inventoryName(""))
	rest, isThis := bytes.CutPrefix(value, f.row.Id)
	if !isThis || len(rest) != 1 {
		return notListed, err
	}
	return stage(rest[0]), nil
}

func (f *folderBucket) setStage(ctx context.Context, to stage) error {
	value := append(slices.Clone(f.row.Id), byte(to))
	return f.s.writeInventory(ctx, &metapb.InventoryEntry{Name: f.inventoryName(""), Value: value})
}

// predatesTakeover reports whether all versions of a key are older than the local bucket.
func (f *folderBucket) predatesTakeover(k *miniofolder.Key) bool {
	return len(k.Versions) > 0 && k.Versions[0].Modified.UnixMilli() < f.row.CreatedMs
}

// isAsTakenOver reports whether MinIO has left a key alone. base is the key's baseline, and at is
// the bucket's stage.
func (f *folderBucket) isAsTakenOver(k *miniofolder.Key, base baseline, at stage) bool {
	if base.folder == nil {
		return at == notListed && f.predatesTakeover(k)
	}
	return bytes.Equal(base.folder, baselineOf(k).folder)
}

// takeInventory records a page of the folder. The baseline of an uncopied key follows the folder,
// because that state will be copied.
func (f *folderBucket) takeInventory(ctx context.Context, page []folderKey, at stage) error {
	q := new(metapb.InventoryQuery)
	page = slices.DeleteFunc(slices.Clone(page), func(k folderKey) bool { return !k.canBeStored() })
	for _, k := range page {
		q.Names = append(q.Names, f.inventoryName(k.Name))
	}
	if len(page) == 0 {
		return nil
	}
	found, err := f.s.readInventory(ctx, q)
	if err != nil {
		return err
	}
	stored := map[string][]byte{}
	for _, e := range found {
		stored[e.Name] = e.Value
	}
	var changed []*metapb.InventoryEntry
	for _, k := range page {
		e := f.entry(k.Name, baselineOf(k.Key))
		old := stored[e.Name]
		switch {
		case bytes.Equal(old, e.Value), k.known && old != nil:
		case !k.known || f.isAsTakenOver(k.Key, baseline{}, at):
			changed = append(changed, e)
		default: // A client may have deleted it, so it must never look new.
			changed = append(changed, f.entry(k.Name, incomplete))
		}
	}
	return f.s.writeInventory(ctx, changed...)
}
