package rpc

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/volumepb"
)

func (s *volumeServer) prepareSmallStream(ctx context.Context, ss grpc.ServerStream) error {
	const op = "rpc.PrepareSmall"
	v, err := s.targetVolume(ctx)
	if err != nil {
		return err
	}
	var in inFrames
	if err := ss.RecvMsg(&in); err != nil {
		return recvError(op, err)
	}
	defer in.free()
	durable, err := s.prepareSmall(ctx, v, in.frames)
	if err != nil {
		return err
	}
	return errs.WrapKind(op, errs.Canceled, ss.SendMsg(&volumepb.PrepareReply{Durable: durable}))
}

// prepareSmall prepares all blobs concurrently, so that the volume can write them to its log
// together. It reports whether all are durable, and returns the first error.
func (s *volumeServer) prepareSmall(ctx context.Context, v *LocalVolume, frames []wholeFrame) (bool, error) {
	const op = "rpc.PrepareSmall"
	if len(frames) == 0 {
		return false, errs.E(op, errs.Invalid, "no blob")
	}
	bytes := int64(0)
	for i := range frames {
		if checksum(frames[i].data) != frames[i].crc {
			return false, errs.E(op, errs.Corrupt, "blob %s was corrupted in transit", frames[i].id)
		}
		bytes += int64(frames[i].length)
	}
	if err := s.budget.Acquire(ctx, bytes); err != nil {
		return false, errs.WrapKind(op, errs.SlowDown, err)
	}
	defer s.budget.Release(bytes)
	ctx, end := s.beginStoring(ctx, v)
	defer end()
	traces := incomingTraces(ctx)
	// A traced PrepareMany call has one trace for all blobs. Blobs that have traces of their own are
	// prepared one by one.
	ofOneTrace := tracing.RefOf(ctx).Valid()
	manyUntraced := len(traces) == 0 && len(frames) >= manyBlobsMin
	if many, ok := v.Volume.(manyVolume); ok && (ofOneTrace || manyUntraced) {
		return prepareFrames(ctx, many, frames)
	}
	durables, failed := make([]bool, len(frames)), make([]error, len(frames))
	one := func(i int) {
		f := &frames[i]
		durables[i], failed[i] = v.Volume.Prepare(memberContext(ctx, traces, i), f.id, f.epochs, [][]byte{f.data})
	}
	var wg sync.WaitGroup
	for i := range frames[1:] {
		wg.Go(func() { one(i + 1) })
	}
	one(0)
	wg.Wait()
	durable := true
	for _, d := range durables {
		durable = durable && d
	}
	return durable, firstError(failed)
}

func firstError(all []error) error {
	for _, err := range all {
		if err != nil {
			return err
		}
	}
	return nil
}
