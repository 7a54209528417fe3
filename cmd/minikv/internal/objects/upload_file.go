package objects

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	"minikv/internal/pace"
	"minikv/internal/s3client"
)

// uploadAttempts limits how often a sync uploads a file that keeps changing.
const uploadAttempts = 3

// bufferedBytesMax is the largest file that is read into memory at once, which saves system calls.
const bufferedBytesMax = 256 << 10

// FixedLength returns a reader that ends at the present size of a regular file, so that a growing
// file has a definite upload. A file of size 0 is read to its end, because those in /proc have
// contents.
func FixedLength(f *os.File) (body io.Reader, size int64, err error) {
	st, err := f.Stat()
	if err != nil || st.Size() == 0 {
		return f, 0, err
	}
	return io.NewSectionReader(f, 0, st.Size()), st.Size(), nil
}

func (r *Run) upload(ctx context.Context, c *Copy, item *Result) error {
	if item.Source == Stream {
		return r.put(ctx, c, item, c.In, typeHeader(item.Target))
	}
	if c.Mode != Sync || c.NoClobber {
		return r.uploadFile(ctx, c, item)
	}
	// An edit during the upload is older than the object, so a later sync would not notice it.
	for range uploadAttempts {
		err := r.uploadFile(ctx, c, item)
		if errors.Is(err, errChanged) {
			pace.NoteRetry(ctx, fmt.Errorf("%s: %w", item.Source, err))
			continue
		}
		if err != nil || !item.wasRewritten() {
			return err
		}
	}
	return errChanged
}

func (r *Run) uploadFile(ctx context.Context, c *Copy, item *Result) error {
	// The state is read first, so that it reveals a file that is replaced while it is opened.
	seen, err := regularFileState(item.content.Key)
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
		return r.put(ctx, c, item, ReadStream(ctx, f), typeHeader(item.Source))
	}
	body, size, err := FixedLength(f)
	if err != nil {
		return err
	}
	item.seen, item.Size = seen, size
	r.restart(item)
	if size > bufferedBytesMax {
		err := c.explainExisting(r.sendFile(ctx, item, f, c.uploadOf(item, typeHeader(item.Source))))
		if !c.needsBuffering(err) {
			return err
		}
		r.restart(item)
	}
	if c.Mode != Plain {
		body = io.MultiReader(body, rewriteGuard{item})
	}
	return r.put(ctx, c, item, body, typeHeader(item.Source))
}

// needsBuffering reports whether a direct upload has failed because it read the file twice. A file
// that grows may be rewritten too, and cp stores whatever it reads.
func (c *Copy) needsBuffering(err error) bool {
	return s3client.Code(err) == "XAmzContentSHA256Mismatch" || (c.Mode == Plain && errors.Is(err, errChanged))
}

func typeHeader(p Path) http.Header { return http.Header{"Content-Type": {ContentType(p.Key)}} }

// wasRewritten reports whether a source file has changed without growing.
func (item *Result) wasRewritten() bool {
	now, err := regularFileState(item.content.Key)
	return err == nil && now.size <= item.seen.size && !item.seen.unchangedIn(now)
}

// rewriteGuard is an empty reader that follows a file's contents. It fails an upload that may have
// a mixture of old and new contents.
type rewriteGuard struct{ item *Result }

func (g rewriteGuard) Read([]byte) (int, error) {
	if g.item.wasRewritten() {
		return 0, errChanged
	}
	return 0, io.EOF
}
