package node

import (
	"bytes"
	"context"
	"encoding/hex"
	"math"

	"minikv/coordinator/repair"
	"minikv/internal/cluster/rpc"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
	"minikv/volume"
)

var (
	_ rpc.Care       = (*localRepairVolume)(nil)
	_ repair.Volumes = repairVolumes{}
	_ volume.Source  = (*rpc.VolumeClient)(nil)
)

// localRepairVolume implements rpc.Care, the repair and maintenance calls, for a volume of this
// process.
type localRepairVolume struct {
	*localVolume
	others repairVolumes
}

// Fetch copies the wanted blobs from the source volumes to this volume.
func (v *localRepairVolume) Fetch(ctx context.Context, wants []object.Want, sources []rpc.VolumeAt) ([]object.Fetched, error) {
	return v.Server.Fetch(ctx, wants, func(number uint32) (volume.Source, error) {
		for i := range sources {
			if sources[i].Number == number {
				return v.source(&sources[i])
			}
		}
		return nil, errs.E("node.Fetch", errs.Invalid, "volume %d is not among the sources", number)
	}), nil
}

func (v *localRepairVolume) source(at *rpc.VolumeAt) (volume.Source, error) {
	if own := volumeWithID(v.others.own(), at.Incarnation[:]); own != nil {
		return own.Server, nil
	}
	if v.others.pool == nil {
		return nil, errs.E("node.Fetch", errs.Unavailable, "the disk of volume %d is not in use", at.Number)
	}
	ref := rpc.VolumeRef{Number: at.Number, Incarnation: hex.EncodeToString(at.Incarnation[:])}
	other, err := rpc.NewVolumeClient(v.others.pool, at.Address, at.Node, ref)
	if err != nil {
		return nil, err
	}
	return other, nil
}

// repairVolumes sends the leader's repair and maintenance calls to any volume. It calls the volumes
// of this process directly, and all others over RPC.
type repairVolumes struct {
	own  func() []*localVolume
	pool *rpc.Pool // nil for a single process
}

func (v *volumes) repairVolumes() repairVolumes { return repairVolumes{v.own, v.pool} }

// volumeWithID returns the volume with the given ID, or nil if there is none or its disk has
// failed.
func volumeWithID(all []*localVolume, id []byte) *localVolume {
	for _, v := range all {
		if own := v.ID(); bytes.Equal(own[:], id) && !v.failed() {
			return v
		}
	}
	return nil
}

// forRow returns the local volume or the RPC client for a volume's row in the layout.
func (c repairVolumes) forRow(row *metapb.VolumeRow) (rpc.Care, error) {
	id, err := object.BlobIDFrom(row.Id)
	if err != nil {
		return nil, errs.Wrap("node.care", err)
	}
	if v := volumeWithID(c.own(), id[:]); v != nil {
		return &localRepairVolume{v, c}, nil
	}
	if c.pool == nil {
		return nil, errs.E("node.care", errs.Unavailable, "volume %d is not on this node", row.Number)
	}
	ref := rpc.VolumeRef{Number: row.Number, Incarnation: hex.EncodeToString(row.Id)}
	other, err := rpc.NewVolumeClient(c.pool, row.Address, row.Node, ref)
	if err != nil {
		return nil, err
	}
	return other, nil
}

// Fetch makes a volume copy the wanted blobs from the source volumes.
func (c repairVolumes) Fetch(ctx context.Context, to *metapb.VolumeRow, wants []object.Want, sources []*metapb.VolumeRow) ([]object.Fetched, error) {
	v, err := c.forRow(to)
	if err != nil {
		return nil, err
	}
	from := make([]rpc.VolumeAt, len(sources))
	for i, s := range sources {
		id, err := object.BlobIDFrom(s.Id)
		if err != nil {
			return nil, err
		}
		from[i] = rpc.VolumeAt{Number: s.Number, Incarnation: id, Node: s.Node, Address: s.Address}
	}
	return v.Fetch(ctx, wants, from)
}

// Check asks a volume for the state of its copies of the given blobs.
func (c repairVolumes) Check(ctx context.Context, at *metapb.VolumeRow, q object.Check) (object.Checked, error) {
	v, err := c.forRow(at)
	if err != nil {
		return object.Checked{}, err
	}
	return v.Check(ctx, q)
}

// Digests returns a digest of the volume's blobs for each shard.
func (v *localRepairVolume) Digests(_ context.Context, shards uint32) ([]object.ShardDigest, error) {
	return v.ShardDigests(int(shards))
}

// Compact rewrites the segments in which at least the fraction dead of the bytes is garbage.
func (v *localRepairVolume) Compact(ctx context.Context, dead float64) (object.Compacted, error) {
	before := v.Space()
	r, err := v.CompactNow(ctx, dead, nil)
	after := v.Space()
	// The segments for the copies preallocate space, which the file system has not gained.
	net := before.Reclaimable + before.Preallocated - after.Reclaimable - after.Preallocated
	freed := max(0, min(r.Freed, net))
	return object.Compacted{Segments: int64(r.Segments), CopiedBytes: r.Copied, FreedBytes: freed}, err
}

// List returns a page of a volume's blobs.
func (c repairVolumes) List(ctx context.Context, at *metapb.VolumeRow, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	switch v, err := c.forRow(at); v := v.(type) {
	case *localRepairVolume:
		return v.Server.List(after, limit)
	case *rpc.VolumeClient:
		return v.List(ctx, after, limit)
	default:
		return nil, err
	}
}

// ListPrepared returns a page of the blobs that are in doubt on a volume: they are prepared, and
// not known to be committed.
func (c repairVolumes) ListPrepared(ctx context.Context, at *metapb.VolumeRow, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	switch v, err := c.forRow(at); v := v.(type) {
	case *localRepairVolume:
		return v.Server.ListPrepared(after, limit, math.MaxUint64)
	case *rpc.VolumeClient:
		return v.ListPrepared(ctx, after, limit, math.MaxUint64)
	default:
		return nil, err
	}
}

// ListShard returns a page of a volume's blobs in one shard.
func (c repairVolumes) ListShard(ctx context.Context, at *metapb.VolumeRow, shard, shards uint32, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	switch v, err := c.forRow(at); v := v.(type) {
	case *localRepairVolume:
		return v.Server.ListShard(int(shard), int(shards), after, limit)
	case *rpc.VolumeClient:
		return v.ListShard(ctx, shard, shards, after, limit)
	default:
		return nil, err
	}
}

// Digests returns a digest of a volume's blobs for each shard.
func (c repairVolumes) Digests(ctx context.Context, at *metapb.VolumeRow, shards uint32) ([]object.ShardDigest, error) {
	v, err := c.forRow(at)
	if err != nil {
		return nil, err
	}
	return v.Digests(ctx, shards)
}

// Compact makes a volume rewrite the segments in which at least the fraction dead of the bytes is
// garbage.
func (c repairVolumes) Compact(ctx context.Context, at *metapb.VolumeRow, dead float64) (object.Compacted, error) {
	v, err := c.forRow(at)
	if err != nil {
		return object.Compacted{}, err
	}
	return v.Compact(ctx, dead)
}
