package adminops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

func (g *Operations) originOps() []ops.Handler {
	return []ops.Handler{
		ops.Handle(ops.OriginList, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.OriginListAnswer, error) {
			all, err := g.Origins.Buckets(ctx)
			a := &ops.OriginListAnswer{Origins: make([]ops.Origin, len(all))}
			for i, b := range all {
				a.Origins[i] = ops.Origin{Bucket: b.Name, Endpoint: b.Endpoint, From: b.Bucket, Region: b.Region, SinceMs: b.SinceMs}
				if a.Origins[i].Folder, err = g.Origins.FolderCopy(ctx, b.Name); err != nil {
					return nil, err
				}
			}
			// The worker may just have finished a bucket.
			a.Origins = slices.DeleteFunc(a.Origins, func(o ops.Origin) bool { return o.Endpoint == "" && o.Folder == nil })
			return a, err
		}),
		ops.Handle(ops.OriginSet, g.setOrigin),
		ops.Handle(ops.OriginRecord, func(ctx context.Context, q *ops.OriginRecordRequest, _ ops.Progress) (*ops.None, error) {
			var lost []origin.Loss
			for _, l := range q.Losses {
				lost = append(lost, origin.Loss(l))
			}
			return new(ops.None), g.Origins.Record(ctx, q.Bucket, lost, q.Repaired...)
		}),
		ops.Handle(ops.OriginCopy, func(ctx context.Context, q *ops.OriginCopyRequest, tell ops.Progress) (*ops.OriginCopied, error) {
			totals := tell.Throttled()
			fromFolder, err := g.Origins.CopyFolder(ctx, q.Bucket, q.AcceptLoss, func(event ops.OriginCopied) error {
				if event.Finding != nil {
					return tell(&event)
				}
				return totals(&event)
			})
			if fromFolder != nil || err != nil {
				return fromFolder, err
			}
			did, lost, err := g.Origins.CopyReporting(ctx, q.Bucket, func(c origin.Copied) error { return totals(originCopied(c, nil)) })
			if err != nil {
				return nil, err
			}
			return originCopied(did, lost), nil
		}),
		ops.Handle(ops.OriginEnd, func(ctx context.Context, q *ops.OriginEndRequest, _ ops.Progress) (*ops.OriginEnded, error) {
			lost, err := g.Origins.EndAccepting(ctx, q.Bucket, q.Force, q.AcceptLoss)
			if errs.Is(err, errs.Conflict) && len(lost) > 0 {
				err = errUnacceptedLosses(q.Bucket, lost)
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

// errUnacceptedLosses returns the error for ending an origin whose losses have not all been
// accepted. The message lists them and names the flag that accepts them.
func errUnacceptedLosses(bucket string, lost []origin.Loss) error {
	var names, reasons []string
	for _, l := range lost {
		if !l.Accepted {
			names, reasons = append(names, l.Property), append(reasons, l.Property+": "+l.Reason)
		}
	}
	return errs.E(ops.OriginEnd.Name, errs.Conflict, "the bucket %s %s; %s. To end the origin anyway, add --accept-loss %s",
		bucket, ops.OriginLacks, strings.Join(reasons, "; "), strings.Join(names, ","))
}

// setOrigin gives a bucket an origin, and creates the bucket if it does not exist.
func (g *Operations) setOrigin(ctx context.Context, q *ops.OriginRequest, _ ops.Progress) (*ops.None, error) {
	bucket, err := object.ParseBucket(q.Bucket)
	if err != nil {
		return nil, err
	}
	b, err := metaquery.GetBucket(ctx, g.Origins.Read, q.Bucket)
	if err != nil && !errs.Is(err, errs.NoSuchBucket) {
		return nil, err
	}
	// Root must not give another account's bucket an origin, which would add objects to the bucket and
	// end its soft delete history.
	if err == nil && b.Owner != g.Root && b.Origin == 0 {
		return nil, errs.E(ops.OriginSet.Name, errs.AccessDenied, "the bucket %s belongs to another account, so root cannot give it an origin", q.Bucket)
	}
	from := origin.Origin{Endpoint: q.Endpoint, Bucket: q.From, Region: q.Region, AccessKey: q.AccessKey}
	err = g.Origins.Set(ctx, q.Bucket, from, q.SecretKey)
	if errs.Is(err, errs.NoSuchBucket) {
		ask := objects.Ask{Who: iam.Service, Action: iam.CreateBucket, Bucket: bucket}
		if _, err := g.Objects.CreateBucket(ctx, ask, &metapb.CreateBucket{Owner: g.Root, Region: g.Region}, nil); err != nil {
			return nil, err
		}
		err = g.Origins.Set(ctx, q.Bucket, from, q.SecretKey)
	}
	return new(ops.None), err
}

// noteOriginsTimeout limits how long noteOrigins may delay a status response.
const noteOriginsTimeout = time.Second

// noteOrigins adds a note to st for each bucket that has an origin. It adds none if the buckets
// cannot be listed within noteOriginsTimeout.
func (g *Operations) noteOrigins(ctx context.Context, st *ops.StatusAnswer) {
	ctx, cancel := context.WithTimeout(ctx, noteOriginsTimeout)
	defer cancel()
	all, err := g.Origins.Buckets(ctx)
	if err != nil {
		return // the status already reports why the metadata cannot be read
	}
	for _, b := range all {
		if b.Deployment == "" {
			st.Notes = append(st.Notes, fmt.Sprintf("bucket %s reads through to %s/%s: run minikv origin copy, then minikv origin end", b.Name, b.Endpoint, b.Bucket))
		} else if c, err := g.Origins.FolderCopy(ctx, b.Name); err != nil {
			st.Notes = append(st.Notes, fmt.Sprintf("the state of the copy of bucket %s from MinIO's folder is unknown: %s", b.Name, errs.Message(err)))
		} else if c != nil {
			noteFolderCopy(st, *c)
		}
	}
	if len(st.FolderCopies) > 0 {
		st.Notes = append(st.Notes, "a bucket that is served from MinIO's folder has no soft delete, snapshots, replication or complete backup yet, "+
			"and quotas and lifecycle rules miss its uncopied objects")
	}
}

func noteFolderCopy(st *ops.StatusAnswer, c ops.FolderCopy) {
	st.FolderCopies = append(st.FolderCopies, c)
	for _, p := range c.Problems() {
		st.AddProblem(p)
	}
	if !slices.Contains(st.Reasons, c.Text()) {
		st.Notes = append(st.Notes, c.Text())
	}
}
