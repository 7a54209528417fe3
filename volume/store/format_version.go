package store

import (
	"minikv/internal/errs"
	"minikv/internal/object"
)

// Format returns the version of the volume's format: 1, or 2 after RaiseFormat.
func (st *Store) Format() uint32 { return st.format.Load() }

// RaiseFormat makes the volume fit for pieces of erasure-coded blobs, for good. Programs that do
// not know pieces, and would delete them, refuse to open it afterwards.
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

// shardOf is the shard of a blob. In format 1 no id is that of a piece: users of the library choose
// any ids.
func (st *Store) shardOf(id object.BlobID, shards int) uint32 {
	if st.Format() < object.VolumeFormatPieces || !id.Code().Valid() {
		return uint32(id.Hash() % uint64(shards))
	}
	return id.Shard(uint32(shards))
}
