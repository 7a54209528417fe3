package origin

import (
	"context"
	"slices"

	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
)

var lossOfFiles = &miniofolder.Loss{
	Property: miniofolder.LostMissingFiles,
	Reason:   "its files have disappeared from MinIO's folder before they were copied",
}

// checkNotMissing returns an error if the files of an uncopied key have disappeared, so that
// clients do not take the key for deleted.
func (f *folderBucket) checkNotMissing(ctx context.Context, key string) error {
	base, err := f.baseline(ctx, key)
	if base.folder == nil {
		return err
	}
	missing, err := f.isMissing(ctx, key)
	if missing {
		f.noteMissing()
		return unreadable(key, lossOfFiles)
	}
	return err
}

// noteMissing shows the loss in the status until the next pass.
func (f *folderBucket) noteMissing() {
	f.update(func(c *ops.FolderCopy) {
		if !slices.Contains(c.Losses, lossOfFiles.Property) {
			c.Losses = append(slices.Clone(c.Losses), lossOfFiles.Property)
		}
	})
}

// eachAwaited visits the keys of the inventory that are not known locally.
func (f *folderBucket) eachAwaited(ctx context.Context, visit func(key string) error) error {
	return f.s.eachInventoryPage(ctx, inventoryPrefix(f.row.Name), func(keys []string) error {
		page := make([]listEntry, len(keys))
		for i, key := range keys {
			page[i].Key = key
		}
		known, err := f.s.knownKeys(ctx, f.row, page)
		if err != nil {
			return err
		}
		for _, key := range keys {
			if _, isKnown := known[key]; isKnown {
				continue
			}
			if err := visit(key); err != nil {
				return err
			}
		}
		return nil
	})
}

// isMissing reports whether neither the folder nor the store has a key. It asks the store last,
// because a move may take the key there at any time.
func (f *folderBucket) isMissing(ctx context.Context, key string) (bool, error) {
	k, err := f.lookup(key)
	if err != nil || k.Exists() {
		return false, err
	}
	known, err := f.isKnown(ctx, key)
	return err == nil && !known, err
}

// hasMissingKeys reports whether the files of an uncopied key have disappeared.
func (f *folderBucket) hasMissingKeys(ctx context.Context) (found bool, err error) {
	err = f.eachAwaited(ctx, func(key string) (err error) {
		if !found {
			found, err = f.isMissing(ctx, key)
		}
		return err
	})
	return found, err
}

// countMissing adds the keys whose files have disappeared to found.
func (f *folderBucket) countMissing(ctx context.Context, found lossCounts) error {
	return f.eachAwaited(ctx, func(key string) error {
		missing, err := f.isMissing(ctx, key)
		if missing {
			found[lossOfFiles.Property]++
		}
		return err
	})
}

// nameMissing reports the keys whose files have disappeared. If that loss is accepted, it removes
// them from the inventory.
func (p *pass) nameMissing(ctx context.Context) error {
	lost := []*miniofolder.Loss{lossOfFiles}
	return p.eachAwaited(ctx, func(key string) error {
		k := &miniofolder.Key{Name: key}
		missing, err := p.isMissing(ctx, key)
		if err != nil {
			return err
		}
		if !missing {
			return p.noteUncopied(k)
		}
		if err := p.count(k, lost, false, nil); err != nil || p.blocks(lost) {
			return err
		}
		return p.s.writeInventory(ctx, p.entry(key, baseline{}))
	})
}
