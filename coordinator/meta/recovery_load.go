package meta

import (
	"minikv/internal/errs"
	"minikv/internal/meta/metacmd"
	"minikv/proto/metapb"
)

// A backup from a repository is restored by loading its blobs onto the volumes of a new store, and
// then replacing that store's metadata; see Transplant. In between, no row refers to the blobs.

// beginLoad marks an empty store as the target of a load.
func (t *txn) beginLoad() error {
	if t.m.cluster.Loading {
		return nil
	}
	for _, table := range []byte{tableObjects, tableVersions, tableUploads, tablePast} {
		err := scanTable(t.b, []byte{table}, func(_, _ []byte) (bool, error) {
			return false, refuse(errs.Conflict, "the store has objects, uploads or soft-deleted objects: a backup is restored only into a new store")
		})
		if err != nil {
			return err
		}
	}
	err := scanTable(t.b, []byte{tableShards}, func(_, value []byte) (bool, error) {
		row := new(metapb.ShardRow)
		if err := decodeRow(value, row); err != nil || len(row.Joining) == 0 {
			return true, err
		}
		return false, refuse(errs.Conflict, "shards are moving: wait until minikv rebalance status shows no moves")
	})
	if err != nil {
		return err
	}
	c := t.clusterForUpdate()
	c.Loading, c.Keep = true, true
	if err := t.announceLevel(); err != nil {
		return err
	}
	return t.layoutChanged()
}

// refuseWhileLoading has the kind Locked, which clients get as 503 at once and with its message.
func refuseWhileLoading() error {
	return refuse(errs.Locked, "the restore of a backup into this store is not finished: repeat minikv restore --repo or minikv repo load; "+
		"after a complete repo load, stop the nodes and run minikv restore FILE")
}

// disturbsLoad reports whether a command would be lost with the replaced metadata, or would move or
// delete the loaded blobs.
func (t *txn) disturbsLoad() bool {
	switch metacmd.Of(t.c).Load {
	case metacmd.DisturbsNever:
		return false
	case metacmd.DisturbsAlways:
		return true
	case metacmd.DisturbsIfNewBucket:
		_, exists, err := t.Get(nil, bucketKey(t.c.GetCreateBucket().GetName()))
		return !exists && err == nil
	}
	return len(t.c.Session) > 0
}

// looksEmptyTo reports whether a query could make a client believe that its objects are gone.
func (v *view) looksEmptyTo(query *metapb.Query) bool {
	switch q := query.GetQ().(type) {
	case *metapb.Query_GetBucket:
		row, _ := v.bucket(q.GetBucket.GetName())
		return row == nil
	case *metapb.Query_ListBuckets: // the store's own workers list the buckets of all owners
		return q.ListBuckets.GetOwner() != ""
	case *metapb.Query_GetObject, *metapb.Query_GetObjects, *metapb.Query_ListObjects, *metapb.Query_ListVersions,
		*metapb.Query_GetUpload, *metapb.Query_ListParts, *metapb.Query_ListUploads:
		return true
	}
	return false
}
