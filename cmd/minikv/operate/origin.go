package operate

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// Origins are the origins of buckets, and who owns the buckets that are made for them.
type Origins struct {
	Store         *origin.Store
	Owner, Region string
}

func (g *Gateway) originOps() []ops.Handler {
	return []ops.Handler{
		ops.OriginList.Handle(func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.OriginListAnswer, error) {
			o, err := g.origins(ops.OriginList.Name)
			if err != nil {
				return nil, err
			}
			all, err := o.Store.Buckets(ctx)
			a := &ops.OriginListAnswer{Origins: make([]ops.Origin, len(all))}
			for i, b := range all {
				a.Origins[i] = ops.Origin{Bucket: b.Name, Endpoint: b.Endpoint, From: b.Bucket, Region: b.Region, SinceMs: b.SinceMs}
			}
			return a, err
		}),
		ops.OriginSet.Handle(g.setOrigin),
		ops.OriginRecord.Handle(func(ctx context.Context, q *ops.OriginRecordRequest, _ ops.Progress) (*ops.None, error) {
			o, err := g.origins(ops.OriginRecord.Name)
			if err != nil {
				return nil, err
			}
			var lost []origin.Loss
			for _, l := range q.Losses {
				lost = append(lost, origin.Loss(l))
			}
			return new(ops.None), o.Store.Record(ctx, q.Bucket, lost, q.Repaired...)
		}),
		ops.OriginCopy.Handle(func(ctx context.Context, q *ops.OriginCopyRequest, tell ops.Progress) (*ops.OriginCopied, error) {
			o, err := g.origins(ops.OriginCopy.Name)
			if err != nil {
				return nil, err
			}
			var told time.Time
			did, lost, err := o.Store.CopyReporting(ctx, q.Bucket, func(c origin.Copied) error {
				if time.Since(told) < tellEvery {
					return nil
				}
				told = time.Now()
				return tell(originCopied(c, nil))
			})
			if err != nil {
				return nil, err
			}
			return originCopied(did, lost), nil
		}),
		ops.OriginEnd.Handle(func(ctx context.Context, q *ops.OriginEndRequest, _ ops.Progress) (*ops.OriginEnded, error) {
			o, err := g.origins(ops.OriginEnd.Name)
			if err != nil {
				return nil, err
			}
			lost, err := o.Store.EndAccepting(ctx, q.Bucket, q.Force, q.AcceptLoss)
			if errs.Is(err, errs.Conflict) && len(lost) > 0 {
				err = lacking(q.Bucket, lost)
			}
			return &ops.OriginEnded{Losses: originLosses(lost)}, err
		}),
	}
}

func originCopied(c origin.Copied, lost []origin.Loss) *ops.OriginCopied {
	return &ops.OriginCopied{
		Objects: c.Objects, Bytes: c.Bytes, Failed: c.Failed, Key: c.Key, Cause: c.Cause, OtherETags: c.OtherETags, Losses: originLosses(lost),
	}
}

func originLosses(lost []origin.Loss) (all []ops.OriginLoss) {
	for _, l := range lost {
		all = append(all, ops.OriginLoss(l))
	}
	return all
}

// lacking is the refusal to end an origin because of losses.
func lacking(bucket string, lost []origin.Loss) error {
	var names, reasons []string
	for _, l := range lost {
		if !l.Accepted {
			names, reasons = append(names, l.Property), append(reasons, l.Property+": "+l.Reason)
		}
	}
	return errs.E(ops.OriginEnd.Name, errs.Conflict, "the bucket %s %s; %s. To end the origin anyway, add --accept-loss %s",
		bucket, ops.OriginLacks, strings.Join(reasons, "; "), strings.Join(names, ","))
}

func (g *Gateway) origins(op string) (*Origins, error) {
	if o := g.from.Load(); o != nil {
		return o, nil
	}
	return nil, errs.E(op, errs.Unsupported, "this node has no gateway, or its gateway is still starting: send the request to a node that has one")
}

// setOrigin makes the bucket if it is missing.
func (g *Gateway) setOrigin(ctx context.Context, q *ops.OriginRequest, _ ops.Progress) (*ops.None, error) {
	o, err := g.origins(ops.OriginSet.Name)
	if err != nil {
		return nil, err
	}
	bucket, err := object.ParseBucket(q.Bucket)
	if err != nil {
		return nil, err
	}
	a, err := o.Store.Read(ctx, &metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: q.Bucket}}})
	if err != nil && !errs.Is(err, errs.NoSuchBucket) {
		return nil, err
	}
	if b := a.GetBucket(); err == nil && b.Owner != o.Owner && b.Origin == 0 { // it would fill the bucket, and end its history
		return nil, errs.E(ops.OriginSet.Name, errs.AccessDenied, "the bucket %s belongs to another account, so root cannot give it an origin", q.Bucket)
	}
	from := origin.Origin{Endpoint: q.Endpoint, Bucket: q.From, Region: q.Region, AccessKey: q.AccessKey}
	err = o.Store.Set(ctx, q.Bucket, from, q.SecretKey)
	if errs.Is(err, errs.NoSuchBucket) {
		ask := objects.Ask{Who: iam.Service, Action: iam.CreateBucket, Bucket: bucket}
		if _, err := g.objects.Load().CreateBucket(ctx, ask, &metapb.CreateBucket{Owner: o.Owner, Region: o.Region}, nil); err != nil {
			return nil, err
		}
		err = o.Store.Set(ctx, q.Bucket, from, q.SecretKey)
	}
	return new(ops.None), err
}

// notedOrigins adds to a status which buckets show another store, if that is known in time.
func (g *Gateway) notedOrigins(ctx context.Context, answer []byte) ([]byte, error) {
	o := g.from.Load()
	if o == nil {
		return answer, nil
	}
	ctx, cancel := context.WithTimeout(ctx, statusMax)
	defer cancel()
	all, err := o.Store.Buckets(ctx)
	if err != nil || len(all) == 0 {
		return answer, nil
	}
	st := new(ops.StatusAnswer)
	if err := json.Unmarshal(answer, st); err != nil {
		return nil, errs.Wrap(ops.Status.Name, err)
	}
	for _, b := range all {
		st.Notes = append(st.Notes, fmt.Sprintf("bucket %s reads through to %s/%s: run minikv origin copy, then minikv origin end", b.Name, b.Endpoint, b.Bucket))
	}
	return json.Marshal(st)
}
