package bucketcmd

// Objects can be public by their own ACLs, which no bucket policy shows or takes back.

import (
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"minikv/internal/client/s3client"
)

// aclsParallel is the number of ACLs that are read at once.
const aclsParallel = 16

// ignorePublicACLs adds IgnorePublicAcls to a bucket's public access block.
func ignorePublicACLs(ctx context.Context, b *s3client.Bucket) error {
	return editDocument(ctx, b, blockName, func(old []byte, _ http.Header) ([]byte, error) {
		var block struct {
			XMLName xml.Name `xml:"PublicAccessBlockConfiguration"`

			BlockPublicAcls, IgnorePublicAcls, BlockPublicPolicy, RestrictPublicBuckets bool
		}
		if err := decodeXML(old, &block); err != nil {
			return nil, err
		}
		block.IgnorePublicAcls = true
		return xml.Marshal(block)
	})
}

// publicObjectError ends the search for a public object.
type publicObjectError string

func (e publicObjectError) Error() string {
	return fmt.Sprintf("the public ACL of the object %q", string(e))
}

// checkObjectACLs returns an error unless it can show that no version below the prefix is public.
func checkObjectACLs(ctx context.Context, b *s3client.Bucket, prefix string) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(aclsParallel)
	group.Go(func() error {
		for listing := b.Versions(s3client.ListOptions{Prefix: prefix}); ; {
			page, err := listing.Next(ctx)
			if err != nil {
				return err
			}
			for _, e := range page {
				group.Go(func() error { return checkObjectACL(ctx, b, e) })
			}
			if !listing.More() {
				return nil
			}
		}
	})
	return group.Wait()
}

func checkObjectACL(ctx context.Context, b *s3client.Bucket, e s3client.Entry) error {
	if e.Marker {
		return nil
	}
	var acl struct {
		Groups []string `xml:"AccessControlList>Grant>Grantee>URI"`
	}
	text, err := b.Properties(e, nil).Read(ctx, aclName)
	if s3client.Status(err) == http.StatusNotFound {
		return nil
	}
	if err != nil {
		return err
	}
	if err := decodeXML(text, &acl); err != nil {
		return err
	}
	if slices.ContainsFunc(acl.Groups, func(uri string) bool { return strings.Contains(uri, "/groups/global/") }) {
		return publicObjectError(e.Key)
	}
	return nil
}
