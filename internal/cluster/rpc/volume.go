package rpc

import (
	"context"
	"encoding/binary"
	"strconv"

	"google.golang.org/grpc/metadata"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/volumepb"
)

// Volume stores blobs. volume.Server implements it.
type Volume interface {
	// Prepare stores a blob. It must not retain data after it returns.
	Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (durable bool, err error)
	// ReadAt reads verified data from the blob into dst. It returns fewer than len(dst) bytes only at
	// the end of the blob.
	ReadAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, error)
	Commit(ctx context.Context, ids ...object.BlobID) error
	Abort(ctx context.Context, ids ...object.BlobID) error
	Delete(ctx context.Context, ids ...object.BlobID) error
	Stat(id object.BlobID) (object.BlobInfo, error)
	// List returns up to limit live blobs that follow the blob after. A shorter result marks the end
	// of the listing. Entries that cannot be read cause an error, and are never skipped.
	List(after object.BlobID, limit int) ([]object.BlobInfo, error)
	// ListPrepared is like List, but returns only uncommitted blobs whose cluster epoch is less than
	// below.
	ListPrepared(after object.BlobID, limit int, below uint64) ([]object.BlobInfo, error)
	// ListShard is like List, but returns only the blobs of one shard. shards is the number of shards.
	ListShard(shard, shards int, after object.BlobID, limit int) ([]object.BlobInfo, error)
	// Fence makes the volume refuse prepares for the shard that have an older shard epoch, and waits
	// for the running ones to finish.
	Fence(ctx context.Context, shard, shards uint32, epoch uint64) error
}

// Limits of requests that refer to many blobs.
const (
	idsMax  = 16384 // blob ids in one message (256 KiB)
	listMax = 16384 // blobs in one page of a listing (640 KiB)
)

// These gRPC headers name the volume that a call is for. Without them, another volume at the same
// address could wrongly report that a blob does not exist.
const (
	headerVolume      = "mkv-volume"
	headerIncarnation = "mkv-incarnation"
)

// VolumeRef identifies a volume by its number in the layout and by its incarnation, which has 32
// hexadecimal digits. A field with the zero value matches any volume.
type VolumeRef struct {
	Number      uint32
	Incarnation string
}

func (r VolumeRef) outgoing(ctx context.Context) context.Context {
	if r == (VolumeRef{}) {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, headerVolume, strconv.FormatUint(uint64(r.Number), 10), headerIncarnation, r.Incarnation)
}

func incomingRef(ctx context.Context) (VolumeRef, error) {
	var r VolumeRef
	if v := metadata.ValueFromIncomingContext(ctx, headerVolume); len(v) > 0 {
		n, err := strconv.ParseUint(v[0], 10, 32)
		if err != nil {
			return r, errs.E("rpc.Volume", errs.Invalid, "the volume number %q", v[0])
		}
		r.Number = uint32(n)
	}
	if v := metadata.ValueFromIncomingContext(ctx, headerIncarnation); len(v) > 0 {
		r.Incarnation = v[0]
	}
	return r, nil
}

func packIDs(ids []object.BlobID) []byte {
	b := make([]byte, 0, len(ids)*object.BlobIDLen)
	for i := range ids {
		b = append(b, ids[i][:]...)
	}
	return b
}

func unpackIDs(b []byte) ([]object.BlobID, error) {
	if len(b)%object.BlobIDLen != 0 || len(b) > idsMax*object.BlobIDLen {
		return nil, errs.E("rpc.Volume", errs.Invalid, "%d bytes of blob ids", len(b))
	}
	ids := make([]object.BlobID, len(b)/object.BlobIDLen)
	for i := range ids {
		copy(ids[i][:], b[i*object.BlobIDLen:])
	}
	return ids, nil
}

// infoLen is the length of one record in a ListPage. proto/volume.proto shows the layout.
const infoLen = 40

func packInfos(infos []object.BlobInfo) []byte {
	le := binary.LittleEndian
	b := make([]byte, 0, len(infos)*infoLen)
	for i := range infos {
		in := &infos[i]
		b = append(b, in.ID[:]...)
		b = le.AppendUint32(b, uint32(in.Length))
		b = append(b, byte(in.State), 0, 0, 0)
		b = le.AppendUint64(b, in.Epochs.Cluster)
		b = le.AppendUint64(b, in.Epochs.Shard)
	}
	return b
}

func unpackInfos(b []byte) ([]object.BlobInfo, error) {
	le := binary.LittleEndian
	if len(b)%infoLen != 0 || len(b) > listMax*infoLen {
		return nil, errs.E("rpc.Volume", errs.Invalid, "%d bytes of blob infos", len(b))
	}
	infos := make([]object.BlobInfo, len(b)/infoLen)
	for i := range infos {
		r := b[i*infoLen : (i+1)*infoLen]
		if r[21]|r[22]|r[23] != 0 {
			return nil, errs.E("rpc.Volume", errs.Unsupported, "a newer form of blob infos")
		}
		infos[i] = object.BlobInfo{
			ID: object.BlobID(r[:16]), Length: int64(le.Uint32(r[16:])), State: object.BlobState(r[20]),
			Epochs: object.Epochs{Cluster: le.Uint64(r[24:]), Shard: le.Uint64(r[32:])},
		}
	}
	return infos, nil
}

func statReply(in object.BlobInfo) *volumepb.StatReply {
	return &volumepb.StatReply{
		Id: in.ID[:], Length: uint64(in.Length), State: uint32(in.State), ClusterEpoch: in.Epochs.Cluster, ShardEpoch: in.Epochs.Shard,
	}
}

func infoOf(r *volumepb.StatReply) (object.BlobInfo, error) {
	id, err := object.BlobIDFrom(r.Id)
	return object.BlobInfo{
		ID: id, Length: int64(r.Length), State: object.BlobState(r.State),
		Epochs: object.Epochs{Cluster: r.ClusterEpoch, Shard: r.ShardEpoch},
	}, err
}
