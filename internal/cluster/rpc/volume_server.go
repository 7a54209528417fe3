package rpc

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/object"
	"minikv/proto/volumepb"
)

// LocalVolume is a volume of this process, as served by RegisterVolumes.
type LocalVolume struct {
	Volume      Volume
	Number      func() uint32 // returns the number in the layout, or 0 before the volume has joined
	Incarnation string
	Stats       func() *volumepb.StatsReply // the server fills in the number and the incarnation
	Care        Care                        // if nil, repair calls fail with errs.Unsupported
}

// receiveBudget returns the limit on the total size in bytes of the blobs that this process is
// receiving at any time. Under any memory limit, two of the largest blobs fit.
func receiveBudget() int64 { return max(memlimit.Cap(256<<20, 8), 2*BlobMax) }

// RegisterVolumes adds the volume service to s, for a fixed set of volumes.
func RegisterVolumes(s *Server, volumes ...LocalVolume) {
	RegisterChangingVolumes(s, fixedVolumes(volumes...))
}

func fixedVolumes(volumes ...LocalVolume) func() []LocalVolume {
	return func() []LocalVolume { return volumes }
}

// RegisterChangingVolumes is like RegisterVolumes, but calls volumes for the current set on each
// RPC.
func RegisterChangingVolumes(s *Server, volumes func() []LocalVolume) {
	v := &volumeServer{volumes: volumes, budget: semaphore.NewWeighted(receiveBudget())}
	s.register(&volumeDesc, v)
	s.data.setVolumes(v)
}

type volumeServer struct {
	volumes func() []LocalVolume
	budget  *semaphore.Weighted
	storing sync.Map // see storingCalls
}

var volumeDesc = grpc.ServiceDesc{
	ServiceName: volumeService,
	HandlerType: (*any)(nil),
	Metadata:    "volume.proto",
	Methods: []grpc.MethodDesc{
		{MethodName: "Commit", Handler: unaryOf(methodCommit, (*volumeServer).commit)},
		{MethodName: "Abort", Handler: unaryOf(methodAbort, (*volumeServer).abort)},
		{MethodName: "Delete", Handler: unaryOf(methodDelete, (*volumeServer).delete)},
		{MethodName: "List", Handler: unaryOf(methodList, (*volumeServer).list)},
		{MethodName: "Stat", Handler: unaryOf(methodStat, (*volumeServer).stat)},
		{MethodName: "Stats", Handler: unaryOf(methodStats, (*volumeServer).stats)},
		{MethodName: "Fetch", Handler: unaryOf(methodFetch, (*volumeServer).fetch)},
		{MethodName: "Check", Handler: unaryOf(methodCheck, (*volumeServer).check)},
		{MethodName: "Digests", Handler: unaryOf(methodDigests, (*volumeServer).digests)},
		{MethodName: "Compact", Handler: unaryOf(methodCompact, (*volumeServer).compact)},
		{MethodName: "Fence", Handler: unaryOf(methodFence, (*volumeServer).fence)},
	},
	Streams: []grpc.StreamDesc{
		{StreamName: "Prepare", ClientStreams: true, Handler: streamOf((*volumeServer).prepareStream)},
		{StreamName: "PrepareSmall", ClientStreams: true, Handler: streamOf((*volumeServer).prepareSmallStream)},
		{StreamName: "ReadAt", ServerStreams: true, Handler: streamOf((*volumeServer).readAt)},
	},
}

// targetVolume returns the volume that the headers of a gRPC call name.
func (s *volumeServer) targetVolume(ctx context.Context) (*LocalVolume, error) {
	ref, err := incomingRef(ctx)
	if err != nil {
		return nil, err
	}
	return s.find(ref)
}

// find returns the volume that matches ref. If this node has no such volume, it returns
// errs.Unavailable, which callers cannot mistake for a missing blob.
func (s *volumeServer) find(ref VolumeRef) (*LocalVolume, error) {
	const op = "rpc.Volume"
	volumes := s.volumes()
	for i := range volumes {
		v := &volumes[i]
		if v.matches(ref) {
			if ref == (VolumeRef{}) && len(volumes) > 1 {
				return nil, errs.E(op, errs.Invalid, "this node has several volumes: specify one")
			}
			return v, nil
		}
	}
	return nil, errs.E(op, errs.Unavailable, "volume %d %s is not on this node", ref.Number, ref.Incarnation)
}

// matches reports whether ref refers to v. A volume that has just joined and does not know its
// number yet is matched by its incarnation alone.
func (v *LocalVolume) matches(ref VolumeRef) bool {
	if ref.Incarnation != "" {
		return ref.Incarnation == v.Incarnation && (ref.Number == 0 || v.number() == 0 || v.number() == ref.Number)
	}
	return ref.Number == 0 || v.number() == ref.Number
}

func (v *LocalVolume) number() uint32 {
	if v.Number == nil {
		return 0
	}
	return v.Number()
}

// prepareBuffers holds the received frames of one Prepare call.
type prepareBuffers struct {
	frames []*inFrame
	data   [][]byte
}

var prepareBuffersPool = sync.Pool{New: func() any { return new(prepareBuffers) }}

func (r *prepareBuffers) free() {
	for _, f := range r.frames {
		f.free()
	}
	clear(r.frames)
	clear(r.data)
	r.frames, r.data = r.frames[:0], r.data[:0]
	prepareBuffersPool.Put(r)
}

func (s *volumeServer) prepareStream(ctx context.Context, ss grpc.ServerStream) error {
	reply, err := s.prepare(ctx, ss)
	if err != nil {
		return err
	}
	return errs.WrapKind("rpc.Prepare", errs.Canceled, ss.SendMsg(reply))
}

func (s *volumeServer) prepare(ctx context.Context, ss grpc.ServerStream) (*volumepb.PrepareReply, error) {
	const op = "rpc.Prepare"
	v, err := s.targetVolume(ctx)
	if err != nil {
		return nil, err
	}
	r := prepareBuffersPool.Get().(*prepareBuffers)
	defer r.free()
	var total, got uint32
	for {
		f := &inFrame{}
		if err := ss.RecvMsg(f); err != nil {
			return nil, recvError(op, err)
		}
		r.frames = append(r.frames, f)
		first := r.frames[0]
		if len(r.frames) == 1 {
			total = f.total
			if err := s.budget.Acquire(ctx, int64(total)); err != nil {
				return nil, errs.WrapKind(op, errs.SlowDown, err)
			}
			defer s.budget.Release(int64(total))
		}
		sameBlob := f.id == first.id && f.epochs == first.epochs && f.total == total
		isNextPiece := f.offset == uint64(got) && f.length <= total-got
		noProgress := f.length == 0 && total > 0
		if !sameBlob || !isNextPiece || noProgress {
			return nil, errs.E(op, errs.Invalid, "frame %d of blob %s does not fit", len(r.frames), first.id)
		}
		if r.data, err = f.appendTo(r.data); err != nil {
			return nil, err
		}
		if got += f.length; got == total {
			ctx, end := s.beginStoring(ctx, v)
			defer end()
			durable, err := v.Volume.Prepare(ctx, first.id, first.epochs, r.data)
			return &volumepb.PrepareReply{Durable: durable}, err
		}
	}
}

func (s *volumeServer) readAt(ctx context.Context, ss grpc.ServerStream) error {
	const op = "rpc.ReadAt"
	var req volumepb.ReadRequest
	if err := ss.RecvMsg(&req); err != nil {
		return recvError(op, err)
	}
	v, err := s.targetVolume(ctx)
	if err != nil {
		return err
	}
	id, err := object.BlobIDFrom(req.Id)
	if err != nil {
		return err
	}
	if req.Length > BlobMax || req.Offset > BlobMax {
		return errs.E(op, errs.Invalid, "%d bytes at %d", req.Length, req.Offset)
	}
	if req.Length == 0 {
		_, err := v.Volume.ReadAt(ctx, id, nil, int64(req.Offset))
		return err
	}
	ctx = withReadEnd(ctx, req.Offset+uint64(req.Length), uint64(req.End))
	for off, end := req.Offset, req.Offset+uint64(req.Length); off < end; {
		// Frames end at block boundaries, so that the volume verifies no block twice. They are small,
		// so that the caller sees progress on a slow link.
		want := int(min(end, (off/smallMax+1)*smallMax) - off)
		n, err := sendPiece(ctx, ss, v.Volume, frameHeader{id: id, offset: off, total: req.Length}, want)
		if err != nil || n < want {
			return err
		}
		off += uint64(n)
	}
	return nil
}

// withReadEnd tells the volume, which gets a request in small pieces, where the request ends, or
// where its caller will stop reading if that is further.
func withReadEnd(ctx context.Context, requestEnd, callerEnd uint64) context.Context {
	return object.WithReadEnd(ctx, int64(min(max(requestEnd, callerEnd), BlobMax)))
}

// sendPiece reads up to want bytes of a blob and sends them as one frame. It sends nothing at the
// end of the blob.
func sendPiece(ctx context.Context, ss grpc.ServerStream, v Volume, h frameHeader, want int) (int, error) {
	f := newOutFrame(want)
	n, err := v.ReadAt(ctx, h.id, f.data(), int64(h.offset))
	if err != nil || n == 0 {
		f.drop()
		return n, err
	}
	f.setHeader(h, n, checksum(f.data()[:n]))
	if err := ss.SendMsg(f); err != nil {
		return n, errs.WrapKind("rpc.ReadAt", errs.Canceled, err)
	}
	return n, nil
}

func (s *volumeServer) applyToIDs(ctx context.Context, m *volumepb.BlobIDs, do func(Volume) func(context.Context, ...object.BlobID) error) (*volumepb.Done, error) {
	v, err := s.targetVolume(ctx)
	if err != nil {
		return nil, err
	}
	ids, err := unpackIDs(m.Packed)
	if err != nil {
		return nil, err
	}
	return &volumepb.Done{}, do(v.Volume)(ctx, ids...)
}

func (s *volumeServer) commit(ctx context.Context, m *volumepb.BlobIDs) (*volumepb.Done, error) {
	return s.applyToIDs(ctx, m, func(v Volume) func(context.Context, ...object.BlobID) error { return v.Commit })
}

func (s *volumeServer) abort(ctx context.Context, m *volumepb.BlobIDs) (*volumepb.Done, error) {
	return s.applyToIDs(ctx, m, func(v Volume) func(context.Context, ...object.BlobID) error { return v.Abort })
}

func (s *volumeServer) delete(ctx context.Context, m *volumepb.BlobIDs) (*volumepb.Done, error) {
	return s.applyToIDs(ctx, m, func(v Volume) func(context.Context, ...object.BlobID) error { return v.Delete })
}

func (s *volumeServer) list(ctx context.Context, m *volumepb.ListRequest) (*volumepb.ListPage, error) {
	v, err := s.targetVolume(ctx)
	if err != nil {
		return nil, err
	}
	var after object.BlobID
	if len(m.After) > 0 {
		if after, err = object.BlobIDFrom(m.After); err != nil {
			return nil, err
		}
	}
	if m.Limit == 0 || m.Limit > listMax {
		return nil, errs.E("rpc.List", errs.Invalid, "a page of %d blobs", m.Limit)
	}
	page, err := listPage(v.Volume, m, after)
	if err != nil {
		return nil, err
	}
	return &volumepb.ListPage{Packed: packInfos(page)}, nil
}

func listPage(v Volume, m *volumepb.ListRequest, after object.BlobID) ([]object.BlobInfo, error) {
	switch {
	case m.Shards > 0:
		return v.ListShard(int(m.Shard), int(m.Shards), after, int(m.Limit))
	case m.Prepared:
		return v.ListPrepared(after, int(m.Limit), m.Below)
	}
	return v.List(after, int(m.Limit))
}

func (s *volumeServer) fence(ctx context.Context, m *volumepb.FenceRequest) (*volumepb.Done, error) {
	v, err := s.targetVolume(ctx)
	if err != nil {
		return nil, err
	}
	return &volumepb.Done{}, v.Volume.Fence(ctx, m.Shard, m.Shards, m.Epoch)
}

func (s *volumeServer) stat(ctx context.Context, m *volumepb.StatRequest) (*volumepb.StatReply, error) {
	v, err := s.targetVolume(ctx)
	if err != nil {
		return nil, err
	}
	id, err := object.BlobIDFrom(m.Id)
	if err != nil {
		return nil, err
	}
	in, err := v.Volume.Stat(id)
	if err != nil {
		return nil, err
	}
	return statReply(in), nil
}

func (s *volumeServer) stats(ctx context.Context, _ *volumepb.StatsRequest) (*volumepb.StatsReply, error) {
	v, err := s.targetVolume(ctx)
	if err != nil {
		return nil, err
	}
	r := &volumepb.StatsReply{}
	if v.Stats != nil {
		r = v.Stats()
	}
	r.Number, r.Incarnation = v.number(), v.Incarnation
	r.Storing = s.storingCalls(v).Load() > 0
	return r, nil
}
