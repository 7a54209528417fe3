package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"

	"minikv/internal/client/s3client"
	"minikv/internal/throttle"
)

// uploadAttempts limits how often a sync uploads a file that keeps changing.
const uploadAttempts = 3

// bufferedBytesMax is the largest file that is read into memory at once, which saves system calls.
const bufferedBytesMax = 256 << 10

func (r *Run) upload(ctx context.Context, c *Copy, item *Result) error {
	if item.Source == Stream {
		_, err := r.put(ctx, c, item, c.In, typeHeader(item.Target))
		return err
	}
	for attempt := 1; ; attempt++ {
		err := r.uploadFile(ctx, c, item)
		if !errors.Is(err, errChanged) || c.Mode == Move || attempt == uploadAttempts {
			return err
		}
		throttle.NoteRetry(ctx, fmt.Errorf("%s: %w", item.Source, err))
	}
}

func (r *Run) uploadFile(ctx context.Context, c *Copy, item *Result) error {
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
