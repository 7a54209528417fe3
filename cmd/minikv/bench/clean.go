package bench

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/cmd/minikv/bench/wire"
	"minikv/internal/throttle"
)

const (
	cleanTimeout      = 10 * time.Minute
	deleteKeys        = 1000 // keys in one DeleteObjects request, the limit of S3
	deleteTries       = 5
	deleteConnections = 8 // connections that delete concurrently
)

// bucketBackoff and deleteBackoff set the pauses after a failure to remove the bucket and to delete
// objects, respectively.
var (
	bucketBackoff = throttle.Backoff{First: time.Second, Max: 16 * time.Second}
	deleteBackoff = throttle.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}
)

// LeftError reports that the cleanup could not remove all test objects or the bucket.
type LeftError struct{ error }

// Unwrap returns the underlying error.
func (e LeftError) Unwrap() error { return e.error }

// clean deletes the objects that this run wrote, and the bucket if this run created it.
func (s *store) clean(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cleanTimeout)
	defer cancel()
	defer func() {
		for _, c := range s.clients {
			c.disconnect()
		}
	}()
	var all, doubtful []uint64
	for _, c := range s.clients {
		c.disconnect() // an interrupt may have canceled the connection
		all, doubtful = append(all, c.live...), append(doubtful, c.doubtful...)
		c.live, c.doubtful = nil, nil
	}
	err := s.deleteAll(ctx, slices.Concat(all, doubtful))
	for try := range deleteTries {
		if err != nil || !s.ownsBucket {
			break
		}
		_, err = s.bucketRequest(ctx, "remove the bucket "+s.bucketName, http.MethodDelete, "", "")
		var f *Fault
		if !errors.As(err, &f) || f.Code != "BucketNotEmpty" || len(doubtful) == 0 {
			break
		}
		// The bucket is not empty, possibly because a write that seemed to fail took effect late. Wait,
		// and delete those objects again.
		throttle.NoteRetry(ctx, err)
		_ = bucketBackoff.Wait(ctx, try+1)
		err = s.deleteAll(ctx, doubtful)
	}
	if err != nil {
		return LeftError{fmt.Errorf("cannot delete all keys of bucket %s, starting at %q: %w", s.bucketName, s.prefix, err)}
	}
	return nil
}

// deleteAll deletes the objects with the given numbers, up to deleteKeys in each request.
func (s *store) deleteAll(ctx context.Context, all []uint64) error {
	var (
		mu    sync.Mutex
		first error
		wg    sync.WaitGroup
	)
	chunks := slices.Collect(slices.Chunk(all, deleteKeys))
	for _, c := range s.clients[:min(len(s.clients), deleteConnections, len(chunks))] {
		wg.Go(func() {
			for {
				mu.Lock()
				if len(chunks) == 0 || first != nil {
					mu.Unlock()
					return
				}
				chunk := chunks[0]
				chunks = chunks[1:]
				mu.Unlock()
				if err := c.deleteChunk(ctx, chunk); err != nil {
					mu.Lock()
					first = cmp.Or(first, err)
					mu.Unlock()
				}
			}
		})
	}
	wg.Wait()
	return first
}

func (c *client) deleteChunk(ctx context.Context, chunk []uint64) error {
	var b strings.Builder
	b.WriteString("<Delete><Quiet>true</Quiet>")
	for _, n := range chunk {
		b.WriteString("<Object><Key>" + escapeXML(string(c.store.objects.appendKey([]byte(c.store.prefix), n))) + "</Key></Object>")
	}
	b.WriteString("</Delete>")
	body := []byte(b.String())
	sum := md5.Sum(body)
	var err error
	for try := range deleteTries {
		if err = c.connect(ctx); err == nil {
			var answer textSink
			r := wire.Request{Method: http.MethodPost, Path: c.store.bucketPath, Query: "delete=", Body: [][]byte{body},
				MD5: base64.StdEncoding.EncodeToString(sum[:])}
			if _, err = c.send("delete objects", &r, &answer); err == nil {
				if code := xmlElement(answer, "Code"); code != "" {
					err = &Fault{Doing: "delete objects", Status: http.StatusOK, Code: code, Message: xmlElement(answer, "Message")}
				}
			}
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		throttle.NoteRetry(ctx, err)
		_ = deleteBackoff.Wait(ctx, try+1)
	}
	return err
}
