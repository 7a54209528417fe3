package inspect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
)

// View selects rows, and says how to print them.
type View struct {
	meta.Printer
	Table []byte // a value of meta.TablePrefixes, or nil for all replicated rows
}

func (v View) iterate(s *Source) (*kv.Iter, error) {
	if v.Table == nil {
		return s.db.Iter([]byte{kv.LocalByte + 1}, nil)
	}
	end := bytes.Clone(v.Table)
	end[len(end)-1]++ // prefixes are ASCII, so this does not overflow
	return s.db.Iter(v.Table, end)
}

// Rows calls emit with each selected row, a meta.PrintedRow, in the order of the keys.
func (s *Source) Rows(ctx context.Context, v View, emit func(fmt.Stringer) error) (err error) {
	it, err := v.iterate(s)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, it.Close()) }()
	for it.First(); it.Valid() && ctx.Err() == nil; it.Next() {
		value, err := it.Value()
		if err != nil {
			return err
		}
		if err := emit(v.Row(it.Key(), value)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// Difference is a row that differs between two sources. A side that lacks the row is nil.
type Difference struct {
	First  *meta.PrintedRow `json:"first"`
	Second *meta.PrintedRow `json:"second"`
}

// String returns a line for each side that has the row.
func (d Difference) String() string {
	var lines []string
	if d.First != nil {
		lines = append(lines, "- "+d.First.String())
	}
	if d.Second != nil {
		lines = append(lines, "+ "+d.Second.String())
	}
	if len(lines) == 2 && d.First.String() == d.Second.String() {
		lines = append(lines, "  (the difference is in a hidden field, or in the encoding)")
	}
	return strings.Join(lines, "\n")
}

// Diff calls emit with a Difference for each selected row whose stored bytes differ, and returns
// the number of those rows.
func Diff(ctx context.Context, first, second *Source, v View, emit func(fmt.Stringer) error) (count int, err error) {
	a, err := v.iterate(first)
	if err != nil {
		return 0, err
	}
	defer func() { err = cmp.Or(err, a.Close()) }()
	b, err := v.iterate(second)
	if err != nil {
		return 0, err
	}
	defer func() { err = cmp.Or(err, b.Close()) }()
	a.First()
	b.First()
	for a.Valid() || b.Valid() {
		// An iterator that has failed must not pass for one that has no more rows.
		if err := cmp.Or(ctx.Err(), a.Err(), b.Err()); err != nil {
			return count, err
		}
		d, err := v.compareNext(a, b)
		if err != nil {
			return count, err
		}
		if d == (Difference{}) {
			continue
		}
		count++
		if err := emit(d); err != nil {
			return count, err
		}
	}
	return count, nil
}

// compareNext compares the rows with the lowest key at which a or b stands, and moves past that
// key. It returns the zero Difference if the rows are equal.
func (v View) compareNext(a, b *kv.Iter) (d Difference, err error) {
	inA, inB := atLowestKey(a, b), atLowestKey(b, a)
	var valueA, valueB []byte
	// Next is deferred because it invalidates the key and the value.
	if inA {
		defer a.Next()
		if valueA, err = a.Value(); err != nil {
			return d, err
		}
	}
	if inB {
		defer b.Next()
		if valueB, err = b.Value(); err != nil {
			return d, err
		}
	}
	if inA && inB && bytes.Equal(valueA, valueB) {
		return d, nil
	}
	if inA {
		d.First = new(v.Row(a.Key(), valueA))
	}
	if inB {
		d.Second = new(v.Row(b.Key(), valueB))
	}
	return d, nil
}

func atLowestKey(it, other *kv.Iter) bool {
	return it.Valid() && (!other.Valid() || bytes.Compare(it.Key(), other.Key()) <= 0)
}

// Align brings the source that is behind to the index of the other, with the other's log. Taking
// the later one back instead would rebuild it from a snapshot, and so hide faults of its database.
func Align(a, b *Source) error {
	if a.Index == b.Index {
		return nil
	}
	behind, ahead := a, b
	if a.Index > b.Index {
		behind, ahead = b, a
	}
	if ahead.node == nil {
		return fmt.Errorf("%s is ahead, and a backup has no Raft log", ahead.Path)
	}
	idA, errA := a.clusterID()
	idB, errB := b.clusterID()
	if err := cmp.Or(errA, errB); err != nil {
		return err
	}
	if !bytes.Equal(idA, idB) {
		return errors.New("the two belong to different clusters")
	}
	if err := ahead.node.Advance(behind.db, ahead.Index); err != nil {
		return err
	}
	behind.Index = ahead.Index
	behind.Term = ahead.Term
	return nil
}

// clusterID returns the ID of the source's cluster, or an error if its rows have none. Until a
// database is first flushed, its rows are only in the Raft log, and are lost with that.
func (s *Source) clusterID() ([]byte, error) {
	m, err := meta.New(s.db)
	if err != nil {
		return nil, err
	}
	if id := m.Cluster().GetId(); len(id) > 0 {
		return id, nil
	}
	if s.hasLoss() {
		return nil, fmt.Errorf("the cluster of %s is unknown, because its Raft log or database is missing or damaged", s.Path)
	}
	return nil, fmt.Errorf("%s has no metadata of a cluster yet", s.Path)
}
