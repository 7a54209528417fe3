package rpc

import (
	"context"
	"io"

	"google.golang.org/grpc"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/coalesce"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/volumepb"
)

// VolumeClient calls a volume on another node. It is safe for concurrent use.
//
// Its errors have the same kinds as those of volume.Server. In addition, it returns
// errs.Unavailable, errs.Timeout or errs.AccessDenied if the transport fails, and a change may then
// have been made or not.
type VolumeClient struct {
	peer  *Peer
	ref   VolumeRef
	small coalesce.Turns[*smallBlob]

	probePeer *Peer // connects only when Progress is called
	progress  progress
}

// NewVolumeClient returns a client for the volume ref at addr (host:port). If node is not empty and
// TLS is in use, the server's certificate must have that node name.
func NewVolumeClient(p *Pool, addr, node string, ref VolumeRef) (*VolumeClient, error) {
	const op = "rpc.NewVolumeClient"
	expect := secure.Expect{Roles: certs.Roles(certs.Volume), Node: node}
	peer, err := p.Peer(addr, expect)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	probePeer, err := p.peer(peerKey{addr: addr, expect: expect, probes: true})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return &VolumeClient{peer: peer, probePeer: probePeer, ref: ref}, nil
}

// Peer returns the Peer for the volume's node.
func (c *VolumeClient) Peer() *Peer { return c.peer }

// Remote tells the gateway that Prepare never hangs: it returns, and no longer uses its buffers,
// soon after its context is done (R6).
func (c *VolumeClient) Remote() {}

var (
	prepareDesc = &grpc.StreamDesc{ClientStreams: true}
	readDesc    = &grpc.StreamDesc{ServerStreams: true}
)

// sharedMax is the largest blob that Prepare sends in a shared call. For larger blobs, gRPC's
// copies cost more than sharing saves, so they use a data connection.
const sharedMax = 32 << 10

// Prepare stores a blob of at most BlobMax bytes, the concatenation of data, which may be reused
// once Prepare has returned.
func (c *VolumeClient) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (bool, error) {
	total := 0
	for _, b := range data {
		total += len(b)
	}
	if total > BlobMax {
		return false, errs.E(opOf(methodPrepare), errs.EntityTooLarge, "a blob of %d bytes", total)
	}
	h := frameHeader{id: id, epochs: ep, total: uint32(total)}
	if total <= sharedMax {
		return c.prepareShared(ctx, h, data)
	}
	return c.prepareAlone(ctx, h, data)
}

func (c *VolumeClient) prepareAlone(ctx context.Context, h frameHeader, data [][]byte) (durable bool, err error) {
	var r callStatus
	usedDataConn := false
	if h.total > sharedMax {
		durable, r, err, usedDataConn = c.prepareData(ctx, h, data)
	}
	if !usedDataConn {
		durable, r, err = c.prepare(ctx, h, data)
	}
	if shouldRetry(ctx, methodPrepare, err, r) {
		durable, _, err = c.prepare(ctx, h, data)
	}
	return durable, err
}

func (c *VolumeClient) prepare(ctx context.Context, h frameHeader, data [][]byte) (bool, callStatus, error) {
	in := sliceReader{data: data}
	if n := int(h.total); n <= smallMax {
		f := newOutFrame(n)
		f.setHeader(h, n, in.copyTo(f.data()))
		return c.prepareOnce(ctx, methodPrepare, f)
	}
	k, err := c.peer.start(c.ref.outgoing(ctx), methodPrepare, prepareDesc)
	if err != nil {
		return false, callStatus{kind: errs.KindOf(err)}, err
	}
	for left := int(h.total); err == nil; {
		n := min(left, FrameMax)
		f := newOutFrame(n)
		f.setHeader(h, n, in.copyTo(f.data()))
		err = k.send(f)
		left, h.offset = left-n, h.offset+uint64(n)
		if left == 0 {
			break
		}
	}
	return k.finishPrepare(err)
}

// finishPrepare closes the sending side of a Prepare stream and receives the reply. err is the
// error of the last send, if any.
func (k *call) finishPrepare(err error) (bool, callStatus, error) {
	var reply volumepb.PrepareReply
	if err == nil {
		err = k.stream.CloseSend()
	}
	if err == nil || err == io.EOF { // after io.EOF, RecvMsg returns why the stream ended
		err = k.stream.RecvMsg(&reply)
	}
	r, err := k.finish(err)
	return reply.Durable && err == nil, r, err
}

// sliceReader reads the concatenation of several byte slices.
//
// For gRPC, copyTo copies the data, and computes the checksum in the same pass. The caller's slices
// cannot be passed to gRPC directly, because it keeps references to data in flight and does not
// release them when a connection dies. There would be no way to know when the caller may reuse its
// memory (R6).
type sliceReader struct {
	data [][]byte
	off  int // bytes of data[0] that were already read
}

const copyStep = 32 << 10 // fits the first-level cache

// copyTo fills dst with the next bytes and returns their CRC32C.
func (p *sliceReader) copyTo(dst []byte) uint32 {
	crc := uint32(0)
	for len(dst) > 0 {
		from := p.data[0][p.off:]
		n := copy(dst[:min(len(dst), copyStep)], from)
		crc = crc32c.Update(crc, dst[:n])
		dst = dst[n:]
		p.off += n
		if n == len(from) {
			p.data, p.off = p.data[1:], 0
		}
	}
	return crc
}

// ReadAt reads from the blob into dst. It returns fewer than len(dst) bytes only at the end of the
// blob. After an error, the content of dst is undefined.
func (c *VolumeClient) ReadAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, error) {
	if off < 0 || off > BlobMax {
		return 0, errs.E(opOf(methodReadAt), errs.Invalid, "offset %d", off)
	}
	if len(dst) > BlobMax {
		dst = dst[:BlobMax]
	}
	var (
		n            int
		r            callStatus
		err          error
		usedDataConn bool
	)
	if len(dst) > smallMax {
		n, r, err, usedDataConn = c.readData(ctx, id, dst, off)
	}
	if !usedDataConn {
		n, r, err = c.readAt(ctx, id, dst, off)
	}
	if shouldRetry(ctx, methodReadAt, err, r) {
		n, _, err = c.readAt(ctx, id, dst, off)
	}
	return n, err
}

func (c *VolumeClient) readAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, callStatus, error) {
	k, err := c.peer.start(c.ref.outgoing(ctx), methodReadAt, readDesc)
	if err != nil {
		return 0, callStatus{kind: errs.KindOf(err)}, err
	}
	progress := connected(ctx)
	request := &volumepb.ReadRequest{Id: id[:], Offset: uint64(off), Length: uint32(len(dst)), End: uint32(object.ReadEnd(ctx))}
	if err = k.send(request); err == nil {
		err = k.stream.CloseSend()
	}
	got := 0
	var bad error
	for err == nil || err == io.EOF {
		var f inFrame
		if err = k.stream.RecvMsg(&f); err != nil {
			break
		}
		if f.id != id || f.offset != uint64(off)+uint64(got) || int(f.length) > len(dst)-got || f.length == 0 {
			bad = errs.E(opOf(methodReadAt), errs.Other, "the response does not match the request")
		} else {
			bad = f.copyTo(dst[got:])
		}
		got += int(f.length)
		progress.Add(int(f.length))
		f.free()
		if bad != nil {
			break
		}
	}
	if bad != nil {
		k.finish(nil)
		return 0, callStatus{kind: errs.KindOf(bad), ran: true}, errs.Wrap(opOf(methodReadAt)+" "+c.peer.addr, bad)
	}
	r, err := k.finish(err)
	if err != nil {
		return 0, r, err
	}
	return got, r, nil
}

// Commit sends the volume a hint that the blobs were published.
func (c *VolumeClient) Commit(ctx context.Context, ids ...object.BlobID) error {
	return c.sendIDs(ctx, methodCommit, ids)
}

// Abort drops prepared blobs whose write was never proposed, or was certainly refused.
func (c *VolumeClient) Abort(ctx context.Context, ids ...object.BlobID) error {
	return c.sendIDs(ctx, methodAbort, ids)
}

// Delete deletes the blobs. It returns nil once their absence from the volume is durable.
func (c *VolumeClient) Delete(ctx context.Context, ids ...object.BlobID) error {
	return c.sendIDs(ctx, methodDelete, ids)
}

// sendIDs calls method with the ids, in batches of up to idsMax, and returns the first error. It
// continues after an error from the volume, but stops if the transport fails.
func (c *VolumeClient) sendIDs(ctx context.Context, method string, ids []object.BlobID) error {
	var first error
	ctx = c.ref.outgoing(ctx)
	for len(ids) > 0 {
		n := min(len(ids), idsMax)
		r, err := c.peer.unary(ctx, method, &volumepb.BlobIDs{Packed: packIDs(ids[:n])}, &volumepb.Done{})
		if err != nil && first == nil {
			first = err
		}
		if err != nil && !r.ran {
			break
		}
		ids = ids[n:]
	}
	return first
}

// List returns up to limit live blobs that follow the blob after, ordered by the hashes of their
// ids. The zero id starts at the beginning, and a result shorter than limit marks the end. A limit
// above 16,384 fails with errs.Invalid, because a truncated page would look like the end.
func (c *VolumeClient) List(ctx context.Context, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	return c.list(ctx, &volumepb.ListRequest{After: after[:], Limit: uint32(limit)})
}

// ListPrepared is like List, but returns only uncommitted blobs whose cluster epoch is less than
// below.
func (c *VolumeClient) ListPrepared(ctx context.Context, after object.BlobID, limit int, below uint64) ([]object.BlobInfo, error) {
	return c.list(ctx, &volumepb.ListRequest{After: after[:], Limit: uint32(limit), Prepared: true, Below: below})
}

// ListShard is like List, but returns only the blobs of one shard. shards is the number of shards.
func (c *VolumeClient) ListShard(ctx context.Context, shard, shards uint32, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	return c.list(ctx, &volumepb.ListRequest{After: after[:], Limit: uint32(limit), Shards: shards, Shard: shard})
}

// Fence makes the volume refuse prepares for the shard that have an older shard epoch, and returns
// when the running ones have finished.
func (c *VolumeClient) Fence(ctx context.Context, shard, shards uint32, epoch uint64) error {
	req := &volumepb.FenceRequest{Shard: shard, Shards: shards, Epoch: epoch}
	_, err := c.peer.unary(c.ref.outgoing(ctx), methodFence, req, &volumepb.Done{})
	return err
}

func (c *VolumeClient) list(ctx context.Context, req *volumepb.ListRequest) ([]object.BlobInfo, error) {
	var page volumepb.ListPage
	if _, err := c.peer.unary(c.ref.outgoing(ctx), methodList, req, &page); err != nil {
		return nil, err
	}
	infos, err := unpackInfos(page.Packed)
	return infos, errs.Wrap(opOf(methodList), err)
}

// Stat returns the length, state and epochs of a blob.
func (c *VolumeClient) Stat(ctx context.Context, id object.BlobID) (object.BlobInfo, error) {
	var reply volumepb.StatReply
	if _, err := c.peer.unary(c.ref.outgoing(ctx), methodStat, &volumepb.StatRequest{Id: id[:]}, &reply); err != nil {
		return object.BlobInfo{}, err
	}
	in, err := infoOf(&reply)
	return in, errs.Wrap(opOf(methodStat), err)
}

// Stats returns the volume's statistics.
func (c *VolumeClient) Stats(ctx context.Context) (*volumepb.StatsReply, error) {
	reply := &volumepb.StatsReply{}
	_, err := c.peer.unary(c.ref.outgoing(ctx), methodStats, &volumepb.StatsRequest{}, reply)
	if err != nil {
		return nil, err
	}
	return reply, nil
}
