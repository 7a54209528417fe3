package bucketcmd

import (
	"context"
	"net/http"
	"net/url"

	"minikv/internal/client/httpclient"
	"minikv/internal/client/s3client"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/ops"
)

// transport lets the client of the admin API use the connections of the S3 client.
type transport s3client.HTTP

func (send transport) RoundTrip(r *http.Request) (*http.Response, error) { return send(r) }

// readSlashes returns the rule for leading slashes. It is unknown to callers who may not list the
// bucket, and on older servers.
func readSlashes(ctx context.Context, b *s3client.Bucket) string {
	sdk := b.Client.SDK.Options()
	if sdk.Credentials == nil {
		return Unknown
	}
	keys, err := sdk.Credentials.Retrieve(ctx)
	if err != nil {
		return Unknown
	}
	web := httpclient.New(httpclient.Options{Transport: transport(sdk.HTTPClient.Do), Redirect: httpclient.NoRedirect})
	admin := minioadmin.Client{
		URL: b.Client.Endpoint(sdk.Region), HTTP: web,
		AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken,
	}
	call := minioadmin.Call{Method: http.MethodGet, Path: "minikv-leading-slashes", Query: url.Values{"bucket": {b.Name}}}
	var settings ops.BucketSettings
	if admin.Do(ctx, call, &settings) != nil {
		return Unknown
	}
	return settings.LeadingSlashes
}
