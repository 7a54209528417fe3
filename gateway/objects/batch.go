package objects

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"minikv/gateway/iam"
	"minikv/gateway/payload"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// batchWriters is how many large bodies of one batch are prepared side by side: enough for a
// group commit.
const batchWriters = 16

// BatchOp is one operation of a batch: a put if Put is set, a move to the key if From is,
// else a delete or a get.
type BatchOp struct {
	Key        object.Key
	Conditions *metapb.Conditions
	Put        *BatchPut
	From       object.Key
	Delete     bool
	Get        bool
	Version    string // of a delete or get; "": the newest
}

// BatchPut is what a batch puts. The caller bounds the total of the values and keeps them
// unchanged during the call.
type BatchPut struct {
	Value      []byte
	Attributes *metapb.Attributes
	Tags       []*metapb.Pair
	Owner      string           // Batch sets it
	Checksum   digest.Algorithm // None: CRC64NVME
}

// BatchError is a batch that was refused as a whole because of one operation.
type BatchError struct {
	Op  int // index of the operation; 0 when it is not known
	Err error
}

func (e *BatchError) Error() string { return e.Err.Error() }

// Unwrap gives the refusal, with its kind.
func (e *BatchError) Unwrap() error { return e.Err }

// Batch does all of the operations or none, in one decision; results are in the order of the
// operations. A refusal is a *BatchError, unless the asker may not do one of them: *Denied. The
// ask's action and key are those of each operation.
func (o *Objects) Batch(ctx context.Context, ask Ask, ops []BatchOp) (*BatchResult, error) {
	for try := 1; ; try++ {
		res, err := o.batchOfGets(ctx, ask, ops)
		if res == nil && err == nil {
			res, err = o.batch(ctx, ask, ops)
		}
		if err == nil {
			o.fetchValues(ctx, res)
		}
		if !errs.Is(err, errs.SourceChanged) { // of a move, since it was authorized
			return res, err
		}
		if try == openTriesMax {
			return nil, errs.E("objects.Batch", errs.Unavailable, "the source of a move keeps changing; try again")
		}
	}
}

func (o *Objects) batch(ctx context.Context, ask Ask, ops []BatchOp) (*BatchResult, error) {
	const op = "objects.Batch"
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	bucket, err := o.readAccess(ctx, ask.Bucket)
	if err != nil {
		return nil, err
	}
	p := Permit{ask: ask, bucket: bucket, callerRules: ask.Who.Rules()}
	read := sourceRows{}
	if err := o.authorizeWith(ctx, &p, func(b bucketAccess) error { return mayBatch(&ask, read.attach(b), ops) }); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(ops, func(op BatchOp) bool { return op.Version != "" }) {
		if err := o.raiseLevel(ctx, object.LevelIdentity); err != nil {
			return nil, err
		}
	}
	var puts []int
	owner, _ := ask.ownerAndACL(bucket, nil)
	for i := range ops {
		if ops[i].Put != nil {
			ops[i].Put.Owner = owner
			puts = append(puts, i)
		}
	}
	var s *writeCipher
	if len(puts) > 0 {
		if s, err = o.cipherForWrite(ctx, &p, Encryption{}); err != nil {
			return nil, err
		}
	}
	writes, err := o.writeAll(ctx, p.Bucket(), ask.Who.ID(), ops, puts, s)
	if err != nil {
		abort(writes)
		return nil, errs.Wrap(op, err)
	}
	res, err := o.publish(ctx, op, writes, func(written []*metapb.Written) *metapb.Command {
		cmd := &metapb.Batch{Bucket: p.ref(), Ops: make([]*metapb.BatchOp, len(ops))}
		changed := map[object.Key]bool{} // by an earlier operation, so that what was read is gone
		for i := range ops {
			cmd.Ops[i] = &metapb.BatchOp{Key: string(ops[i].Key), Conditions: ops[i].Conditions, Version: ops[i].Version}
			switch {
			case ops[i].From != "":
				move := &metapb.Move{Source: string(ops[i].From)}
				if !changed[ops[i].From] {
					move.Seen = o.sourceDigest(read, ops[i].From)
				}
				cmd.Ops[i].Op, changed[ops[i].From] = &metapb.BatchOp_Move{Move: move}, true
			case ops[i].Delete:
				cmd.Ops[i].Op = &metapb.BatchOp_Delete{Delete: true}
			case ops[i].Get:
				cmd.Ops[i].Op = &metapb.BatchOp_Get{Get: true}
			}
			if len(read) > 0 && !ops[i].Get {
				changed[ops[i].Key] = true
			}
		}
		owner, _ := p.ownerAndACL(nil)
		for n, i := range puts {
			ops[i].Put.Owner = owner
			cmd.Ops[i].Op = &metapb.BatchOp_Put{Put: batchPut(ops[i].Put, writes[n], written[n], s.row())}
		}
		return &metapb.Command{Op: &metapb.Command_Batch{Batch: cmd}}
	}, &p)
	if errors.Is(err, errDefaultEncryptionChanged) {
		abort(writes)
		return o.batch(ctx, ask, ops)
	}
	if err != nil {
		return nil, &BatchError{Op: int(res.GetFailedOp()), Err: err}
	}
	return &BatchResult{BatchResult: res.GetBatch(), Bucket: p.bucket.BucketRow}, nil
}

// BatchResult is what became of a batch, in a bucket as it was then.
type BatchResult struct {
	*metapb.BatchResult
	Bucket *metapb.BucketRow

	// entries has the row and inline bytes of each result; nil: none has such bytes. It is a pointer
	// so that the type stays comparable.
	entries *[]ListEntry
}

// mayBatch asks for each operation on its key.
func mayBatch(ask *Ask, b bucketAccess, ops []BatchOp) error {
	moved := map[object.Key]object.Key{} // to the key that the object had before the batch
	for i := range ops {
		ask := ask.forBatchOp(&ops[i])
		if from := ops[i].From; from != "" {
			m := move{from: from, to: ops[i].Key, originalKey: cmp.Or(moved[from], from), conditions: ops[i].Conditions}
			if err := m.authorize(ask, b); err != nil {
				return err
			}
			moved[m.to] = m.originalKey
			continue
		}
		action := iam.GetObject
		switch {
		case ops[i].Put != nil:
			action = iam.PutObject
		case ops[i].Delete:
			action = iam.DeleteObject
		}
		err := ask.authorizeAction(action, ops[i].Key, b)
		if err == nil && comparesObject(ops[i].Conditions) {
			err = ask.authorizeAction(iam.GetObject, ops[i].Key, b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// forBatchOp is the ask for an operation of a batch, which has its own conditions.
func (a Ask) forBatchOp(op *BatchOp) Ask {
	a.Version = op.Version
	return a.withPreconditions(op.Conditions).withConditionKeys(func(key string) ([]string, bool) {
		if key != "s3:objectcreationoperation" {
			return nil, false
		}
		return []string{strconv.FormatBool(op.Put != nil || op.From != "")}, true
	})
}

// writeAll prepares the values of the puts. The smallest stay inline, small ones share one call to
// each volume, and large ones are written side by side. None is staged: a batch shares its calls
// already, and would only pay for a second write. Writes are returned with an error too.
func (o *Objects) writeAll(ctx context.Context, bucket *metapb.BucketRow, account string, ops []BatchOp, puts []int, s *writeCipher) ([]*payload.Write, error) {
	writes := make([]*payload.Write, len(puts))
	if len(puts) == 0 {
		return writes, nil
	}
	keep, _ := o.inlineLimits()
	keep = min(keep, inlineShare(ops))
	smallMax := o.store.SmallMax()
	var small []*payload.Write
	var large []int
	for n, i := range puts {
		p := ops[i].Put
		if len(p.Value) > smallMax {
			large = append(large, n)
			continue
		}
		set := digest.SetOf(orDefault(p.Checksum))
		err := o.raiseLevelForChecksums(ctx, set)
		if err == nil {
			writes[n], err = o.store.Small(p.Value, payload.WriteOptions{Digests: digest.Options{MD5: true, Checksums: set}, Key: s.encryptionKey()})
		}
		if err != nil {
			return writes, err
		}
		if len(p.Value) > keep {
			small = append(small, writes[n])
		}
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(batchWriters)
	all.Go(func() error { return o.writeMany(ctx, small) })
	for _, n := range large {
		all.Go(func() (err error) {
			p := ops[puts[n]].Put
			body := Body{Reader: bytes.NewReader(p.Value), Size: int64(len(p.Value)), Account: account, to: destination{bucket, p.Attributes}}
			writes[n], err = o.write(ctx, body, digest.SetOf(orDefault(p.Checksum)), 0, s.encryptionKey())
			return err
		})
	}
	return writes, all.Wait()
}

func batchPut(p *BatchPut, w *payload.Write, written *metapb.Written, sealed *metapb.Seal) *metapb.BatchPut {
	etag := etagOf(sealed, &w.Sums)
	return &metapb.BatchPut{
		Written: written,
		Object: &metapb.NewObject{
			Size: w.Size(), Etag: etag[:], Checksum: ProtoChecksum(w.Sums.Checksum(orDefault(p.Checksum))),
			Owner: p.Owner, Attributes: p.Attributes, Tags: p.Tags, Seal: sealed,
		},
	}
}
