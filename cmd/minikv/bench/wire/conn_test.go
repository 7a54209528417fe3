package wire

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/sigv4"
)

type textSink struct{ strings.Builder }

func (t *textSink) Take(p []byte) { t.Write(p) }

// TestConnReadsConsecutiveResponses checks that a connection stays usable after each way of framing
// a response, until the server announces a close, and that every request has a valid signature.
func TestConnReadsConsecutiveResponses(t *testing.T) {
	verifier := sigv4.NewVerifier(sigv4.Options{Region: "us-east-1"})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signed, err := sigv4.NewRequest(r)
		if err == nil {
			signed.Key = &sigv4.Key{AccessKey: "key", Secret: "secret", Token: "a session"}
			_, err = verifier.Verify(signed, sigv4.ServiceS3)
		}
		if err != nil {
			t.Errorf("%s %s: %v", r.Method, r.URL, err)
		}
		b, _ := io.ReadAll(r.Body)
		switch r.URL.Path {
		case "/chunked":
			for range 3 {
				io.WriteString(w, strings.Repeat("x", 1000))
				w.(http.Flusher).Flush()
			}
		case "/none":
			w.WriteHeader(204)
		case "/fault":
			w.WriteHeader(404)
			io.WriteString(w, "<Code>NoSuchKey</Code>")
		case "/last":
			w.Header().Set("Connection", "close")
			fallthrough
		default:
			w.Header().Set("ETag", `"e"`)
			io.WriteString(w, r.Method+" "+r.URL.RequestURI()+" "+string(b))
		}
	}))
	defer s.Close()
	c, err := (&Server{Origin: s.URL, Token: "a session", Signer: sigv4.Signer{AccessKey: "key", SecretKey: "secret", Region: "us-east-1"}}).Dial(t.Context())
	require.NoError(t, err)
	defer c.Close()
	do := func(method, path string, body ...string) (Answer, string) {
		t.Helper()
		require.True(t, c.Usable())
		var pieces [][]byte
		for _, b := range body {
			pieces = append(pieces, []byte(b))
		}
		var got textSink
		a, err := c.Do(&Request{Method: method, Path: path, Query: "a=b%20c", Body: pieces, MD5: strings.Repeat("A", 10*len(body))}, &got)
		require.NoError(t, err)
		require.EqualValues(t, a.Length, got.Len()+len(a.Fault))
		return a, got.String()
	}
	large := strings.Repeat("l", joinedMax)
	_, got := do("PUT", "/a%20b", "one ", "two")
	require.Equal(t, "PUT /a%20b?a=b%20c one two", got)
	a, got := do("PUT", "/large", large, "and more")
	require.Equal(t, "PUT /large?a=b%20c "+large+"and more", got)
	require.Equal(t, `"e"`, a.ETag)
	_, got = do("GET", "/chunked")
	require.Len(t, got, 3000)
	a, _ = do("DELETE", "/none")
	require.Equal(t, 204, a.Status)
	_, _ = do("HEAD", "/head")
	a, _ = do("GET", "/fault")
	require.False(t, a.OK())
	require.Equal(t, "<Code>NoSuchKey</Code>", string(a.Fault))
	_, got = do("GET", "/last")
	require.Equal(t, "GET /last?a=b%20c ", got)
	require.False(t, c.Usable())
}

// TestBrokenResponsesEndConnection checks that a truncated or malformed response is an error and
// makes the connection unusable.
func TestBrokenResponsesEndConnection(t *testing.T) {
	for _, answer := range []string{
		"", "HTTP/1.1 200 OK\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nfour", "SSH-2.0-OpenSSH_9.2p1\r\n",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfo", "HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n",
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		go func() {
			conn, err := l.Accept()
			if err == nil {
				_, _ = conn.Read(make([]byte, 4096))
				io.WriteString(conn, answer)
				conn.Close()
			}
		}()
		c, err := (&Server{Origin: "http://" + l.Addr().String()}).Dial(t.Context())
		require.NoError(t, err)
		_, err = c.Do(&Request{Method: "GET", Path: "/"}, nil)
		require.Error(t, err, "%q", answer)
		require.False(t, c.Usable())
		c.Close()
		l.Close()
	}
}
