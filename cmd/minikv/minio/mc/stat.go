package mc

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
)

func (s *session) stat() *cobra.Command {
	var recursive bool
	c := command("stat ALIAS/BUCKET[/KEY] ...", "Describe buckets and objects", 1, -1, func(ctx context.Context, args []string) error {
		return s.forEachArg(ctx, args, "stat", func(ctx context.Context, p place) error {
			if p.key == "" && !recursive {
				return s.statBucket(ctx, p)
			}
			if !recursive {
				one, err := p.describe(ctx)
				if err != nil {
					return err
				}
				if !one.mode.IsDir() {
					return s.statObject(ctx, p, one.rel)
				}
			}
			found := p.key == ""
			err := p.walk(ctx, scope{recursive: recursive}, func(i item) error {
				found = true
				name := cmp.Or(strings.TrimPrefix(i.key, parent(p.key)), "/")
				if !i.mode.IsDir() {
					return s.statObject(ctx, i.place, name)
				}
				s.printResult(fields{"name": name, "size": 0, "type": "folder"}, "Name      : %s\nType      : folder\n", name)
				return nil
			})
			if err == nil && !found {
				return errNoObject
			}
			return err
		})
	})
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "describe every object whose key starts with KEY")
	return c
}

func (s *session) statBucket(ctx context.Context, p place) error {
	out, err := p.store.s3.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &p.bucket})
	if err != nil {
		return replaceNotFound(err, fmt.Errorf("Bucket `%s` does not exist", p.bucket))
	}
	s.printResult(fields{"name": p.bucket, "type": "folder", "url": p.store.URL + "/" + p.bucket},
		"Name      : %s\nType      : folder\nLocation  : %s", p.bucket+"/", cmp.Or(aws.ToString(out.BucketRegion), "us-east-1"))
	return nil
}

func (s *session) statObject(ctx context.Context, p place, name string) error {
	out, err := p.head(ctx, "")
	if err != nil {
		return err
	}
	kind := "file"
	etag := strings.Trim(aws.ToString(out.ETag), `"`)
	if strings.HasSuffix(name, "/") {
		kind = "folder"
	}
	text := fmt.Sprintf("Name      : %s\nDate      : %s\nSize      : %s\nETag      : %s\n",
		name, formatTime(out.LastModified), spacedSize(aws.ToInt64(out.ContentLength)), etag)
	if out.VersionId != nil {
		text += "VersionID : " + *out.VersionId + "\n"
	}
	text += "Type      : " + kind + "\nMetadata  :\n"
	h := objectcmd.StoredHeaders(out.ResultMetadata)
	meta := map[string]string{}
	if out.StorageClass != "" {
		h.Set("X-Amz-Storage-Class", string(out.StorageClass))
	}
	for _, header := range slices.Sorted(maps.Keys(h)) {
		meta[header] = h.Get(header)
		text += fmt.Sprintf("  %s: %s\n", header, h.Get(header))
	}
	s.printResult(fields{"name": name, "lastModified": out.LastModified, "size": out.ContentLength, "etag": etag, "type": kind,
		"metadata": meta, "versionID": aws.ToString(out.VersionId)}, "%s", text)
	return nil
}
