package mc

import (
	"context"
	"net/url"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// encodedLister asks for listings with URL-encoded keys, because XML cannot hold every character
// of a key, and returns them decoded.
type encodedLister struct{ client *s3.Client }

func (l encodedLister) ListObjectsV2(
	ctx context.Context, in *s3.ListObjectsV2Input, options ...func(*s3.Options),
) (*s3.ListObjectsV2Output, error) {
	in.EncodingType = types.EncodingTypeUrl
	page, err := l.client.ListObjectsV2(ctx, in, options...)
	if err != nil || page.EncodingType != types.EncodingTypeUrl {
		return page, err
	}
	var keys []*string
	for _, o := range page.Contents {
		keys = append(keys, o.Key)
	}
	return page, decodeKeys(keys, page.CommonPrefixes)
}

func (l encodedLister) ListObjectVersions(
	ctx context.Context, in *s3.ListObjectVersionsInput, options ...func(*s3.Options),
) (*s3.ListObjectVersionsOutput, error) {
	in.EncodingType = types.EncodingTypeUrl
	page, err := l.client.ListObjectVersions(ctx, in, options...)
	if err != nil || page.EncodingType != types.EncodingTypeUrl {
		return page, err
	}
	keys := []*string{page.NextKeyMarker}
	for _, o := range page.Versions {
		keys = append(keys, o.Key)
	}
	for _, o := range page.DeleteMarkers {
		keys = append(keys, o.Key)
	}
	return page, decodeKeys(keys, page.CommonPrefixes)
}

// decodeKeys decodes keys and prefixes in place.
func decodeKeys(keys []*string, prefixes []types.CommonPrefix) (err error) {
	for _, c := range prefixes {
		keys = append(keys, c.Prefix)
	}
	for _, key := range keys {
		if key == nil {
			continue
		}
		if *key, err = url.QueryUnescape(*key); err != nil {
			return err
		}
	}
	return nil
}
