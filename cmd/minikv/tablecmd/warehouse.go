// Package tablecmd lists and rolls back Iceberg tables for minikv table. It reads and writes the
// catalog's objects through S3, so it also works on a server whose catalog is off.
//
// Begin reading at [Warehouse.List]. plan.go selects the file to return to, and rollback.go makes
// it current.
package tablecmd

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	"minikv/internal/client/s3client"
	"minikv/internal/iceberg"
	"minikv/internal/iceberg/tablemeta"
)

// metadataBytesMax is the size of the largest batch, which no file of the catalog exceeds.
const metadataBytesMax = 32 << 20

// Warehouse is a bucket with a catalog.
type Warehouse struct{ Bucket *s3client.Bucket }

// read returns the content and the headers of an object of at most limit bytes.
func (w Warehouse) read(ctx context.Context, key string, limit int) (body []byte, h http.Header, err error) {
	err = s3client.Retry(ctx, func() error {
		resp, err := w.Bucket.Client.Send(ctx, s3client.Request{Method: http.MethodGet, Bucket: w.Bucket.Name, Key: key})
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		h = resp.Header
		body, err = io.ReadAll(io.LimitReader(resp.Body, int64(limit)+1))
		return err
	})
	switch {
	case s3client.Code(err) == "NoSuchKey":
		return nil, nil, fmt.Errorf("%s is missing", key)
	case err != nil:
		return nil, nil, fmt.Errorf("reading %s: %w", key, err)
	case len(body) > limit:
		return nil, nil, fmt.Errorf("%s has more than %d bytes", key, limit)
	}
	return body, h, nil
}

// readMetadata reads a metadata file, and checks that it belongs to the entry's table or view.
func (w Warehouse) readMetadata(ctx context.Context, of iceberg.Entry, key string) (*tablemeta.Metadata, error) {
	body, _, err := w.read(ctx, key, metadataBytesMax)
	if err != nil {
		return nil, err
	}
	m, err := tablemeta.Parse(tablemeta.Kind(of.Kind), body)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", key, err)
	}
	if !strings.EqualFold(m.UUID(), of.UUID) {
		return nil, fmt.Errorf("%s has another UUID than the entry", key)
	}
	return m, nil
}
