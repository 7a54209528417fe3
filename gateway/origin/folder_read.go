package origin

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"minikv/gateway/origin/rows"
	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// unreadable returns the error for a key that the folder has but cannot give. Clients get 503.
func unreadable(key string, cause error) error {
	return errs.WrapKind("origin", errs.Unavailable, fmt.Errorf("cannot read %q from MinIO's folder: %w", key, cause))
}

// versionAt returns the internal version ID of the row at a position of its key, where 1 is the
// oldest. object.AtOrigin recognizes it.
func versionAt(position int) []byte {
	return binary.BigEndian.AppendUint32(make([]byte, object.VersionLen-4), uint32(position))
}

func (f *folderBucket) describe(k *miniofolder.Key, i int) (object.ImportedVersion, *miniofolder.Loss) {
	v, loss := rows.Describe(k.Versions[i])
	v.Row.Version, v.Row.Owner = versionAt(len(k.Versions)-i), f.row.Owner
	if i > 0 {
		v.Row.ReplacedMs = k.Versions[i-1].Modified.UnixMilli()
	}
	if loss != nil && !v.Row.DeleteMarker {
		v.Row.Size = max(v.Row.Size, unknownSize)
	}
	return v, loss
}

// unknownSize is the size at which an unreadable object is listed if its own is not known. With 0,
// a client could create an empty copy without ever reading the object.
const unknownSize = 1

// lookup returns nil if the folder does not have the key.
func (f *folderBucket) lookup(key string) (*miniofolder.Key, error) {
	d, err := f.deployment()
	if err != nil {
		return nil, err
	}
	k, err := d.Lookup(f.doc.Bucket, key)
	if err != nil {
		return nil, unreadable(key, err)
	}
	return k, nil
}

// version returns the version with an ID, or the newest one if id is empty. The row is nil only if
// there certainly is none.
func (f *folderBucket) version(key, id string) (none object.ImportedVersion, _ error) {
	k, err := f.lookup(key)
	if k == nil {
		return none, err
	}
	i := slices.IndexFunc(k.Versions, func(v *miniofolder.Version) bool { return id == "" || id == idOf(v) })
	switch {
	case k.Loss != nil && (i < 0 || id == "" || id == object.NullVersion): // a newer one may be lost
		return none, unreadable(key, k.Loss)
	case i < 0:
		return none, nil
	}
	v, loss := f.describe(k, i)
	if loss != nil {
		return none, unreadable(key, loss)
	}
	return v, nil
}

func idOf(v *miniofolder.Version) string {
	return object.VersionID(&metapb.ObjectRow{Uuid: v.UUID, NullVersion: v.UUID == nil})
}

// findUnknown is find for a key that was not known locally a moment ago.
func (f *folderBucket) findUnknown(ctx context.Context, q *metapb.GetObjectQuery, a *metapb.GetObjectAnswer) error {
	findErr := f.find(ctx, q, a)
	if findErr == nil && a.Row == nil {
		findErr = f.checkNotMissing(ctx, q.Key)
	}
	if err := f.checkStillInFolder(ctx, q.Key); err != nil {
		return err
	}
	return findErr
}

func (f *folderBucket) find(ctx context.Context, q *metapb.GetObjectQuery, a *metapb.GetObjectAnswer) error {
	v, err := f.version(q.Key, q.Version)
	if v.Row.GetSeal() != nil {
		v.Row.Seal, err = f.s.objects.SealOfImport(ctx, a.Bucket, v)
	}
	if err == nil {
		a.Row, a.Parts = v.Row, v.Parts[min(len(v.Parts), int(max(q.PartNumber, 1))-1):]
	}
	return err
}

func (f *folderBucket) open(ctx context.Context, key string, row *metapb.ObjectRow, off, n uint64) (io.ReadCloser, error) {
	unpin, err := f.pin(ctx, key)
	if err != nil {
		return nil, err
	}
	r, err := f.openPinned(key, row, off, n)
	if err != nil {
		unpin()
		return nil, err
	}
	return folderBody{r, key, unpin}, nil
}

func (f *folderBucket) openPinned(key string, row *metapb.ObjectRow, off, n uint64) (io.ReadCloser, error) {
	v, err := f.version(key, object.VersionID(row))
	if err != nil {
		return nil, err
	}
	if v.Row == nil || v.Row.ModifiedMs != row.ModifiedMs || !bytes.Equal(v.Row.Etag, row.Etag) {
		return nil, errs.E("origin.open", errs.SourceChanged, "the object in MinIO's folder has changed")
	}
	r, err := v.Open(int64(off), int64(n))
	if err != nil {
		return nil, unreadable(key, err)
	}
	return r, nil
}

// folderBody gives the errors of a read the kind that clients get as 503.
type folderBody struct {
	io.ReadCloser
	key   string
	unpin func()
}

func (b folderBody) Close() error {
	b.unpin()
	return b.ReadCloser.Close()
}

func (b folderBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF {
		err = unreadable(b.key, err)
	}
	return n, err
}

// folderPageMin keeps a short listing from making a query for each key that clients have deleted.
const folderPageMin = 32

func (f *folderBucket) page(ctx context.Context, want keyRange, after string, size int) (page []listEntry, more bool, err error) {
	d, err := f.deployment()
	if err != nil {
		return nil, false, err
	}
	left := max(size, folderPageMin)
	opt := miniofolder.ListOptions{Prefix: want.prefix, Delimiter: want.delimiter, After: after, Versions: want.versions}
	for k, err := range d.List(f.doc.Bucket, opt) {
		switch {
		case err != nil:
			return nil, false, unreadable(want.prefix, err)
		case left <= 0, k.Unlisted && len(page) > 0:
			return page, true, nil
		case k.Unlisted:
			return nil, false, unreadable(k.Name, k.Loss)
		case !isKey(k.Name): // the copy reports it as a loss
			continue
		}
		entry, err := f.entryOf(ctx, k, want.versions)
		if err != nil {
			return nil, false, err
		}
		page = append(page, entry)
		left -= max(1, len(entry.versions))
	}
	return page, false, nil
}

func isKey(name string) bool {
	_, err := object.ParseKey(name)
	return err == nil
}

// entryOf also lists a key that cannot be read, or a client that mirrors the bucket would delete
// its own copy.
func (f *folderBucket) entryOf(ctx context.Context, k *miniofolder.Key, versions bool) (e listEntry, err error) {
	e = listEntry{Key: k.Name, isPrefix: k.IsPrefix}
	switch {
	case k.IsPrefix:
	case len(k.Versions) == 0, k.Loss != nil && !versions:
		e.row = &metapb.ObjectRow{Version: versionAt(0), NullVersion: true, Size: unknownSize, Etag: make([]byte, md5.Size)}
	case versions:
		for i := range k.Versions {
			v, _ := f.describe(k, i)
			e.versions = append(e.versions, &metapb.VersionEntry{Key: k.Name, Row: v.Row, Latest: i == 0 && k.Loss == nil})
		}
	default:
		v, loss := f.describe(k, 0)
		if v.Row.Seal != nil && loss == nil { // the REST API authorizes reads against listed rows
			v.Row.Seal, err = f.s.objects.SealOfImport(ctx, f.row, v)
		}
		e.row = v.Row
	}
	return e, err
}

// resumeKey prepares a listing that continues among the versions of the key q.After. If the key is
// still in the folder, it returns its remaining versions, and changes q to begin at the next key.
func (f *folderBucket) resumeKey(ctx context.Context, q *metapb.ListVersionsQuery) ([]*metapb.VersionEntry, error) {
	local, err := f.s.localVersion(ctx, f.row.Name, q.After, object.NullVersion)
	if err != nil {
		return nil, err
	}
	if local.Row != nil || local.Known {
		// The key was copied just after the marker "null" was resolved in the folder.
		if object.AtOrigin(&metapb.ObjectRow{Version: q.AfterVersion}) {
			q.AfterVersion = bytes.Repeat([]byte{0xff}, object.VersionLen)
			copy(q.AfterVersion, local.Row.GetVersion())
		}
		return nil, nil
	}
	k, err := f.lookup(q.After)
	if err := f.checkStillInFolder(ctx, q.After); err != nil {
		return nil, err
	}
	if k == nil {
		return nil, err
	}
	entry, err := f.entryOf(ctx, k, true)
	marker := slices.IndexFunc(entry.versions, func(e *metapb.VersionEntry) bool {
		sameUUID := len(q.AfterUuid) > 0 && bytes.Equal(e.Row.Uuid, q.AfterUuid)
		return sameUUID || bytes.Equal(e.Row.Version, q.AfterVersion)
	})
	q.AfterVersion, q.AfterUuid = nil, nil
	return entry.versions[marker+1:], err
}
