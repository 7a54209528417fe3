package store

import (
	"minikv/internal/errs"
	"minikv/internal/object"
)

// Format returns the version of the volume's format: 1, or 2 after RaiseFormat.
func (st *Store) Format() uint32 { return st.format.Load() }

// RaiseFormat permanently upgrades the volume's format so that it may hold pieces of erasure-coded
// blobs. Releases that do not know pieces, and would delete them, then refuse to open the volume.
func (st *Store) RaiseFormat() error {
	const op = "store.RaiseFormat"
	if st.Format() >= object.VolumeFormatPieces {
		return nil
	}
	st.formatMu.Lock()
	defer st.formatMu.Unlock()
	switch {
	case st.Format() >= object.VolumeFormatPieces:
		return nil
	case st.closing.Load():
		return errs.Wrap(op, errClosed)
	}
	if err := writeIdentity(&st.o, st.o.FS.PathJoin(st.dir, volumeName), st.id, object.VolumeFormatPieces); err != nil {
		return errs.Wrap(op, err)
	}
	st.format.Store(object.VolumeFormatPieces)
	return nil
}

// shardOf returns the shard of a blob. In format 1, no ID is treated as that of an erasure-coded
// piece, because programs that use the store as a library may choose arbitrary IDs.
func (st *Store) shardOf(id object.BlobID, shards int) uint32 {
	if st.Format() < object.VolumeFormatPieces || !id.Code().Valid() {
		return uint32(id.Hash() % uint64(shards))
	}
	return id.Shard(uint32(shards))
}
