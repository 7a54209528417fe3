package target

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/errs"
)

// A server that checks its data refuses to deliver a damaged file: it answers with an error, or
// breaks off the body. An outage looks the same, but affects other files too. A failed read is
// therefore a strike against its file only if another file can be read right after it.
const (
	// strikesNew is the number of strikes in a row, within some seconds, that make a file damaged.
	strikesNew = 6
	// strikesKnown is that number for further places in the same file.
	strikesKnown = 2
	// unsteadyFor is how long a failure of the server itself makes all attempts of a read necessary.
	unsteadyFor = 5 * time.Minute
	// controlFiles is how many other files are tried, because some may be damaged too.
	controlFiles = 3
)

var errTruncated = errors.New("the file is too short")

func (b *bucket) ReadAt(ctx context.Context, name string, dst []byte, offset int64) error {
	if len(dst) == 0 {
		return nil
	}
	strikes := 0
	for attempt := 1; ; attempt++ {
		err := b.readOnce(ctx, name, dst, offset)
		switch {
		case err == nil:
			if attempt > 1 {
				b.noteUnsteady()
			}
			return nil
		case isMissing(err):
			return errs.E("", errs.Corrupt, "%s is missing", name)
		case errors.Is(err, errTruncated), s3client.Status(err) == http.StatusRequestedRangeNotSatisfiable:
			return errs.E("", errs.Corrupt, "%s is truncated", name)
		case !s3client.Temporary(err):
			return b.explain("read", name, err)
		case s3client.Throttled(err) || !b.readsOtherThan(ctx, name):
			strikes = 0
			b.noteUnsteady()
		default:
			strikes++
		}
		if strikes >= b.strikesNeeded(name) {
			b.unreadable.Store(name, true)
			return errs.WrapKind("", errs.Corrupt, fmt.Errorf("%s %w", name, ErrUnreadable))
		}
		if attempt == s3client.AttemptsMax {
			return b.explain("read", name, err)
		}
		if !s3client.PauseAfter(ctx, attempt, err) {
			return ctx.Err()
		}
	}
}

func (b *bucket) noteUnsteady() { b.unsteadyAt.Store(time.Now().UnixNano()) }

func (b *bucket) strikesNeeded(name string) int {
	if time.Since(time.Unix(0, b.unsteadyAt.Load())) < unsteadyFor {
		return s3client.AttemptsMax
	}
	if _, known := b.unreadable.Load(name); known {
		return strikesKnown
	}
	return strikesNew
}

// readsOtherThan reports whether the server delivers another of the files that it has listed.
func (b *bucket) readsOtherThan(ctx context.Context, name string) bool {
	var others []string
	b.mu.Lock()
	for other := range b.versions {
		if _, bad := b.unreadable.Load(other); other != name && !bad {
			others = append(others, other)
		}
		if len(others) == controlFiles {
			break
		}
	}
	b.mu.Unlock()
	for _, other := range others {
		if b.readOnce(ctx, other, make([]byte, 1), 0) == nil {
			return true
		}
	}
	return false
}

func (b *bucket) readOnce(ctx context.Context, name string, dst []byte, offset int64) error {
	client := b.s3.Client
	resp, err := client.Send(ctx, s3client.Request{
		Method: http.MethodGet, Region: client.RegionOf(ctx, b.Bucket), Bucket: b.Bucket, Key: b.Prefix + name,
		Query:  s3client.VersionQuery("", b.versionOf(name)),
		Header: http.Header{"Range": {fmt.Sprintf("bytes=%d-%d", offset, offset+int64(len(dst))-1)}},
	})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusPartialContent && (offset > 0 || resp.Header.Get("Etag") == "") {
		return client.Garbled("a range of an object", nil)
	}
	if resp.ContentLength >= 0 && resp.ContentLength < int64(len(dst)) {
		return errTruncated
	}
	if _, err = io.ReadFull(resp.Body, dst); errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
