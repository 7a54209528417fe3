package transfer

// This file is the client of the admin call that package keystream describes.

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/minio/keystream"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
)

// checkImportsKeys returns an error that says why the server would refuse sendKey, if it would.
func (s *S3) checkImportsKeys(ctx context.Context) error {
	if s.product() != productMinikv {
		return fmt.Errorf("%s is not the S3 API of a minikv server", s)
	}
	err := s.admin(ctx, minioadmin.Call{Method: http.MethodGet, Path: keystream.Call}, nil)
	switch status := Status(err); {
	case status == http.StatusForbidden, errors.Is(err, errNoCredentials):
		return fmt.Errorf("only root can import MinIO's data folder: %w", err)
	case status == http.StatusNotImplemented, status == http.StatusBadRequest, status == http.StatusNotFound:
		return fmt.Errorf("%s runs a release of minikv that cannot import MinIO's data folder: update it first", s)
	}
	return err
}

// keyBufferBytes is the size up to which a key's data is sent from memory.
const keyBufferBytes = 128 << 10

// sendKey has the server compare a key with the versions. With store, it first stores them unless
// it has the key. The server resumes a key, so a request that fails temporarily is repeated.
func (s *S3) sendKey(ctx context.Context, bucket, key string, versions []object.ImportedVersion, store bool) (result keystream.Result, err error) {
	client, err := s.Admin(ctx)
	if err != nil {
		return result, err
	}
	call, size := minioadmin.Call{Method: http.MethodPost, Path: keystream.Call}, uint64(0)
	if store {
		call.Method = http.MethodPut
		for _, v := range versions {
			size += v.Row.Size
		}
	}
	err = s3client.Retry(ctx, func() error {
		secret := keystream.Secret{SecretKey: client.SecretKey, Salt: rand.Text()}
		call.Query = url.Values{"bucket": {bucket}, "key": {key}, "salt": {secret.Salt}}
		write := func(w io.Writer) error { return keystream.Write(w, secret, versions, store) }
		send := func(body io.Reader) error { return client.Stream(ctx, call, body, &result) }
		if size > keyBufferBytes {
			return sendWhileWriting(write, send)
		}
		var body bytes.Buffer
		if err := write(&body); err != nil {
			return s3client.Final{Err: err}
		}
		return send(&body)
	})
	if err == nil && result.Damage != "" {
		err = errs.E("", errs.BadDigest, "%s", result.Damage)
	}
	return result, err
}

// sendWhileWriting connects write to send. If write fails, the body ends normally and the server
// refuses it. Its response shows that it no longer works on the key, which an abort would not.
func sendWhileWriting(write func(io.Writer) error, send func(io.Reader) error) error {
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() { written <- cmp.Or(write(w), w.Close()) }()
	err := send(r)
	_ = r.Close() // Closing a pipe never fails.
	if cause := <-written; cause != nil && !errors.Is(cause, io.ErrClosedPipe) {
		return s3client.Final{Err: cause}
	}
	return err
}

// discardKey removes the versions that a failed sendKey has left.
func (s *S3) discardKey(ctx context.Context, bucket, key string) error {
	call := minioadmin.Call{Method: http.MethodDelete, Path: keystream.Call, Query: url.Values{"bucket": {bucket}, "key": {key}}}
	return s.admin(ctx, call, nil)
}
