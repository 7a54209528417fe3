package transfer

// This file has the checks that precede the first write of a run.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"minikv/internal/client/s3client"
	"minikv/internal/ops"
)

// guardEmptySource needs consent to empty the target of an empty source, such as a disk that is not
// mounted. A server that is being followed may empty its buckets.
func (r *run) guardEmptySource(ctx context.Context, p *pair) error {
	_, isServer := r.from.(*S3)
	isFollowing := isServer && p.prepared
	if r.Consent == nil || !r.deletes() || r.readOnly() || isFollowing {
		return nil
	}
	for e, err := range r.from.List(ctx, p.from, p.prefix, false) {
		isFolder := strings.HasSuffix(e.Key, "/") && e.Size == 0
		if err != nil || !isFolder {
			return nil // The pass reports the error, and deletes nothing then.
		}
	}
	count, err := r.countDeletable(ctx, p)
	if err != nil {
		return err
	}
	return r.Consent(ctx, count, fmt.Sprintf("The source has nothing to copy, so this deletes %s in %s of %s.",
		ops.CountText(count, "object"), p.to+"/"+p.prefix, r.to))
}

// countDeletable counts the objects of a target that go if the source does not have them.
func (r *run) countDeletable(ctx context.Context, p *pair) (count int64, _ error) {
	source := sourceID(r.from, p.from)
	for e, err := range r.to.List(ctx, p.to, p.prefix, false) {
		if s3client.Code(err) == "NoSuchBucket" || errors.Is(err, fs.ErrNotExist) {
			return 0, nil
		}
		if err != nil {
			return 0, err
		}
		if r.Delete {
			count++
			continue
		}
		o, err := r.to.Stat(ctx, p.to, e.Key)
		if err != nil && !errors.Is(err, errNotFound) {
			return 0, err
		}
		if err == nil && markOf(o).source() == source {
			count++
		}
	}
	return count, nil
}
