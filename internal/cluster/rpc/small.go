package rpc

import (
	"context"
	"sync"

	"google.golang.org/grpc/mem"

	"minikv/internal/cluster/rpc/coalesce"
	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/volumepb"
)

// Limits of a PrepareSmall call, which carries several small blobs.
const (
	smallMax      = 64 << 10 // maximum length of one blob
	smallBytesMax = FrameMax // maximum length with headers; fits one pooled buffer
	smallBlobsMax = 128      // maximum number of blobs that prepareShared puts into a call
	inFramesBlobs = 8        // typical number of blobs in a call
)

// smallBlob is a small blob that waits to be sent in a shared call.
type smallBlob struct {
	h     frameHeader
	data  [][]byte
	trace tracing.Ref

	coalesce.Waiter
	// copying is nonzero from when the blob is taken into a shared call until its data has been
	// copied. The caller's buffers must not be released before that (R6).
	copying sync.WaitGroup
}

// The outcomes that a smallBlob can receive from its shared call.
const (
	wordDurable coalesce.Word = coalesce.Lead + 1 + iota // the blob is stored and synced
	wordWritten                                          // the blob is stored, but may not be synced
	wordAlone                                            // the call failed, and the blob needs a call of its own
)

// prepareShared prepares a small blob in a call that it may share with other blobs, because a gRPC
// call costs many times more CPU time than a blob of 1 KiB. If the shared call fails for any
// reason, each blob is retried in a call of its own, which is safe because Prepare is idempotent.
func (c *VolumeClient) prepareShared(ctx context.Context, h frameHeader, data [][]byte) (bool, error) {
	b := &smallBlob{h: h, data: data, trace: tracing.RefOf(ctx)}
	if c.small.Enter(b) {
		return c.leadSmall(ctx, b)
	}
	return c.awaitSmall(ctx, b)
}

// awaitSmall waits until b has an outcome or has to make the next call.
func (c *VolumeClient) awaitSmall(ctx context.Context, b *smallBlob) (bool, error) {
	select {
	case w := <-b.Told():
		switch w {
		case coalesce.Lead:
			return c.leadSmall(ctx, b)
		case wordAlone:
			return c.prepareAlone(ctx, b.h, b.data)
		}
		return w == wordDurable, nil
	case <-ctx.Done():
		if !c.small.Leave(b) { // b is already in a call, whose outcome is ignored
			b.copying.Wait()
		}
		return false, errs.Wrap(opOf(methodSmall)+" "+c.peer.addr, ctx.Err())
	}
}

// leadSmall makes a call for b and for as many waiting blobs as fit.
func (c *VolumeClient) leadSmall(ctx context.Context, b *smallBlob) (bool, error) {
	if err := ctx.Err(); err != nil { // ctx ended just as b got its turn
		c.small.Ended(&b.Waiter, err)
		return false, errs.Wrap(opOf(methodSmall)+" "+c.peer.addr, err)
	}
	bytes := int(b.h.total) + frameHeaderLen
	others := c.small.Take(&b.Waiter, smallBlobsMax-1, func(o *smallBlob) bool {
		more := int(o.h.total) + frameHeaderLen
		if bytes+more > smallBytesMax {
			return false
		}
		bytes += more
		o.copying.Add(1)
		return true
	})
	if len(others) == 0 {
		durable, err := c.prepareAlone(ctx, b.h, b.data)
		c.small.Ended(&b.Waiter, err)
		return durable, err
	}
	all := append([]*smallBlob{b}, others...)
	f := outFrame{buffers.Get(bytes)}
	at := *f.buf
	var traces []byte
	for i, o := range all {
		at, traces = at[o.putTo(at):], appendTrace(traces, i, o.trace)
		if i > 0 {
			o.copying.Done()
		}
	}
	call, end := b.Begin(withTraces(tracing.Detach(ctx), traces))
	go c.callSmall(call, end, all, f)
	return c.awaitSmall(ctx, b)
}

// callSmall makes the shared call and delivers its outcome to all blobs. ctx ends early only when
// the callers of all blobs have given up.
func (c *VolumeClient) callSmall(ctx context.Context, end context.CancelFunc, all []*smallBlob, f outFrame) {
	durable, err := c.prepareSmall(ctx, f)
	end()
	c.small.Ended(&all[0].Waiter, err)
	w := wordWritten
	switch {
	case err != nil:
		w = wordAlone
	case durable:
		w = wordDurable
	}
	for _, o := range all {
		o.Tell(w)
	}
}

// putTo writes the blob as one frame to the start of dst, and returns the frame's length.
func (b *smallBlob) putTo(dst []byte) int {
	n := int(b.h.total)
	in := sliceReader{data: b.data}
	h := b.h
	h.length, h.crc = b.h.total, in.copyTo(dst[frameHeaderLen:frameHeaderLen+n])
	h.put(dst[:frameHeaderLen])
	return frameHeaderLen + n
}

func (c *VolumeClient) prepareSmall(ctx context.Context, f outFrame) (bool, error) {
	durable, _, err := c.prepareOnce(ctx, methodSmall, f)
	return durable, err
}

// prepareOnce makes a call whose only message is f, and releases f.
func (c *VolumeClient) prepareOnce(ctx context.Context, method string, f outFrame) (bool, callStatus, error) {
	// A small message needs no more than the method's timeout, which lets its call reuse a stream.
	if len(*f.buf) <= frameHeaderLen+smallMax {
		var cancel context.CancelFunc
		ctx, cancel = withMethodTimeout(ctx, method)
		defer cancel()
	}
	frames := mem.NewBuffer(f.buf, &buffers)
	defer frames.Free()
	var reply volumepb.PrepareReply
	r, _, err := c.peer.callOnce(c.ref.outgoing(ctx), method, frames, &reply)
	return reply.Durable && err == nil, r, err
}

// inFrames is a received message with several frames, each of which holds a whole blob. The data is
// valid until free is called.
type inFrames struct {
	frames []wholeFrame
	buf    mem.Buffer
}

// wholeFrame is a frame of an inFrames message. It holds a whole blob.
type wholeFrame struct {
	frameHeader
	data []byte
}

func (f *inFrames) unmarshal(data mem.BufferSlice) (err error) {
	const op = "rpc.frames"
	f.buf = data.MaterializeToBuffer(&buffers)
	f.frames = make([]wholeFrame, 0, inFramesBlobs)
	defer func() {
		if err != nil {
			f.free()
		}
	}()
	for b := f.buf.ReadOnlyData(); len(b) > 0; {
		h, err := parseFrameHeader(b[:min(len(b), frameHeaderLen)])
		if err != nil {
			return err
		}
		wholeBlob := h.offset == 0 && h.length == h.total
		if !wholeBlob || h.length > smallMax || int(h.length) > len(b)-frameHeaderLen {
			return errs.E(op, errs.Invalid, "frame %d of blob %s does not fit", len(f.frames), h.id)
		}
		if len(f.frames) == manyBlobsMax {
			return errs.E(op, errs.Invalid, "more than %d blobs in a call", manyBlobsMax)
		}
		end := frameHeaderLen + int(h.length)
		f.frames = append(f.frames, wholeFrame{h, b[frameHeaderLen:end]})
		b = b[end:]
	}
	return nil
}

func (f *inFrames) free() {
	if f.buf != nil {
		f.buf.Free()
	}
	f.buf, f.frames = nil, nil
}
