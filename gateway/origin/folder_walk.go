package origin

import (
	"context"

	"minikv/internal/minio/miniofolder"
)

// folderWalkPage is small, because MinIO's metadata includes the data of objects up to 128 KiB.
const folderWalkPage = 64

// folderKey is a key of the folder.
type folderKey struct {
	*miniofolder.Key
	known bool // see folderBucket.isKnown
}

// eachPage visits all keys of the folder's bucket in order. No page is empty.
func (f *folderBucket) eachPage(ctx context.Context, visit func([]folderKey) error) error {
	return f.eachPageWith(ctx, miniofolder.ListOptions{Versions: true}, visit)
}

func (f *folderBucket) eachPageWith(ctx context.Context, o miniofolder.ListOptions, visit func([]folderKey) error) error {
	d, err := f.deployment()
	if err != nil {
		return err
	}
	var page []folderKey
	for k, err := range d.List(f.doc.Bucket, o) {
		if err != nil {
			return err
		}
		page = append(page, folderKey{Key: k})
		if len(page) < folderWalkPage {
			continue
		}
		if err := f.visitPage(ctx, page, visit); err != nil {
			return err
		}
		page = nil
	}
	if len(page) == 0 {
		return nil
	}
	return f.visitPage(ctx, page, visit)
}

func (f *folderBucket) visitPage(ctx context.Context, page []folderKey, visit func([]folderKey) error) error {
	var names []listEntry
	for _, k := range page {
		if k.canBeStored() {
			names = append(names, listEntry{Key: k.Name})
		}
	}
	known, err := f.s.knownKeys(ctx, f.row, names)
	if err != nil {
		return err
	}
	for i, k := range page {
		_, found := known[k.Name]
		page[i].known = k.canBeStored() && (found || f.row.Origin == 0)
	}
	return visit(page)
}

func (k folderKey) canBeStored() bool { return isKey(k.Name) && !k.Unlisted }

// eachUncopied calls visit for each key that is only in the folder, in key order.
func (f *folderBucket) eachUncopied(ctx context.Context, visit func(*miniofolder.Key) error) error {
	return f.eachPage(ctx, func(page []folderKey) error {
		for _, k := range page {
			if k.known {
				continue
			}
			if err := visit(k.Key); err != nil {
				return err
			}
		}
		return nil
	})
}
