package minioapi

// This file serves the call with which `minikv import` sends the keys of MinIO's data folder.
// Package keystream describes it.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/minio/keystream"
	"minikv/internal/object"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// Names implements request.Handler.
func (c *call) Names() (bucket, key string) { return string(c.bucket), string(c.key) }

// serveImportKey is restricted to root, because an imported version has any time and lock, and
// bypasses the bucket's policy, quota and default retention.
func (c *call) serveImportKey(query string) error {
	if err := c.RequireSignature(c.verifier, sigv4.ServiceS3); err != nil {
		return err
	}
	if err := c.LimitRate(); err != nil {
		return err
	}
	c.Operation = "MinIOAdmin:" + keystream.Call
	switch method := c.HTTP.Method; {
	case !c.Account.Operator():
		return s3.NewError(s3.CodeAccessDenied, "This operation requires root credentials.")
	case method == http.MethodGet:
		c.SendEmpty(http.StatusNoContent)
		return nil
	}
	params, err := url.ParseQuery(query)
	if err != nil {
		return s3.NewError(s3.CodeInvalidArgument, "Cannot parse the query string.")
	}
	if c.bucket, err = object.ParseBucket(params.Get("bucket")); err != nil {
		return err
	}
	if c.key, err = s3.CheckKey(params.Get("key")); err != nil {
		return err
	}
	switch c.HTTP.Method {
	case http.MethodPut, http.MethodPost:
		return c.receiveKey(keystream.Secret{SecretKey: c.Found.Secret, Salt: params.Get("salt")})
	case http.MethodDelete:
		if err = c.Port.Objects.DiscardImport(c.HTTP.Context(), string(c.bucket), string(c.key)); err == nil {
			c.SendEmpty(http.StatusNoContent)
		}
		return err
	}
	return s3.NewError(s3.CodeMethodNotAllowed, "")
}

func (c *call) receiveKey(secret keystream.Secret) error {
	body := c.Wire()
	versions, err := keystream.Read(body, secret)
	if err != nil {
		return err
	}
	var result keystream.Result
	if c.HTTP.Method == http.MethodPut {
		if result, err = c.importKey(versions); err != nil {
			return err
		}
	}
	stored, err := c.storedVersions(len(versions) + 1)
	if err != nil {
		return err
	}
	if result.Difference = difference(versions, stored); result.Difference != "" {
		result.Newer = len(stored) == 0 || stored[0].ModifiedMs > versions[len(versions)-1].Row.ModifiedMs
	}
	// A client that is still sending could miss the response.
	if _, err := io.Copy(io.Discard, body); err != nil {
		return err
	}
	text, err := json.Marshal(result)
	if err == nil {
		c.SendAs(s3port.JSON, http.StatusOK, text)
	}
	return err
}

func (c *call) importKey(versions []object.ImportedVersion) (keystream.Result, error) {
	err := c.Port.Objects.ImportKey(c.HTTP.Context(), objects.ImportRequest{Bucket: string(c.bucket), Key: string(c.key), Versions: versions})
	switch {
	case errs.Is(err, errs.Precondition): // The bucket has the key.
		return keystream.Result{}, nil
	case errs.Is(err, errs.SourceChanged):
		err = s3.NewError(s3.CodeInvalidRequest, "The bucket reads through to an origin. Run `minikv origin end` first, or import into another bucket.")
	case errs.Is(err, errs.Conflict): // An earlier request for the key still runs, so the client should retry.
		err = errs.WrapKind("", errs.Unavailable, err)
	case errs.Is(err, errs.BadDigest):
		return keystream.Result{Damage: errs.Message(err)}, nil
	}
	return keystream.Result{Copied: true}, err
}

// versionsPage is how many versions are read at a time.
const versionsPage = 1000

// storedVersions returns at most limit versions of the call's key, newest first.
func (c *call) storedVersions(limit int) (rows []*metapb.ObjectRow, err error) {
	ask := c.ask(iam.ListBucketVersions, c.bucket)
	for q := (&metapb.ListVersionsQuery{Prefix: string(c.key)}); len(rows) < limit; {
		q.Limit = uint32(min(limit-len(rows), versionsPage))
		page, err := c.Port.Objects.ListVersions(c.HTTP.Context(), ask, q)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Entries {
			if e.Key != string(c.key) {
				return rows, nil
			}
			rows = append(rows, e.Row)
			q.After, q.AfterVersion = e.Key, e.Row.Version
		}
		if !page.Truncated || len(page.Entries) == 0 {
			break
		}
	}
	return rows, nil
}

// difference describes the first difference between the folder's versions of a key, oldest first,
// and the stored ones, newest first. It returns "" if there is none.
func difference(versions []object.ImportedVersion, stored []*metapb.ObjectRow) string {
	for i, here := range stored {
		id := object.VersionID(here)
		if i == len(versions) {
			return "the folder does not have the version " + id
		}
		there := versions[len(versions)-1-i].Row
		if id != object.VersionID(there) {
			return fmt.Sprintf("the target has the version %s where the folder has %s", id, object.VersionID(there))
		}
		if what := differingProperty(there, here); what != "" {
			return fmt.Sprintf("the version %s has %s", id, what)
		}
	}
	if lacking := len(versions) - len(stored); lacking > 0 {
		return "the target does not have the version " + object.VersionID(versions[lacking-1].Row)
	}
	return ""
}

// differingProperty allows the stored version a checksum and an encryption that the folder's lacks.
func differingProperty(there, here *metapb.ObjectRow) string {
	sameETag := bytes.Equal(there.Etag, here.Etag) && there.EtagParts == here.EtagParts
	switch {
	case there.DeleteMarker != here.DeleteMarker, there.Size != here.Size, !sameETag:
		return "other content"
	case there.ModifiedMs != here.ModifiedMs:
		return "another modification time"
	case there.Checksum != nil && !proto.Equal(there.Checksum, here.Checksum):
		return "another checksum"
	case !same(there.Attributes, here.Attributes):
		return "other metadata"
	case !slices.EqualFunc(there.Tags, here.Tags, same):
		return "other tags"
	case !same(there.Lock, here.Lock):
		return "another retention or legal hold"
	case there.Seal != nil && there.Seal.Kind != here.Seal.GetKind():
		return "another encryption"
	}
	return ""
}

// same is like proto.Equal, but an empty message equals a missing one.
func same[M proto.Message](a, b M) bool { return proto.Equal(a, b) || proto.Size(a)+proto.Size(b) == 0 }
