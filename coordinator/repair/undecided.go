package repair

import (
	"context"

	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Failed writes leave prepared blobs on some replicas and not on others, until the horizon passes
// them, by default 48 epochs later. Replicas may legitimately differ by such blobs, and by the
// blobs of runs that are being deleted.

// undecidedMax is the most prepared blobs that a round takes into account, at about 100 bytes each.
// If there are more, shards may wrongly count as differing.
const undecidedMax = 1 << 18

// excludeNotAlive removes the prepared blobs that are not alive from the digests of the given
// shards, so that the rest must be equal on all members. It lists each volume's prepared blobs,
// which may take as long as computing its digests, and looks up their runs in the metadata.
func (c *Comparer) excludeNotAlive(ctx context.Context, t *topology, digests map[uint32][]object.ShardDigest, shards []uint32) error {
	of := map[uint32]bool{}
	for _, s := range shards {
		of[s] = true
	}
	left := undecidedMax
	for _, row := range t.Volumes {
		all := digests[row.Number]
		if all == nil {
			continue
		}
		var err error
		if left, err = c.excludeNotAliveOn(ctx, t, row, all, of, left); err != nil || left == 0 {
			return err
		}
	}
	return nil
}

// excludeNotAliveOn does the work of excludeNotAlive for one volume. The parameter most is the
// number of blobs that it may examine, and it returns how much of that budget is left.
func (c *Comparer) excludeNotAliveOn(ctx context.Context, t *topology, at *metapb.VolumeRow, digests []object.ShardDigest, of map[uint32]bool, most int) (int, error) {
	var after object.BlobID
	for {
		page, err := c.preparedPage(ctx, at, after)
		if err != nil {
			return most, nil // The volume's shards keep counting as differing.
		}
		var ids []object.BlobID
		var lengths []int64
		for i := range page {
			if of[layout.GroupOf(page[i].ID.Shard(t.Pools[0].Shards))] {
				ids, lengths = append(ids, page[i].ID), append(lengths, page[i].Length)
			}
		}
		if ids = ids[:min(len(ids), most)]; len(ids) > 0 {
			known, err := readLiveness(ctx, c.Metadata, ids)
			if err != nil {
				return most, err
			}
			for i, id := range ids {
				if !known[i].alive {
					digestOf(digests, len(t.Shards), id.Shard(t.Pools[0].Shards)).Remove(id.Sibling(0), lengths[i])
				}
			}
		}
		if most -= len(ids); most == 0 || len(page) < listPage {
			return most, ctx.Err()
		}
		after = page[len(page)-1].ID
	}
}

func (c *Comparer) preparedPage(ctx context.Context, at *metapb.VolumeRow, after object.BlobID) ([]object.BlobInfo, error) {
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return c.Volumes.ListPrepared(call, at, after, listPage)
}
