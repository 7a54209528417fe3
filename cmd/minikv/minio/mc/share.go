package mc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
)

const shareMax = 7 * 24 * time.Hour

// share returns the command that creates presigned URLs.
func (s *session) share() *cobra.Command {
	link := func(use, short string, run func(context.Context, place, time.Duration) error) *cobra.Command {
		expire := duration(shareMax)
		c := command(use+" ALIAS/BUCKET/KEY ...", short, 1, -1, func(ctx context.Context, args []string) error {
			d := time.Duration(expire)
			if d < time.Second || d > shareMax {
				return fmt.Errorf("--expire %s is out of range: a URL works for 1 second to 7 days", d)
			}
			return s.forEachArg(ctx, args, "share", func(ctx context.Context, p place) error { return run(ctx, p, d) })
		})
		c.Flags().VarP(&expire, "expire", "E", "how long it works")
		return c
	}
	return group("share", "URLs that work for a while",
		link("download", "Make a URL to fetch an object", s.shareDownload), link("upload", "Make a URL to PUT an object", s.shareUpload))
}

// shareDownload prints a presigned download URL for an object, or for each object in a folder.
func (s *session) shareDownload(ctx context.Context, p place, expire time.Duration) error {
	share := func(i item) error {
		if i.mode.IsDir() {
			return nil
		}
		address, err := i.downloadURL(ctx, "", expire)
		if err == nil {
			s.printShare(i.place, address, expire)
		}
		return err
	}
	one, err := p.describe(ctx)
	switch {
	case errors.Is(err, errNoObject):
		return err
	case err == nil && one.mode.IsDir():
		return p.asFolder().walk(ctx, scope{}, share)
	}
	// Sign the URL even if the lookup failed. Signing needs no server, and the URL may be meant for
	// clients that can reach it.
	return share(item{place: p})
}

func (p place) downloadURL(ctx context.Context, version string, expire time.Duration) (string, error) {
	r, err := s3.NewPresignClient(p.store.s3).PresignGetObject(ctx,
		&s3.GetObjectInput{Bucket: &p.bucket, Key: &p.key, VersionId: objectcmd.Optional(version)}, s3.WithPresignExpires(expire))
	if err != nil {
		return "", err
	}
	return r.URL, nil
}

func (s *session) shareUpload(ctx context.Context, p place, expire time.Duration) error {
	if p.key == "" {
		return errNoKey
	}
	in := &s3.PutObjectInput{Bucket: &p.bucket, Key: &p.key}
	r, err := s3.NewPresignClient(p.store.s3).PresignPutObject(ctx, in, s3.WithPresignExpires(expire))
	if err == nil {
		s.printShare(p, r.URL, expire)
	}
	return err
}

func (s *session) printShare(p place, address string, expire time.Duration) {
	plainURL := p.store.URL + "/" + p.bucket + "/" + p.key
	s.printResult(fields{"url": plainURL, "share": address, "timeLeft": expire}, "URL: %s\nExpire: %s\nShare: %s\n", plainURL, expire, address)
}
