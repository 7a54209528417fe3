package minio

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"minikv/internal/client/httpclient"
	"minikv/internal/client/s3client"
	"minikv/internal/node/datadir"
)

// makeBucket creates a bucket with an ordinary S3 request to this process's server. It reports
// whether the bucket exists afterwards.
func (p *plan) makeBucket(ctx context.Context, name string) bool {
	keys := datadir.Credentials{AccessKey: p.settings[rootUser], SecretKey: p.settings[rootPassword]}
	if keys.AccessKey == "" {
		keys, _ = datadir.StoredCredentials(p.data) // After an error, the request fails and is repeated.
	}
	root := s3client.Static(keys.AccessKey, keys.SecretKey, "")
	client := s3client.New(s3client.Config{URL: p.localURL(""), Credentials: root, HTTP: p.client().Do})
	a, err := client.Send(ctx, s3client.Request{Method: http.MethodPut, Bucket: name})
	if err != nil {
		return s3client.Status(err) == http.StatusConflict
	}
	return a.Body.Close() == nil
}

// localURL returns the URL of a path on the S3 port of this process's server.
func (p *plan) localURL(path string) string {
	host, port, _ := net.SplitHostPort(p.settings["MINIKV_S3"]) // newPlan has validated the address.
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return p.scheme() + "://" + net.JoinHostPort(host, port) + path
}

// client returns an HTTP client for requests to this process's own server. It does not verify the
// certificate, which is issued for external names. That is safe because the requests contain no
// secrets.
func (p *plan) client() *http.Client {
	return httpclient.New(httpclient.Options{TLS: &tls.Config{InsecureSkipVerify: true}, NoKeepAlive: true, Timeout: 30 * time.Second})
}
