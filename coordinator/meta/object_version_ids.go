package meta

import (
	"bytes"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Every version has an internal ID, ObjectRow.Version, which orders the versions of its key.
// Clients know the null version only as "null", and an imported version only by its UUID. The
// StackRow leads to the former, and tableUUIDs to the latter.

func uuidKey(bucket []byte, key string, uuid []byte) []byte {
	return append(tableKey(tableUUIDs, bucket, uuid), key...)
}

// indexUUID records the UUID of a version that is added to a key, if it has one.
func (t *txn) indexUUID(b *metapb.BucketRow, key string, o *metapb.ObjectRow) {
	if len(o.Uuid) > 0 {
		t.put(uuidKey(b.Id, key, o.Uuid), o.Version)
	}
}

// unindexUUID undoes indexUUID for a version that is removed.
func (t *txn) unindexUUID(b *metapb.BucketRow, key string, o *metapb.ObjectRow) {
	if len(o.Uuid) > 0 {
		t.remove(uuidKey(b.Id, key, o.Uuid))
	}
}

// hasUUID reports whether a version of a key has the UUID, which may be empty.
func hasUUID(r getter, bucket []byte, key string, uuid []byte) (found bool, err error) {
	if len(uuid) > 0 {
		_, found, err = r.Get(nil, uuidKey(bucket, key, uuid))
	}
	return found, err
}

// versionName selects a version of a key. The zero value selects the newest, which may be a delete
// marker.
type versionName struct {
	null     bool
	uuid, id []byte
	internal bool // id also selects a version that clients know by another name
}

// parseVersionName parses a version ID as the client wrote it, which may be empty. A malformed ID
// is refused with errs.Invalid. That includes a UUID below levelImport, because coordinators
// of older releases apply the same commands.
func parseVersionName(c *metapb.ClusterRow, text string) (versionName, error) {
	if text == "" {
		return versionName{}, nil
	}
	if uuid, ok := object.ParseUUID(text); ok && acceptsUUIDVersions.at(c.GetLevel()) {
		return versionName{uuid: uuid}, nil
	}
	id, null, err := object.ParseVersion(text)
	if err != nil {
		err = refuse(errs.Invalid, "%s", errs.Message(err))
	}
	return versionName{null: null, id: id}, err
}

// matches reports whether n can name row. The zero versionName matches every row.
func (n versionName) matches(row *metapb.ObjectRow) bool {
	switch {
	case row == nil:
		return false
	case n.null:
		return row.NullVersion
	case len(n.uuid) > 0:
		return bytes.Equal(n.uuid, row.Uuid)
	case len(n.id) > 0:
		knownByStamp := !row.NullVersion && len(row.Uuid) == 0
		return bytes.Equal(n.id, row.Version) && (n.internal || knownByStamp)
	}
	return true
}

// versionPlace is a version of a key, and where it is stored.
type versionPlace struct {
	row    *metapb.ObjectRow // nil if there is no such version
	top    bool              // the version is the newest of its key
	rowKey []byte            // nil for a current delete marker, which is in the StackRow
}

// placeOf finds a version by its ID as the client wrote it; see parseVersionName.
func placeOf(r getter, c *metapb.ClusterRow, b *metapb.BucketRow, key, version string) (versionPlace, error) {
	name, err := parseVersionName(c, version)
	if err != nil {
		return versionPlace{}, err
	}
	return findVersion(r, b, key, name)
}

// placeByID finds a version by its internal ID, even if clients know it by another name.
func placeByID(r getter, b *metapb.BucketRow, key string, id []byte) (versionPlace, error) {
	switch {
	case len(id) == 0:
		return versionPlace{}, nil
	case len(id) != versionLen:
		return versionPlace{}, refuse(errs.Invalid, object.BadVersion)
	}
	return findVersion(r, b, key, versionName{id: id, internal: true})
}

// findVersion finds a version of a key. It refuses with errs.Unavailable if the key is unfinished.
func findVersion(r getter, b *metapb.BucketRow, key string, name versionName) (p versionPlace, err error) {
	at := objectKey(b.Id, key)
	switch cur, err := loadObject(r, at); {
	case err != nil:
		return p, err
	case cur != nil && name.matches(cur):
		return versionPlace{cur, true, at}, nil
	case b.Versioning == metapb.Versioning_UNVERSIONED:
		return p, nil
	}
	s, err := finishedStackOf(r, b.Id, key)
	id := name.id
	switch {
	case err != nil:
	case name.matches(s.Marker):
		return versionPlace{row: s.Marker, top: true}, nil
	case name.null:
		id = s.Null
	case len(name.uuid) > 0:
		id, _, err = r.Get(nil, uuidKey(b.Id, key, name.uuid))
	}
	if err != nil || len(id) == 0 {
		return p, err
	}
	row, at := new(metapb.ObjectRow), versionKey(b.Id, key, id)
	if found, err := load(r, at, row); err != nil || !found || !name.matches(row) {
		return p, err
	}
	return versionPlace{row: row, rowKey: at}, nil
}
