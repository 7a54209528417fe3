package objectcmd

// RenameObject needs no room in a quota, but it is only the fallback of a move. Unlike a copy, it
// ignores the bucket's default encryption, and keeps the time from which lifecycle rules count.

import (
	"context"
	"net/http"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"minikv/internal/client/s3client"
)

// canRename reports whether RenameObject can stand in for a move. It keeps the ACL, so the object
// must be known to be private.
func (r *Run) canRename(ctx context.Context, c *Copy, item *Result) bool {
	from := item.Source
	if from.Bucket != item.Target.Bucket || len(c.Header) > 0 {
		return false
	}
	acl, err := r.client.SDK.GetObjectAcl(ctx, &s3.GetObjectAclInput{Bucket: &from.Bucket, Key: &from.Key})
	if err != nil || acl.Owner == nil {
		return false
	}
	return !slices.ContainsFunc(acl.Grants, func(g types.Grant) bool {
		return g.Grantee == nil || g.Grantee.ID == nil || *g.Grantee.ID != aws.ToString(acl.Owner.ID)
	})
}

// rename moves an object whose copy has failed with copyErr, which it returns if the bucket does
// not support RenameObject.
func (r *Run) rename(ctx context.Context, c *Copy, item *Result, copyErr error) error {
	in := &s3.RenameObjectInput{
		Bucket:        &item.Target.Bucket,
		Key:           &item.Target.Key,
		RenameSource:  new(httpbinding.EscapePath(item.Source.Key, true)),
		SourceIfMatch: &item.seen.etag,
	}
	if c.NoClobber {
		in.DestinationIfNoneMatch = new("*")
	}
	_, err := r.client.SDK.RenameObject(ctx, in, withHeaders(c.headerFor(item.Target)))
	switch s3client.Status(err) {
	case http.StatusNotImplemented:
		return copyErr
	case http.StatusPreconditionFailed:
		if c.NoClobber && r.targetExists(ctx, item) {
			return errExists
		}
		return errChanged
	}
	return err
}
