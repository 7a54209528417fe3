package command

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/objectcmd"
	"minikv/gateway/identity"
	"minikv/internal/object"
)

func newPresign(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "presign BUCKET/KEY", Short: "Create a presigned URL for an object", Args: oneArg("BUCKET/KEY"),
		Long: "Create a presigned URL with which anybody can download or upload one object. The URL works " +
			"only as long as your credentials are valid and allowed the request. A warning says if they " +
			"expire before the requested time.",
		Example: "  minikv presign photos/cat.jpg --expires 7d\n" +
			"  minikv presign inbox/report.pdf --method PUT --s3-url https://s3.example.com",
	}
	f := c.Flags()
	expires := e.expiresFlag(c, time.Hour, "lifetime of the URL, at most 7d, or the time at which it ends")
	version := f.String("version-id", "", "version to download instead of the latest one")
	method := f.String("method", "GET", "GET to download, or PUT to upload")
	download := f.Bool("download", false, "make browsers save the object instead of showing it")
	s3URL := f.String("s3-url", "", "URL of the S3 API as the recipient reaches it (MINIKV_S3_ENDPOINT) "+
		"(default: the server's s3-url, or else its S3 port)")
	typeFlags(c, "url", "s3-url")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (a identity.PresignedURL, err error) {
		bucket, key := object.SplitPath(args[0])
		if key == "" {
			return a, usagef("%q has no key; allowed: BUCKET/KEY", args[0])
		}
		if *expires < time.Second || *expires > 7*24*time.Hour {
			return a, usagef("--expires is %s; allowed: 1s to 7d", *expires)
		}
		address := linkAddress(ctx, cl, cmp.Or(*s3URL, os.Getenv("MINIKV_S3_ENDPOINT")))
		err = callAdmin(ctx, cl, "sts/Presign", request{
			"Bucket": bucket, "Key": key, "VersionId": *version, "Method": strings.ToUpper(*method), "Download": *download,
			"DurationSeconds": int(*expires / time.Second), "Endpoint": address.URL,
		}, &a)
		if err != nil {
			return a, err
		}
		e.warnOfGuess(address)
		return a, nil
	}, func(a identity.PresignedURL) error {
		if a.LimitedBy != "" {
			fmt.Fprintf(e.err, "minikv: warning: the URL expires with your %s, at %s\n", a.LimitedBy, a.Expiration)
		}
		_, err := fmt.Fprintln(e.out, a.Url)
		return err
	})
	return c
}

// linkAddress returns the S3 address that the user has named, or else asks the server.
func linkAddress(ctx context.Context, cl *client.Client, named string) objectcmd.Address {
	if named != "" {
		return objectcmd.Address{URL: named}
	}
	node, err := objectcmd.AskNode(ctx, cl.Send, cl.Endpoint())
	if err != nil {
		return objectcmd.Address{} // the endpoint is wrong, which the request for the link reports
	}
	return node.PublicS3(ctx)
}
