package objects

import (
	"bytes"
	"context"
	"errors"

	"minikv/gateway/payload"
	"minikv/gateway/seal"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// staleShardTriesMax is how often a decision is proposed again that is refused because a shard
// moved, though no newer epoch of a shard is known.
const staleShardTriesMax = 3

// write prepares a body's blobs, if it has more than inlineMax bytes, sealed by the key (nil: as
// they are), and lets the body be checked; an error leaves nothing behind.
func (o *Objects) write(ctx context.Context, body Body, set digest.Set, inlineMax int, key *seal.Key) (*payload.Write, error) {
	if err := o.raiseLevelForChecksums(ctx, set); err != nil {
		return nil, err // before its client sends the body
	}
	r := body.Reader
	if r == nil {
		r = bytes.NewReader(nil)
	}
	limit := uint64(object.PartBytesMax)
	if body.SizeMax > 0 {
		limit = min(limit, body.SizeMax)
	}
	code, compress := o.storage(body.to, key != nil)
	w, err := o.store.Write(ctx, r, payload.WriteOptions{
		Size: body.Size, SizeMax: limit, Digests: digest.Options{MD5: true, Checksums: set},
		InlineMax: inlineMax, Key: key, Code: code, Compress: compress, Account: body.Account, Interrupt: body.Interrupt,
	})
	if err != nil || w.OnVolumes() {
		o.staging.recordVolumeWrite(err)
	}
	if err != nil {
		return nil, err
	}
	if body.Check != nil {
		if err := body.Check(digestsOf(&w.Sums, body.Want)); err != nil {
			w.Abort()
			return nil, err
		}
	}
	return w, nil
}

// publish proposes the decision that makes the writes visible (O1), again after a shard moved, and
// tells the volumes what became of their blobs, if that is certain (O2).
func (o *Objects) publish(ctx context.Context, op string, writes []*payload.Write,
	build func([]*metapb.Written) *metapb.Command, permits ...*Permit) (*metapb.Result, error) {
	for stale, last := 0, uint64(0); ; stale++ {
		written := make([]*metapb.Written, len(writes))
		for i, w := range writes {
			var err error
			if written[i], err = w.Written(ctx); err != nil {
				abort(writes) // all earlier proposals were refused
				return nil, errs.Wrap(op, err)
			}
		}
		if at := shardEpochSum(written); at != last {
			stale, last = 0, at
		}
		res, refused, err := o.propose(ctx, op, func() *metapb.Command { return build(written) }, permits...)
		if err == nil {
			for _, i := range res.GetMoved().GetSkipped() {
				writes[i].Abort()
			}
			for _, w := range writes {
				w.Commit() // unless it is aborted
			}
			return res, nil
		}
		if errs.Is(err, errs.StaleShardEpoch) && stale < staleShardTriesMax {
			if rerr := o.meta.RefreshLayout(ctx); rerr == nil {
				continue
			}
		}
		if errs.Is(err, errs.StaleEpoch) {
			_ = o.meta.RefreshLayout(ctx) // for the client's retry
			o.keysOrNone().Forget()
		}
		if refused && !errors.Is(err, errDefaultEncryptionChanged) {
			abort(writes)
		}
		return res, err
	}
}

// shardEpochSum is a number that differs when a shard of the writes has moved.
func shardEpochSum(written []*metapb.Written) (sum uint64) {
	for _, w := range written {
		for _, s := range w.GetShards() {
			sum += s.Epoch
		}
	}
	return sum
}

func abort(writes []*payload.Write) {
	for _, w := range writes {
		if w != nil {
			w.Abort()
		}
	}
}
