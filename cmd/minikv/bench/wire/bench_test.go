package wire

import (
	"io"
	"net"
	"testing"
	"time"

	"minikv/sigv4"
)

// cannedConn is a fake net.Conn that discards requests without system calls, and returns the same
// response to each.
type cannedConn struct {
	net.Conn
	answer []byte
	at     int
}

func (s *cannedConn) Write(p []byte) (int, error) { s.at = 0; return len(p), nil }
func (s *cannedConn) Read(p []byte) (int, error) {
	if s.at == len(s.answer) {
		return 0, io.EOF
	}
	n := copy(p, s.answer[s.at:])
	s.at += n
	return n, nil
}
func (s *cannedConn) SetDeadline(time.Time) error { return nil }

// BenchmarkDo measures the client's cost of one request, excluding system calls.
func BenchmarkDo(b *testing.B) {
	server := &Server{Origin: "http://127.0.0.1:9000", Timeout: time.Minute,
		Signer: sigv4.Signer{AccessKey: "key", SecretKey: "secret-secret", Region: "us-east-1"}}
	conn := &cannedConn{answer: []byte("HTTP/1.1 200 OK\r\nServer: S3\r\nDate: Thu, 24 Dec 2026 00:00:00 GMT\r\nETag: \"d41d8cd98f00b204e9800998ecf8427e\"\r\n" +
		"x-amz-request-id: 0123456789ABCDEF\r\nContent-Length: 0\r\n\r\n")}
	c := server.newConn(conn, "127.0.0.1:9000")
	r := Request{Method: "PUT", Path: "/bucket/bench/ab/0000000001", Body: [][]byte{make([]byte, 4096)}}
	b.ReportAllocs()
	for b.Loop() {
		if a, err := c.Do(&r, nil); err != nil || !a.OK() {
			b.Fatal(a, err)
		}
	}
}
