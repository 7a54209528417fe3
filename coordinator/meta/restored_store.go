package meta

import (
	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A restore brings back rules that were removed, and forgets locks that were set, after the backup.
// So a restored store deletes nothing by itself until the operator resumes it: ClusterRow.Keep
// stops the collection of unreferenced blobs and the deletions that the backup had begun, and a
// mark in the walk stops expiry.

// RestoredAt returns the index at which the log of a restored store begins, or 0 if the store was
// never restored. Rows that name a lower index come from the backup.
func RestoredAt(c *metapb.ClusterRow) uint64 { return c.GetIdentityFloor() }

// pausedDay is Walk.Day while expiry is paused. The mark is kept in the walk because an Expire
// command can clear it there at every format level that has expiry.
const pausedDay = -1

// ExpiryPaused reports whether nothing may expire because the store was restored.
func ExpiryPaused(s *metapb.StatsAnswer) bool { return s.GetWalk().GetWalk().GetDay() == pausedDay }

func pauseExpiry(db *kv.DB, b *kv.Batch) error {
	row := new(metapb.WalkRow)
	if _, err := load(db, walkKey, row); err != nil {
		return err
	}
	row.Walk, row.Run = &metapb.Walk{Day: pausedDay}, nil
	return putRow(b, walkKey, row)
}

// dropUnnamed lets volumes drop again what no row names.
func (t *txn) dropUnnamed() error {
	if !t.m.cluster.Keep {
		return nil
	}
	c := t.clusterForUpdate()
	c.Keep = false
	return t.setCluster(c)
}

// Revived lists what is in force after a restore, although it may have been removed, disabled or
// changed after the backup.
type Revived struct {
	AccessKeys       Names // that are enabled
	Users            Names // that are enabled, and roles
	KMSKeys          Names // that are enabled
	LifecycleBuckets Names // buckets with lifecycle rules
	LockedBuckets    Names // buckets with object lock
}

// Names counts things, and names the first of them.
type Names struct {
	Count int
	First []string `json:",omitempty"`
}

// namesMax keeps a list short enough to read.
const namesMax = 20

func (n *Names) addIf(yes bool, name string) {
	if !yes {
		return
	}
	if n.Count++; n.Count <= namesMax {
		n.First = append(n.First, name)
	}
}

// ListRevived reads the rows of a restored store.
func ListRevived(db *kv.DB) (r Revived, err error) {
	key, who, bucket := new(metapb.AccessKeyRow), new(metapb.IdentityRow), new(metapb.BucketRow)
	for table, add := range map[byte]func(v []byte) error{
		tableAccessKeys: func(v []byte) error {
			err := decodeRow(v, key)
			r.AccessKeys.addIf(!key.Disabled, key.AccessKey)
			return err
		},
		tableIdentities: func(v []byte) error {
			err := decodeRow(v, who)
			r.Users.addIf(!who.Disabled && (who.Kind == object.KindUser || who.Kind == object.KindRole), who.Name)
			r.KMSKeys.addIf(!who.Disabled && who.Kind == object.KindMaster, who.Name)
			return err
		},
		tableBuckets: func(v []byte) error {
			err := decodeRow(v, bucket)
			r.LifecycleBuckets.addIf(bucket.Expires, bucket.Name)
			r.LockedBuckets.addIf(bucket.ObjectLock, bucket.Name)
			return err
		},
	} {
		if err := scanTable(db, []byte{table}, func(_, v []byte) (bool, error) { return true, add(v) }); err != nil {
			return r, errs.Wrap("meta.ListRevived", err)
		}
	}
	return r, nil
}
