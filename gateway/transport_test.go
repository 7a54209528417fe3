package gateway

import (
	"bufio"
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"minikv/sigv4"
)

// headOf returns the request line and headers of req as they are sent on the connection.
func headOf(t *testing.T, req *http.Request) string {
	t.Helper()
	b, err := httputil.DumpRequest(req, false)
	require.NoError(t, err)
	return string(b)
}

func (f *testGateway) dial() (net.Conn, *bufio.Reader) {
	f.t.Helper()
	c, err := f.connect()
	require.NoError(f.t, err)
	f.t.Cleanup(func() { c.Close() })
	require.NoError(f.t, c.SetDeadline(time.Now().Add(time.Minute)))
	return c, bufio.NewReader(c)
}

// signedHead returns the request line and headers of a PUT that is signed as alice, with an
// unsigned payload of length bytes. A negative length omits Content-Length.
func (f *testGateway) signedHead(target string, length int64, header ...string) string {
	f.t.Helper()
	req := f.request("PUT", target, nil, header...)
	req.ContentLength = length
	_, err := sigv4.Signer{AccessKey: aliceKey, SecretKey: aliceSecret, Region: "us-east-1"}.Sign(req, sigv4.UnsignedPayload, time.Now())
	require.NoError(f.t, err)
	head := headOf(f.t, req)
	if length >= 0 && !strings.Contains(head, "\nContent-Length") {
		head = strings.TrimSuffix(head, "\r\n") + fmt.Sprintf("Content-Length: %d\r\n\r\n", length)
	}
	return head
}

func readResponse(t *testing.T, r *bufio.Reader) *testResponse {
	t.Helper()
	resp, err := http.ReadResponse(r, &http.Request{Method: "PUT"})
	require.NoError(t, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	resp.Request = &http.Request{Method: "PUT"}
	return &testResponse{resp, body}
}

func TestHeaderCasing(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	f.expect(200, "", "PUT", "/bkt/k", []byte("x"), "x-amz-meta-Some-Name", "v", "x-amz-tagging", "a=b")
	c, r := f.dial()
	_, err := io.WriteString(c, headOf(t, sign(t, f.request("GET", "/bkt/k", nil, "x-amz-checksum-mode", "ENABLED"), aliceKey, aliceSecret, nil)))
	require.NoError(t, err)
	var lines []string
	for {
		line, err := r.ReadString('\n')
		require.NoError(t, err)
		if line == "\r\n" {
			break
		}
		name, _, _ := strings.Cut(line, ":")
		lines = append(lines, name)
	}
	for _, want := range []string{"ETag", "x-amz-meta-some-name", "x-amz-request-id", "x-amz-id-2", "Last-Modified", "Accept-Ranges",
		"Content-Length", "Content-Type", "x-amz-tagging-count", "x-amz-checksum-crc64nvme", "x-amz-checksum-type", "Server", "Date"} {
		require.Contains(t, lines, want)
	}
}

func TestExpectContinue(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	c, r := f.dial()
	_, err := io.WriteString(c, f.signedHead("/bkt/k", 5, "Expect", "100-continue"))
	require.NoError(t, err)
	resp, err := http.ReadResponse(r, nil)
	require.NoError(t, err)
	require.Equal(t, 100, resp.StatusCode)
	_, err = io.WriteString(c, "hello")
	require.NoError(t, err)
	require.Equal(t, 200, readResponse(t, r).StatusCode)

	for name, head := range map[string]string{
		"signature": strings.Replace(f.signedHead("/bkt/k", 5, "Expect", "100-continue"), "Signature=", "Signature=0", 1),
		"bucket":    f.signedHead("/no-such-bucket/k", 5, "Expect", "100-continue"),
		"header":    f.signedHead("/bkt/k", 5, "Expect", "100-continue", "x-amz-server-side-encryption", "aws:kms:dsse"),
		"checksum":  f.signedHead("/bkt/k", 5, "Expect", "100-continue", "content-md5", "x"),
		"condition": f.signedHead("/bkt/k", 2<<20, "Expect", "100-continue", "if-none-match", "*"),
		"size":      f.signedHead("/bkt/k", 6<<30, "Expect", "100-continue"),
		"upload":    f.signedHead("/bkt/k?partNumber=1&uploadId="+strings.Repeat("0", 32), 5, "Expect", "100-continue"),
	} {
		c, r := f.dial()
		_, err := io.WriteString(c, head)
		require.NoError(t, err)
		a := readResponse(t, r)
		require.GreaterOrEqual(t, a.StatusCode, 400, "%s: the error comes instead of 100", name)
	}
}

// An Expect value other than 100-continue is ignored. net/http alone would respond with a 417 that
// has no request ID.
//
// Source: RFC 9110, section 10.1.1.
func TestUnknownExpectationsAreIgnored(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	c, r := f.dial()
	for _, v := range []string{"200", "", "100-continue, other", "nonsense=1"} {
		head := strings.TrimSuffix(f.signedHead("/bkt/k", 5), "\r\n") + "eXpect: " + v + "\r\n\r\n"
		_, err := io.WriteString(c, head)
		require.NoError(t, err)
		if strings.HasPrefix(v, "100") {
			resp, err := http.ReadResponse(r, nil)
			require.NoError(t, err)
			require.Equal(t, 100, resp.StatusCode)
		}
		_, err = io.WriteString(c, "hello")
		require.NoError(t, err)
		f.want(readResponse(t, r), 200, "")
	}
}

// The gateway sends 100 Continue even for an empty body. net/http alone does not, and botocore then
// misreads the next response on the connection.
func TestExpectContinueOfAnEmptyBody(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	c, r := f.dial()
	for _, want := range []int{200, 404} {
		bucket := map[int]string{200: "/bkt/k", 404: "/no-such-bucket/k"}[want]
		_, err := io.WriteString(c, f.signedHead(bucket, 0, "Expect", "100-continue"))
		require.NoError(t, err)
		resp, err := http.ReadResponse(r, nil)
		require.NoError(t, err)
		require.Equal(t, 100, resp.StatusCode)
		require.Empty(t, resp.Header, "the final answer's header is not told twice")
		a := readResponse(t, r)
		require.Equal(t, want, a.StatusCode)
		require.NotEmpty(t, a.Header.Get("X-Amz-Request-Id"))
	}
}

// lingerTime is how long the server drains a connection after an early error response; see package
// door.
const lingerTime = 2 * time.Second

// A client can read an early error response instead of getting a TCP reset. That holds if it sends
// its whole body before reading, and if it sends Expect: 100-continue but does not wait.
func TestEarlyErrorIsNotReset(t *testing.T) {
	f := newTestGateway(t)
	for good := false; !good; {
		began := time.Now()
		c, r := f.dial()
		_, err := io.WriteString(c, f.signedHead("/no-such-bucket/k", 40<<20))
		require.NoError(t, err)
		_, err = c.Write(make([]byte, 40<<20))
		if time.Since(began) < lingerTime {
			require.NoError(t, err)
			f.want(readResponse(t, r), 404, "NoSuchBucket")
			good = true
		}
	}
	for good := 0; good < 20; {
		began := time.Now()
		c, r := f.dial()
		head := f.signedHead("/no-such-bucket/k", 4<<20, "Expect", "100-continue")
		go func() { // the writes may fail once the server has responded
			_, _ = io.WriteString(c, head)
			_, _ = c.Write(make([]byte, 4<<20))
		}()
		f.want(readResponse(t, r), 404, "NoSuchBucket")
		_, err := r.ReadByte()
		if time.Since(began) >= lingerTime {
			continue // the test stalled for longer than the server lingers
		}
		require.ErrorIs(t, err, io.EOF, "an end, not a reset")
		good++
	}
}

// Up to 256 KiB of an unread body are drained, so that the connection can serve the next request.
func TestKeepAliveAfterEarlyError(t *testing.T) {
	f := newTestGateway(t)
	c, r := f.dial()
	for range 3 {
		_, err := io.WriteString(c, f.signedHead("/no-such-bucket/k", 200<<10))
		require.NoError(t, err)
		_, err = c.Write(make([]byte, 200<<10))
		require.NoError(t, err)
		a := readResponse(t, r)
		require.Equal(t, "NoSuchBucket", a.err(t).Code)
		require.False(t, a.Close)
	}
}

func TestBodyLengthRules(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	exchange := func(in string) *testResponse {
		c, r := f.dial()
		_, err := io.WriteString(c, in)
		require.NoError(t, err)
		return readResponse(t, r)
	}
	f.want(exchange(f.signedHead("/bkt/k", -1)), 411, "MissingContentLength")
	f.want(exchange(f.signedHead("/bkt/k", 6<<30)), 400, "EntityTooLarge")
	f.want(exchange(f.signedHead("/bkt/k", 5, "content-encoding", "aws-chunked")+"hello"), 400, "InvalidRequest")
	f.want(exchange(f.signedHead("/bkt/k", 5, "x-amz-decoded-content-length", "5")+"hello"), 400, "InvalidRequest")
	java := "5\r\nhello\r\n0\r\n\r\n"
	f.want(exchange(f.signedHead("/bkt/java", int64(len(java)), "content-encoding", "gzip,aws-chunked", "x-amz-decoded-content-length", "5")+java), 200, "")
	got := f.expect(200, "", "GET", "/bkt/java", nil)
	require.Equal(t, "hello", string(got.body))
	require.Equal(t, "gzip", got.Header.Get("Content-Encoding"))

	c, r := f.dial() // close the connection in the middle of the body
	_, err := io.WriteString(c, f.signedHead("/bkt/short", 10)+"hello")
	require.NoError(t, err)
	require.NoError(t, c.(*net.TCPConn).CloseWrite())
	f.want(readResponse(t, r), 400, "IncompleteBody")
	f.expect(404, "NoSuchKey", "GET", "/bkt/short", nil)
}

// A body in chunked transfer coding needs no Content-Length, and is stored only if its final chunk
// arrives.
func TestBodyOfUnknownLength(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	send := func(target, body, hash string, header ...string) *testResponse {
		t.Helper()
		req := f.request("PUT", target, nil, header...)
		req.Body, req.ContentLength = io.NopCloser(strings.NewReader(body)), -1
		_, err := sigv4.Signer{AccessKey: aliceKey, SecretKey: aliceSecret, Region: "us-east-1"}.Sign(req, hash, time.Now())
		require.NoError(t, err)
		return f.send(req)
	}
	large := strings.Repeat("0123456789abcdef", 1<<16)
	for _, body := range []string{"", "h", "hello", large} {
		sum := sha256.Sum256([]byte(body))
		for _, hash := range []string{sigv4.UnsignedPayload, hex.EncodeToString(sum[:])} {
			a := f.want(send("/bkt/k", body, hash), 200, "")
			require.Equal(t, fmt.Sprintf(`"%x"`, md5.Sum([]byte(body))), a.Header.Get("ETag"))
			require.Equal(t, body, string(f.expect(200, "", "GET", "/bkt/k", nil).body))
		}
	}
	wrong := sha256.Sum256([]byte("other"))
	f.want(send("/bkt/wrong", "hello", hex.EncodeToString(wrong[:])), 400, "XAmzContentSHA256Mismatch")
	f.want(send("/bkt/wrong", "hello", sigv4.UnsignedPayload, "Content-MD5", "rL0Y20zC+Fzt72VPzMSk2A=="), 400, "BadDigest")
	f.want(send("/bkt?tagging", "<Tagging><TagSet/></Tagging>", sigv4.UnsignedPayload), 204, "")
	// The Go SDK sends this form over TLS when its reader cannot seek.
	stream := func(target, sent string) *testResponse {
		body := fmt.Sprintf("%x\r\n%s\r\n0\r\nx-amz-checksum-crc32:%s\r\n\r\n", len(sent), sent, crc32Of([]byte(large)))
		return send(target, body, sigv4.StreamingUnsignedTrailer, "x-amz-trailer", "x-amz-checksum-crc32", "content-encoding", "aws-chunked")
	}
	f.want(stream("/bkt/k", large), 200, "")
	require.Equal(t, large, string(f.expect(200, "", "GET", "/bkt/k", nil).body))
	f.want(stream("/bkt/wrong", large[1:]), 400, "BadDigest")

	c, r := f.dial() // the final chunk is never sent
	_, err := io.WriteString(c, strings.TrimSuffix(f.signedHead("/bkt/wrong", -1), "\r\n")+"Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n")
	require.NoError(t, err)
	require.NoError(t, c.(*net.TCPConn).CloseWrite())
	f.want(readResponse(t, r), 400, "IncompleteBody")
	f.expect(404, "NoSuchKey", "GET", "/bkt/wrong", nil)
}

func TestIdleBodyTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPipeGateway(t, func(c *Options) { c.IdleTimeout = time.Second })
		f.expect(200, "", "PUT", "/bkt", nil)
		c, r := f.dial()
		_, err := io.WriteString(c, f.signedHead("/bkt/k", 10)+"hello")
		require.NoError(t, err)
		a := f.want(readResponse(t, r), 400, "RequestTimeout")
		require.True(t, a.Close)
		f.expect(404, "NoSuchKey", "GET", "/bkt/k", nil)

		c, r = f.dial() // a body that is slow overall but never idle for long
		_, err = io.WriteString(c, f.signedHead("/bkt/slow", 10))
		require.NoError(t, err)
		tick := time.NewTicker(250 * time.Millisecond)
		defer tick.Stop()
		for range 10 {
			<-tick.C
			_, err = c.Write([]byte("x"))
			require.NoError(t, err)
		}
		f.want(readResponse(t, r), 200, "")
		// The read deadline of the previous body must not affect the next request on the same connection.
		for range 5 {
			<-tick.C
		}
		_, err = io.WriteString(c, headOf(t, sign(t, f.request("GET", "/bkt/slow", nil), aliceKey, aliceSecret, nil)))
		require.NoError(t, err)
		resp, err := http.ReadResponse(r, nil)
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, "xxxxxxxxxx", string(body))
	})
}

// A download whose client stops reading is aborted after the idle timeout, and the client can see
// that it is incomplete.
func TestIdleReader(t *testing.T) {
	patient := newTestGateway(t)
	patient.expect(200, "", "PUT", "/bkt", nil)
	big := bytes.Repeat([]byte("0123456789abcdef"), 1<<20) // 16 MiB, larger than the socket buffers
	patient.expect(200, "", "PUT", "/bkt/big", big)
	f := newTestGateway(t, func(c *Options) { c.IdleTimeout, c.Connect = time.Second, Connected(patient.store, patient.store) })
	get := headOf(t, sign(t, f.request("GET", "/bkt/big", nil), aliceKey, aliceSecret, nil))
	c, r := f.dial()
	_, err := io.WriteString(c, get)
	require.NoError(t, err)
	resp, err := http.ReadResponse(r, nil)
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		for _, e := range f.logs.FilterMessage("request").All() {
			if e.ContextMap()["broken_off"] == true {
				return true
			}
		}
		return false
	}, time.Minute, 10*time.Millisecond)
	_, err = io.ReadAll(resp.Body)
	require.Error(t, err, "a broken answer is visibly short")
}

func TestVirtualHostAndForwardedHost(t *testing.T) {
	f := newTestGateway(t, func(c *Options) { c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")} })
	f.expect(200, "", "PUT", "/bkt", nil)
	req := f.request("PUT", "/dir/k", []byte("x"))
	req.Host = "BKT.s3.test:9000"
	f.want(f.send(sign(t, req, aliceKey, aliceSecret, []byte("x"))), 200, "")
	f.expect(200, "", "GET", "/bkt/dir/k", nil)
	req = f.request("GET", "//k", nil)
	req.Host = "bkt.s3.test"
	f.want(f.send(sign(t, req, aliceKey, aliceSecret, nil)), 404, "NoSuchKey")
	req = f.request("GET", "/dir/k", nil)
	req.Host = "bkt.s3.test"
	sign(t, req, aliceKey, aliceSecret, nil)
	req.Host = "internal:9000"
	req.Header.Set("X-Forwarded-Host", "bkt.s3.test")
	f.want(f.send(req), 200, "")
	direct := newTestGateway(t)
	req.URL.Host = direct.addr
	require.Equal(t, 403, direct.send(req).StatusCode, "only a trusted proxy may say so")
}

func TestOddKeys(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	for _, key := range []string{"a+b", "a%b", "a b", "a?b", "a#b", "ü", "a//b", "/a", "a/../b", "./a", "..", ".", "a/", "a\nb", "<&>\"'", "x\x01y", "%2F", "a&b=c;d", "*", "日本"} {
		target := "/bkt/" + sigv4.EncodePath(key)
		f.expect(200, "", "PUT", target, []byte(key))
		require.Equal(t, key, string(f.expect(200, "", "GET", target, nil).body), "%q", key)
		f.expect(204, "", "DELETE", target, nil)
	}
	require.Empty(t, f.store.rows, "every key was deleted under its own name")
}

func testCertificate(t *testing.T) (*tls.Config, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	require.NoError(t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}, pool
}

func TestTLS(t *testing.T) {
	conf, pool := testCertificate(t)
	f := newTestGateway(t, func(c *Options) { c.TLS = conf })
	exchange := func(http1 bool, target string, body io.Reader) (*testResponse, string) {
		tr := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}, Protocols: new(http.Protocols)}
		tr.Protocols.SetHTTP1(http1)
		tr.Protocols.SetHTTP2(true)
		defer tr.CloseIdleConnections()
		req := f.request("PUT", target, nil)
		req.URL.Scheme = "https"
		_, err := sigv4.Signer{AccessKey: aliceKey, SecretKey: aliceSecret, Region: "us-east-1"}.Sign(req, sigv4.UnsignedPayload, time.Now())
		require.NoError(t, err)
		if body != nil {
			req.Body, req.ContentLength = io.NopCloser(body), -1
		}
		resp, err := tr.RoundTrip(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		got, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		return &testResponse{resp, got}, resp.Proto
	}
	a, proto := exchange(true, "/bkt", nil)
	f.want(a, 200, "")
	require.Equal(t, "HTTP/1.1", proto, "preferred")
	a, proto = exchange(false, "/bkt", nil)
	f.want(a, 200, "")
	require.Equal(t, "HTTP/2.0", proto, "for clients that offer nothing else")
	for _, body := range []string{"", "no length"} {
		a, _ = exchange(false, "/bkt/k", strings.NewReader(body))
		f.want(a, 200, "")
		require.Equal(t, fmt.Sprintf(`"%x"`, md5.Sum([]byte(body))), a.Header.Get("ETag"))
	}

	c, err := tls.Dial("tcp", f.addr, &tls.Config{RootCAs: pool})
	require.NoError(t, err)
	defer c.Close()
	_, err = io.WriteString(c, "PUT /bkt/k HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n")
	require.NoError(t, err)
	require.Equal(t, "BadRequest", readResponse(t, bufio.NewReader(c)).err(t).Code, "the guard is above TLS")

	plain, r := f.dial()
	_, err = io.WriteString(plain, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
	require.NoError(t, err)
	line, err := r.ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, line, "400")
}

func TestMetricsAndLog(t *testing.T) {
	reg := prometheus.NewRegistry()
	f := newTestGateway(t, func(c *Options) { c.Metrics = reg })
	f.expect(200, "", "PUT", "/bkt", nil)
	a := f.expect(404, "NoSuchKey", "GET", "/bkt/none", nil)
	f.logLine("GetObject") // a request is counted and logged after its response is sent
	all, err := reg.Gather()
	require.NoError(t, err)
	seen := map[string]string{}
	for _, m := range all {
		seen[m.GetName()] = m.String()
	}
	require.Contains(t, seen["minikv_s3_requests_total"], "NoSuchKey")
	require.Contains(t, seen["minikv_s3_request_seconds"], "GetObject")
	require.Contains(t, seen, "minikv_s3_requests_running")
	found := false
	for _, e := range f.logs.FilterMessage("request").All() {
		found = found || e.ContextMap()["request_id"] == a.Header.Get("x-amz-request-id")
	}
	require.True(t, found, "the answer's id is in the log")
	for _, e := range f.logs.All() {
		require.NotContains(t, fmt.Sprint(e.ContextMap()), aliceSecret)
	}
}
