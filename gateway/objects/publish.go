package objects

import (
	"bytes"
	"context"
	"errors"

	"minikv/gateway/payload"
	"minikv/gateway/payload/sse"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// staleShardTriesMax limits how often a command is proposed again after errs.StaleShardEpoch while
// the refreshed layout shows no newer shard epoch.
const staleShardTriesMax = 3

// write reads a body, prepares its blobs on the volumes, and calls body.Check. A body of up to
// inlineMax bytes stays in memory instead. The data is encrypted if key is not nil. On an error,
// write aborts any blobs that it has prepared.
func (o *Objects) write(ctx context.Context, body Body, set digest.Set, inlineMax int, key *sse.Key) (*payload.Write, error) {
	r := body.Reader
	if r == nil {
		r = bytes.NewReader(nil)
	}
	limit := uint64(object.PartBytesMax)
	if body.SizeMax > 0 {
		limit = min(limit, body.SizeMax)
	}
	code, compress := o.storage(body.to, key != nil)
	if !compress && body.Size <= int64(limit) {
		if err := o.checkFit(ctx, body.Size); err != nil {
			return nil, err
		}
	}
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

// publish proposes the command that makes the prepared writes visible (O1), and retries it if a
// shard has moved. It then commits or aborts the blobs on the volumes, but only if the outcome is
// certain (O2). After errDefaultEncryptionChanged it leaves the blobs to the caller.
func (o *Objects) publish(ctx context.Context, op string, writes []*payload.Write,
	build func([]*metapb.Written) *metapb.Command, permits ...*Permit) (*metapb.Result, error) {
	for _, w := range writes {
		w.WhileLate(o.Reading) // an erasure must not overtake a replica that is still on its way
	}
	for stale, last := 0, uint64(0); ; stale++ {
		written := make([]*metapb.Written, len(writes))
		for i, w := range writes {
			var err error
			if written[i], err = w.Written(ctx); err != nil {
				abort(writes) // safe, because all earlier proposals were refused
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
				w.Commit() // does nothing if the write was just aborted
			}
			return res, nil
		}
		if errs.Is(err, errs.StaleShardEpoch) && stale < staleShardTriesMax {
			if rerr := o.meta.RefreshLayout(ctx); rerr == nil {
				continue
			}
		}
		if errs.Is(err, errs.StaleEpoch) {
			_ = o.meta.RefreshLayout(ctx) // lets the client's retry use the current epoch
			o.keysOrNone().Forget()
		}
		if refused && !errors.Is(err, errDefaultEncryptionChanged) {
			abort(writes)
		}
		return res, err
	}
}

// shardEpochSum returns the sum of the shard epochs of the writes, which changes when one of their
// shards has moved.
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
