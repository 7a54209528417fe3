package bucketcmd

import (
	"bytes"
	"context"
	"encoding/xml"
	"net/http"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/object"
	"minikv/internal/throttle"
)

const (
	// conflictsMax limits the attempts of an edit. In each conflict, another writer has succeeded.
	conflictsMax  = 30
	conflictPause = 50 * time.Millisecond
)

func readDocument(ctx context.Context, b *s3client.Bucket, name string) ([]byte, error) {
	return b.Properties(s3client.Entry{}, nil).Read(ctx, name)
}

// writeDocument stores a subresource, or deletes it if text is empty.
func writeDocument(ctx context.Context, b *s3client.Bucket, name string, text []byte, h http.Header) error {
	q := s3client.Request{Method: http.MethodPut, Query: s3client.VersionQuery(name, ""), Header: h, Body: string(text)}
	if len(text) == 0 {
		q.Method = http.MethodDelete
	}
	_, err := b.Change(ctx, q)
	return err
}

// editor returns the new text of a document, and adds the headers that belong to it.
type editor func(old []byte, h http.Header) ([]byte, error)

// editDocument changes a subresource, and begins again if somebody else has changed it meanwhile.
func editDocument(ctx context.Context, b *s3client.Bucket, name string, edit editor) error {
	for conflicts := 0; ; conflicts++ {
		old, err := readDocument(ctx, b, name)
		if err != nil {
			return err
		}
		h := http.Header{object.IfDocumentHeader: {object.DocumentDigest(old)}}
		text, err := edit(old, h)
		if err != nil || bytes.Equal(text, old) {
			return err
		}
		err = writeDocument(ctx, b, name, text, h)
		if s3client.Status(err) != http.StatusPreconditionFailed || conflicts == conflictsMax {
			return err
		}
		if err := throttle.Sleep(ctx, throttle.Jitter(conflictPause)); err != nil {
			return err
		}
	}
}

// decodeXML leaves into unchanged if there is no document.
func decodeXML(text []byte, into any) error {
	if len(text) == 0 {
		return nil
	}
	return xml.Unmarshal(text, into)
}
