package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"time"

	"minikv/internal/client/s3client"
)

// Remove deletes objects or, if recursive is set, the current objects in folders that pass filter.
func (r *Run) Remove(ctx context.Context, paths []Path, recursive bool, filter Filter) error {
	if recursive {
		for _, p := range paths {
			if err := r.guardEmptying(ctx, p, filter); err != nil {
				return err
			}
		}
	}
	return r.each(ctx, r.remove, r.inBatches(ctx, anyState, r.limited(func(start starter) error {
		for _, p := range paths {
			err := r.startRemoval(ctx, p, recursive, filter, start)
			if err == nil {
				continue
			}
			if errors.As(err, new(stopped)) {
				return err
			}
			// The failure becomes the result of this path, so that the other paths are still tried.
			if err := start(Result{Source: p, Err: err}); err != nil {
				return err
			}
		}
		return nil
	})))
}

// startRemoval starts to delete the object p or, if recursive is set, the objects in that folder.
func (r *Run) startRemoval(ctx context.Context, p Path, recursive bool, filter Filter, start starter) error {
	if recursive {
		return r.walk(ctx, p, filter, func(e entry) error {
			if e.excluded {
				return nil
			}
			return start(Result{Source: e.Path})
		})
	}
	if err := r.checkRemovable(ctx, p); err != nil {
		return err
	}
	return start(Result{Source: p})
}

// checkRemovable refuses a path that is known to name no object, because S3 reports the deletion
// of a misspelled key as a success. A caller may be allowed to delete what it cannot read.
func (r *Run) checkRemovable(ctx context.Context, p Path) error {
	if p.Key == "" || (p.isFolder() && p.Version == "") {
		return errFolder
	}
	_, err := r.head(ctx, p)
	switch s3client.Status(err) {
	case http.StatusForbidden, http.StatusBadRequest, http.StatusMethodNotAllowed: // also SSE-C, and delete markers
		return nil
	}
	return err
}

func (r *Run) startVersions(ctx context.Context, p Path, start starter) error {
	return r.List(ctx, p, Scope{Recursive: true, Versions: true}, func(e s3client.Entry) error {
		return start(Result{Source: Path{p.Bucket, e.Key, e.Version}})
	})
}

func (r *Run) remove(ctx context.Context, item *Result) error {
	if r.DryRun {
		return nil
	}
	return r.bucket(item.Source.Bucket).DeleteOne(ctx, anyState(item))
}

// removeUnchanged deletes a file or object only if it still has the state that was seen.
func (r *Run) removeUnchanged(ctx context.Context, item *Result) error {
	if err := ctx.Err(); err != nil || r.DryRun {
		return err
	}
	if item.Source.isLocal() {
		return removeUnchangedFile(item)
	}
	// The object is compared here too, because MinIO ignores the conditions of a delete.
	now, err := r.stateOf(ctx, item.Source)
	switch status := s3client.Status(err); {
	case status == http.StatusNotFound:
		return nil
	case status == http.StatusForbidden, status == http.StatusBadRequest: // also SSE-C
		return r.removeUnreadable(ctx, item)
	case err != nil:
		return err
	case !item.seen.unchangedIn(now):
		return errChanged
	}
	return r.removeConditionally(ctx, item)
}

func removeUnchangedFile(item *Result) error {
	name := item.Source.Key
	linkWasReplaced := item.content != item.Source && !isLink(name)
	switch now, err := regularFileState(item.content.Key); {
	case errors.Is(err, fs.ErrNotExist) && isLink(name): // Its destination was deleted first.
	case err != nil:
		return err
	case linkWasReplaced || !item.seen.unchangedIn(now):
		return errChanged
	}
	return os.Remove(name)
}

// removeUnreadable compares an object by listing it, because a conditional delete needs the
// permission to read.
func (r *Run) removeUnreadable(ctx context.Context, item *Result) error {
	p := item.Source
	switch page, err := r.bucket(p.Bucket).List(s3client.ListOptions{Prefix: p.Key, PageSize: 1}).Next(ctx); {
	case err != nil:
		return err
	case len(page) == 0 || page[0].Key != p.Key:
		return nil
	case !item.seen.unchangedIn(objectState(page[0])):
		return errChanged
	}
	return r.remove(ctx, item)
}

func (r *Run) removeConditionally(ctx context.Context, item *Result) error {
	err := r.bucket(item.Source.Bucket).DeleteOne(ctx, onlyUnchanged(item))
	switch s3client.Code(err) {
	case "PreconditionFailed":
		return errChanged
	case "NoSuchKey": // The response to an earlier attempt may have been lost.
		return nil
	}
	return err
}

// RemoveBucket deletes a bucket, and with force all versions in it. It first tries to delete the
// bucket alone, so that it does not empty a bucket which the server refuses to delete anyway.
func (r *Run) RemoveBucket(ctx context.Context, name string, force bool) error {
	deleteBucket := func() error { return r.remove(ctx, &Result{Source: Path{Bucket: name}}) }
	err := deleteBucket()
	if s3client.Code(err) != "BucketNotEmpty" {
		return err
	}
	if refusal, ok := errors.AsType[*s3client.Error](err); ok && refusal.HasSnapshots {
		return errors.New("nothing was deleted: the bucket has snapshots; remove them first with minikv snapshot rm")
	}
	if !force {
		return fmt.Errorf("%w; --force deletes its objects and all their versions", err)
	}
	if err := r.checkUnlocked(ctx, name); err != nil {
		return fmt.Errorf("nothing was deleted: %w", err)
	}
	versions := func(start starter) error { return r.startVersions(ctx, Path{Bucket: name}, start) }
	if err := r.each(ctx, r.remove, r.inBatches(ctx, anyState, r.limited(versions))); err != nil {
		return fmt.Errorf("the bucket stays: %w", err)
	}
	if err := deleteBucket(); err != nil {
		return fmt.Errorf("%d objects and versions were deleted, but the bucket stays: %w", r.totals.Done, err)
	}
	return nil
}

// checkUnlocked returns an error for the first version that object lock protects. Locks that the
// caller may not read are left for the server to enforce.
func (r *Run) checkUnlocked(ctx context.Context, name string) error {
	b := r.bucket(name)
	if config, err := b.Properties(s3client.Entry{}, nil).Read(ctx, "object-lock"); config == nil {
		return ignoreDenied(err)
	}
	return r.List(ctx, Path{Bucket: name}, Scope{Recursive: true, Versions: true}, func(e s3client.Entry) error {
		r.see()
		if e.Marker {
			return nil
		}
		locked := func(how string) error {
			return statusError{http.StatusForbidden, fmt.Sprintf("object lock protects version %s of %q %s", e.Version, e.Key, how)}
		}
		retention, err := b.Properties(e, nil).Retention(ctx)
		if retention.Until.After(time.Now()) {
			return locked("until " + retention.Until.UTC().Format(time.RFC3339))
		}
		held, holdErr := b.Properties(e, nil).LegalHold(ctx)
		if held {
			return locked("until its legal hold is lifted")
		}
		if err := ignoreDenied(err); err != nil {
			return err
		}
		return ignoreDenied(holdErr)
	})
}

func ignoreDenied(err error) error {
	if s3client.Status(err) == http.StatusForbidden {
		return nil
	}
	return err
}
