package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/throttle"
)

const (
	// uploadAttempts limits how often a sync uploads a file that keeps changing.
	uploadAttempts = 3
	// rewritePause lets the program that rewrites a file finish. It grows with each attempt.
	rewritePause = time.Second
)

// bufferedBytesMax is the largest file that is read into memory at once, which saves system calls.
const bufferedBytesMax = 256 << 10

func (r *Run) upload(ctx context.Context, c *Copy, item *Result) error {
	if item.Source == Stream {
		_, err := r.put(ctx, c, item, c.In, typeHeader(item.Target))
		return err
	}
	for attempt := 1; ; attempt++ {
		err := r.uploadFile(ctx, c, item, attempt > 1)
		if !errors.Is(err, errChanged) || c.Mode == Move || attempt == uploadAttempts {
			return err
		}
		throttle.NoteRetry(ctx, fmt.Errorf("%s: %w", item.Source, err))
		if err := throttle.Sleep(ctx, time.Duration(attempt)*rewritePause); err != nil {
			return err
		}
	}
}

func (r *Run) uploadFile(ctx context.Context, c *Copy, item *Result, wasRewritten bool) error {
	_, err := regularFileState(item.content.Key)
	isStream := c.Mode == Plain && errors.Is(err, errSpecialFile)
	if err != nil && !isStream {
		return err
	}
	f, err := os.Open(item.content.Key)
	if err != nil {
		return err
	}
	defer f.Close()
	if isStream {
		_, err := r.put(ctx, c, item, ReadStream(ctx, f), typeHeader(item.Source))
		return err
	}
	file, err := newSteadyFile(f)
	if err != nil {
		return err
	}
	file.mustRest = wasRewritten
	if file.mustRest && !file.isUntouched() {
		return errChanged
	}
	item.seen, item.Size = file.opened, file.opened.size
	r.restart(item)
	etag, err := r.sendRegularFile(ctx, c, item, file)
	if err == nil && file.isUntouched() {
		r.record.add(item, state{size: item.Size, etag: etag})
	}
	return err
}

func (r *Run) sendRegularFile(ctx context.Context, c *Copy, item *Result, file *steadyFile) (etag string, err error) {
	if item.Size <= bufferedBytesMax {
		return r.put(ctx, c, item, file.contents(), typeHeader(item.Source))
	}
	etag, err = r.sendFile(ctx, item, file, c.uploadOf(item, typeHeader(item.Source)))
	// The file is read once to sign a request, and again to send it.
	if code := s3client.Code(err); code == "XAmzContentSHA256Mismatch" || code == "BadDigest" {
		return "", errChanged
	}
	return etag, err
}

func typeHeader(p Path) http.Header { return http.Header{"Content-Type": {ContentType(p.Key)}} }
