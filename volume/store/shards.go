package store

import (
	"maps"
	"math"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/volume/index"
)

// This file supports comparing the replicas of a shard. Replicas with the same ShardDigest hold the
// same blobs. If the digests differ, one replica provides its ShardFilter, and the other lists the
// blobs that this filter definitely lacks (Lacking). The few blobs that false positives hide are
// found with a filter of another seed, or by comparing the full lists (ListShard).
//
// All these methods cover the live blobs, including prepared ones, that exist throughout the call.
// Blobs that are added or removed during the call may or may not be included. No result is proof
// that a blob may be dropped.

// ShardDigest summarizes the blobs that a replica holds of one shard.
type ShardDigest = object.ShardDigest

// filterFalsePositiveRate is the fraction of a replica's missing blobs that a comparison with its
// ShardFilter overlooks.
const filterFalsePositiveRate = 0.01

// ShardDigests returns a digest for each of the given number of shards, in order, including the
// shards of which this volume holds nothing. The digests of the erasure-coding slots of which it
// holds pieces follow, sorted by number. A piece is counted under the ID of its stripe's first
// piece, so all slots of a group have equal sums.
//
// It reads the whole index. It returns errs.Invalid for an invalid number of shards, and
// errs.Unavailable if the index cannot be read or the volume is closed.
func (st *Store) ShardDigests(shards int) ([]ShardDigest, error) {
	const op = "store.ShardDigests"
	if err := checkShard(0, shards); err != nil {
		return nil, errs.Wrap(op, err)
	}
	all := make([]ShardDigest, shards)
	for i := range all {
		all[i].Shard = uint32(i)
	}
	slots := map[uint32]*ShardDigest{}
	err := st.scanLive(object.BlobID{}, func(e *index.Entry) bool {
		shard := st.shardOf(e.ID, shards)
		if int(shard) < shards {
			all[shard].Add(e.ID, int64(e.Length()))
			return true
		}
		if slots[shard] == nil {
			slots[shard] = &ShardDigest{Shard: shard}
		}
		slots[shard].Add(e.ID.Sibling(0), int64(e.Length()))
		return true
	})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	for _, shard := range slices.Sorted(maps.Keys(slots)) {
		all = append(all, *slots[shard])
	}
	return all, nil
}

// ShardFilter returns a Bloom filter of the IDs that this volume holds of a shard. The filter
// marshals to at most index.FilterLenMax bytes, and each call uses a new seed. ShardFilter reads
// the whole index, and returns the same errors as ShardDigests.
func (st *Store) ShardFilter(shard, shards int) (*index.Filter, error) {
	const op = "store.ShardFilter"
	if err := checkShard(shard, shards); err != nil {
		return nil, errs.Wrap(op, err)
	}
	var ids []object.BlobID
	err := st.scanShard(shard, shards, object.BlobID{}, func(e *index.Entry) bool {
		ids = append(ids, e.ID)
		return true
	})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	f := index.NewFilter(int64(len(ids)), filterFalsePositiveRate, st.o.Rand())
	for _, id := range ids {
		f.Add(id)
	}
	return f, nil
}

// Lacking is like ListShard, but returns only the blobs that another volume definitely lacks,
// according to the filter from that volume's ShardFilter. It overlooks about 1 % of the missing
// blobs.
func (st *Store) Lacking(shard, shards int, filter *index.Filter, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	return st.listShard("store.Lacking", shard, shards, after, limit, func(e *index.Entry) bool { return filter.Lacks(e.ID) })
}

// ListShard is like List, but returns only the blobs of one shard. It returns the same errors as
// ShardDigests.
func (st *Store) ListShard(shard, shards int, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	return st.listShard("store.ListShard", shard, shards, after, limit, func(*index.Entry) bool { return true })
}

func (st *Store) listShard(op string, shard, shards int, after object.BlobID, limit int, want func(*index.Entry) bool) ([]object.BlobInfo, error) {
	err := checkShard(shard, shards)
	if err == nil && limit < 1 {
		err = errs.E("", errs.Invalid, "a page of %d blobs", limit)
	}
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return st.list(op, st.index.Scan, after, limit, func(e *index.Entry) bool { return st.shardOf(e.ID, shards) == uint32(shard) && want(e) })
}

func checkShard(shard, shards int) error {
	validCount := shards >= 1 && shards <= object.ShardsMax
	// The slots of erasure-coded pools have numbers above those of the replicated shards.
	validShard := shard >= 0 && (shard < shards || layout.ValidSlot(uint32(min(shard, math.MaxInt32))))
	if !validCount || !validShard {
		return errs.E("", errs.Invalid, "shard %d of %d; there are 1 to %d", shard, shards, object.ShardsMax)
	}
	return nil
}

// scanShard is like scanLive, but visits only the blobs of one shard.
func (st *Store) scanShard(shard, shards int, after object.BlobID, visit func(*index.Entry) bool) error {
	return st.scanLive(after, func(e *index.Entry) bool {
		return st.shardOf(e.ID, shards) != uint32(shard) || visit(e)
	})
}

// scanLive calls visit for the live blobs that follow the ID after, in the order of their ID
// hashes, until visit returns false. It returns errs.Unavailable if the index cannot be read or the
// volume is closed.
func (st *Store) scanLive(after object.BlobID, visit func(*index.Entry) bool) error {
	return st.scanLiveWith(st.index.Scan, after, visit)
}

// indexScan is the method Scan of the index, or scanPrepared.
type indexScan func(after object.BlobID, visit func(*index.Entry) bool) error

func (st *Store) scanPrepared(after object.BlobID, visit func(*index.Entry) bool) error {
	return st.index.ScanPrepared(after, &st.closing, visit)
}

// scanLiveWith is like scanLive, but considers only the entries that scan visits.
func (st *Store) scanLiveWith(scan indexScan, after object.BlobID, visit func(*index.Entry) bool) error {
	closed := false
	err := scan(after, func(e *index.Entry) bool {
		if closed = st.closing.Load(); closed {
			return false
		}
		return e.State() >= index.Dropped || visit(e)
	})
	if err != nil {
		st.indexError(err)
		return asUnavailable(err)
	}
	if closed || st.closing.Load() {
		return errClosed
	}
	return nil
}
