//go:build e2e && long

package miniofolder

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/minio/minioadmin"
	"minikv/sigv4"
)

// client sends plain signed requests, so that tests see every header as the server wrote it.
type client struct {
	t                *testing.T
	url, key, secret string
	http             *http.Client
	omitsMD5         bool
}

func rootClient(t *testing.T, n *harness.Node) client {
	transport := &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 8}
	t.Cleanup(transport.CloseIdleConnections)
	return client{t, n.S3, harness.RootUser, harness.RootPassword, &http.Client{Transport: transport, Timeout: patience}, false}
}

type response struct {
	status int
	header http.Header
	body   []byte
}

func (r response) versionID() string { return cmp.Or(r.header.Get("X-Amz-Version-Id"), "null") }

func escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// try sends a request for "BUCKET/KEY?QUERY". The key is not escaped, and has no question mark.
// Each header is "Name: value".
func (c client) try(method, target string, body []byte, headers ...string) (response, error) {
	path, query, _ := strings.Cut(target, "?")
	q, err := http.NewRequestWithContext(c.t.Context(), method, c.url+"/"+strings.ReplaceAll(escape(path), "%2F", "/"), bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	q.URL.RawQuery = query
	q.Close = c.key != harness.RootUser // MinIO can reset a connection after it has refused a request.
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		q.Header.Set(name, value)
	}
	if body != nil && !c.omitsMD5 {
		sum := md5.Sum(body)
		q.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	if c.key != "" {
		signer := sigv4.Signer{AccessKey: c.key, SecretKey: c.secret, Region: "us-east-1", Service: sigv4.ServiceS3}
		if _, err := signer.Sign(q, sigv4.UnsignedPayload, time.Now()); err != nil {
			return response{}, err
		}
	}
	a, err := c.http.Do(q)
	if err != nil {
		return response{}, err
	}
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	return response{a.StatusCode, a.Header, text}, err
}

// send requires a response with any status.
func (c client) send(method, target string, body []byte, headers ...string) response {
	c.t.Helper()
	r, err := c.try(method, target, body, headers...)
	require.NoError(c.t, err, "%s %q", method, target)
	return r
}

// must requires success.
func (c client) must(method, target string, body []byte, headers ...string) response {
	c.t.Helper()
	r := c.send(method, target, body, headers...)
	require.Less(c.t, r.status, 300, "%s %q %q: %s", method, target, headers, r.body)
	return r
}

func (c client) put(target, body string, headers ...string) response {
	c.t.Helper()
	return c.must("PUT", target, []byte(body), headers...)
}

func (c client) decode(r response, into any) {
	c.t.Helper()
	require.NoError(c.t, xml.Unmarshal(r.body, into), "%s", r.body)
}

func (c client) versioning(bucket, status string) {
	c.t.Helper()
	c.put(bucket+"?versioning", "<VersioningConfiguration><Status>"+status+"</Status></VersioningConfiguration>")
}

func (c client) admin(method, path string, query url.Values, body, into any) {
	c.t.Helper()
	admin := minioadmin.Client{URL: c.url, AccessKey: c.key, SecretKey: c.secret, HTTP: c.http}
	require.NoError(c.t, admin.Do(c.t.Context(), minioadmin.Call{Method: method, Path: path, Query: query, Body: body}, into), path)
}

func checksum(algorithm string, data []byte) string {
	h := map[string]hash.Hash{
		"CRC32": crc32.NewIEEE(), "CRC32C": crc32.New(crc32.MakeTable(crc32.Castagnoli)), "SHA1": sha1.New(), "SHA256": sha256.New(),
		"CRC64NVME": crc64.New(crc64.MakeTable(0x9a6c9329ac4bc9b5)),
	}[algorithm]
	h.Write(data)
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

func checksumHeader(algorithm string, data []byte) string {
	return "X-Amz-Checksum-" + algorithm + ": " + checksum(algorithm, data)
}

// upload stores parts under their numbers, with checksums unless algorithm is empty.
func (c client) upload(path string, parts map[int][]byte, algorithm string, headers ...string) response {
	c.t.Helper()
	var final []string
	if slices.Contains(headers, fullObject) {
		final = append(final, fullObject)
	}
	if algorithm != "" {
		headers = append(slices.Clip(headers), "X-Amz-Checksum-Algorithm: "+algorithm)
	}
	var upload struct {
		ID string `xml:"UploadId"`
	}
	c.decode(c.must("POST", path+"?uploads", nil, headers...), &upload)
	target, list := path+"?uploadId="+escape(upload.ID), ""
	var whole []byte
	for _, number := range slices.Sorted(maps.Keys(parts)) {
		var sum []string
		list += fmt.Sprintf("<Part><PartNumber>%d</PartNumber>", number)
		if algorithm != "" {
			sum = append(sum, checksumHeader(algorithm, parts[number]))
			list += fmt.Sprintf("<Checksum%s>%s</Checksum%[1]s>", algorithm, checksum(algorithm, parts[number]))
		}
		r := c.must("PUT", fmt.Sprint(target, "&partNumber=", number), parts[number], sum...)
		list, whole = list+"<ETag>"+r.header.Get("ETag")+"</ETag></Part>", append(whole, parts[number]...)
	}
	if final != nil {
		final = append(final, checksumHeader(algorithm, whole))
	}
	r := c.must("POST", target, []byte("<CompleteMultipartUpload>"+list+"</CompleteMultipartUpload>"), final...)
	require.NotContains(c.t, string(r.body), "<Error>")
	return r
}
