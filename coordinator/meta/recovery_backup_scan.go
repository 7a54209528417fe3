package meta

import (
	"bytes"
	"cmp"

	"minikv/coordinator/kv"
	"minikv/proto/metapb"
)

// The functions in this file read the database of a backup, which no coordinator is serving.

// Summary describes the state in a database.
type Summary struct {
	Cluster  *metapb.ClusterRow
	Stats    *metapb.StatsAnswer
	Position *metapb.LogPosition // nil below levelTimelines
	Outer    Outer
	Origins  Names // the buckets that have an origin
	// Pools has the pools that storage rules name.
	Pools map[uint32]bool
}

// Summarize returns the Summary of db.
func Summarize(db *kv.DB) (*Summary, error) {
	s := &Summary{Cluster: new(metapb.ClusterRow), Stats: new(metapb.StatsAnswer), Pools: map[uint32]bool{}}
	addPools := func(rules []*metapb.StorageRule) {
		for _, rule := range rules {
			s.Pools[rule.GetPool()] = true
		}
	}
	return s, withView(db, func(v *view) (err error) {
		if _, err = load(db, clusterKey, s.Cluster); err != nil {
			return err
		}
		if _, err = load(db, statsKey, s.Stats); err != nil {
			return err
		}
		if s.Position, _, err = v.position(nil); err != nil {
			return err
		}
		if s.Outer, err = OuterOf(db); err != nil {
			return err
		}
		addPools(s.Cluster.Storage)
		return scanTable(db, []byte{tableBuckets}, func(_, value []byte) (bool, error) {
			b := new(metapb.BucketRow)
			err := decodeRow(value, b)
			s.Origins.addIf(b.Origin != 0, b.Name)
			addPools(b.Storage)
			return true, err
		})
	})
}

// HasPassed reports whether the state in db descends from the state at p.
func HasPassed(db *kv.DB, p *metapb.LogPosition) (bool, error) {
	lost := true
	err := withView(db, func(v *view) (err error) {
		_, lost, err = v.position([]*metapb.LogPosition{p})
		return err
	})
	return !lost, err
}

// withView calls f with a view that has no Machine.
func withView(db *kv.DB, f func(*view) error) error {
	s, err := db.Newest()
	if err != nil {
		return err
	}
	return cmp.Or(f(&view{s: s, level: Level}), s.Close())
}

// LiveRuns returns a page of the referenced runs, in the order of their bases. The first page has
// no cursor, and the last one returns none.
func LiveRuns(db *kv.DB, cursor []byte) (runs []*metapb.Run, next []byte, err error) {
	rows := 0
	err = scan(db, runKey(cursor), []byte{tableRuns + 1}, func(key, value []byte) (bool, error) {
		if rows++; rows > listLimitMax {
			next = bytes.Clone(key[1:])
			return false, nil
		}
		row := new(metapb.RunRow)
		err := decodeRow(value, row)
		if row.References > 0 {
			runs = append(runs, row.Run)
		}
		return true, err
	})
	return runs, next, err
}

// ObjectsUsing describes a page of the objects, versions and uploads that use one of the selected
// runs. Pages work as for LiveRuns.
func ObjectsUsing(db *kv.DB, selected func(base []byte) bool, cursor []byte) (objects []string, next []byte, err error) {
	a := auditor{lost: selected, rowsLeft: listLimitMax, answer: new(metapb.AuditAnswer)}
	err = withView(db, func(v *view) error {
		a.v = v
		return a.page(cursor)
	})
	return a.answer.Lost, a.answer.Next, err
}
