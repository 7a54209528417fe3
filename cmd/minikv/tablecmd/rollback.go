package tablecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"

	"minikv/internal/client/s3client"
	"minikv/internal/iceberg"
)

var errChanged = errors.New("it was changed during the rollback, and keeps that change; stop its writers, and run the command again")

// RollBack carries out a step, unless the entry has changed since the plan.
//
// The table gets a copy of the old file, with a number above all others. If the entry pointed to
// the old file itself, new commits would repeat the numbers of the abandoned ones, and a later
// rollback could not tell which were current. S3 cannot write the copy and the entry atomically, so
// the copy is marked last: a file that never became current never counts.
func (w Warehouse) RollBack(ctx context.Context, s Step) error {
	m, err := w.readMetadata(ctx, s.entry.Entry, s.To)
	if err != nil {
		return err
	}
	written, err := w.put(ctx, s.copyKey, m.JSON(), http.Header{})
	if err != nil {
		return err
	}
	if err := w.pointTo(ctx, s.entry, s.copyKey); err != nil {
		return err
	}
	mark := http.Header{"If-Match": {written.Get("Etag")}}
	mark.Set(markHeader, s.entry.History)
	if _, err := w.put(ctx, s.copyKey, m.JSON(), mark); err != nil {
		return fmt.Errorf("it was rolled back, but later rollbacks cannot see that until you run the command again: %w", err)
	}
	return nil
}

func (w Warehouse) pointTo(ctx context.Context, e entry, key string) error {
	e.Metadata = key
	_, err := w.put(ctx, e.id.Key(), e.Encode(), http.Header{"If-Match": {e.etag}})
	if s3client.Code(err) == "NoSuchKey" {
		return errChanged
	}
	if s3client.Status(err) != http.StatusPreconditionFailed {
		return err
	}
	// A request that is repeated after a lost response fails because of its own first attempt.
	found, _, err := w.read(ctx, e.id.Key(), iceberg.EntryBytesMax)
	if err != nil || bytes.Equal(found, e.Encode()) {
		return err
	}
	return errChanged
}

func (w Warehouse) put(ctx context.Context, key string, body []byte, h http.Header) (http.Header, error) {
	h.Set("Content-Type", "application/json")
	written, err := w.Bucket.Change(ctx, s3client.Request{Method: http.MethodPut, Key: key, Header: h, Body: string(body)})
	if err != nil {
		return nil, fmt.Errorf("writing %s: %w", key, err)
	}
	return written, nil
}
