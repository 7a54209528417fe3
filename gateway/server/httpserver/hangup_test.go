package httpserver

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// countedListener counts the reads of its connections.
type countedListener struct {
	net.Listener
	reads *atomic.Int64
}

type countedConn struct {
	net.Conn
	reads *atomic.Int64
}

func (l countedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return countedConn{c, l.reads}, err
}

func (c countedConn) Read(p []byte) (int, error) {
	c.reads.Add(1)
	return c.Conn.Read(p)
}

// watchedServer serves h behind a guard, and returns a client connection to the server.
func watchedServer(t *testing.T, h http.HandlerFunc) net.Conn {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serveWatched(t, l, h)
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	_ = client.SetDeadline(time.Now().Add(2 * time.Minute))
	return client
}

func serveWatched(t *testing.T, l net.Listener, h http.HandlerFunc) {
	s := &http.Server{Handler: h, ConnContext: ConnContext}
	served := make(chan struct{})
	go func() { defer close(served); _ = s.Serve(Guard(l, nil, time.Minute)) }()
	t.Cleanup(func() { _ = s.Close(); <-served })
}

// chanListener is a listener that accepts the connections sent on the channel.
type chanListener chan net.Conn

func (l chanListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l chanListener) Addr() net.Addr { return &net.UnixAddr{} }

func (l chanListener) Close() error {
	close(l)
	return nil
}

func TestShortRequestsCauseNoBackgroundRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // with the fake clock, a request takes no time
		l, reads := make(chanListener, 1), &atomic.Int64{}
		serveWatched(t, countedListener{l, reads}, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "x") })
		client, server := net.Pipe()
		defer client.Close()
		l <- server
		in := bufio.NewReader(client)
		const requests = 50
		for range requests {
			_, _ = io.WriteString(client, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
			resp, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, resp.Body)
		}
		synctest.Wait()
		if n := reads.Load(); n != requests+1 { // the extra read waits for the next request
			t.Fatalf("%d reads of the connection for %d requests", n, requests)
		}
	})
}

// A client that half-closes its connection after sending a request is still waiting for the
// response.
func TestHalfCloseDoesNotCancelShortRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, seen := make(chanListener, 1), make(chan error, 1)
		serveWatched(t, l, func(_ http.ResponseWriter, r *http.Request) {
			synctest.Wait() // let net/http's background read finish
			seen <- r.Context().Err()
		})
		client, server := net.Pipe()
		defer client.Close()
		go func() { _, _ = io.Copy(io.Discard, client) }()
		l <- halfClosed{server, strings.NewReader("GET / HTTP/1.1\r\nHost: h\r\n\r\n")}
		if err := <-seen; err != nil {
			t.Fatalf("the request's context says %v", err)
		}
	})
}

// halfClosed is a connection whose client has sent the bytes in sent and then closed its sending
// side.
type halfClosed struct {
	net.Conn
	sent io.Reader
}

func (c halfClosed) Read(p []byte) (int, error) { return c.sent.Read(p) }

func TestDisconnectCancelsLongRequest(t *testing.T) {
	began, ended := make(chan struct{}), make(chan error, 1)
	client := watchedServer(t, func(_ http.ResponseWriter, r *http.Request) {
		close(began)
		select {
		case <-r.Context().Done():
			ended <- r.Context().Err()
		case <-time.After(time.Minute):
			ended <- nil
		}
	})
	_, _ = io.WriteString(client, "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n")
	<-began
	_ = client.Close()
	if err := <-ended; err != context.Canceled {
		t.Fatalf("the request's context says %v", err)
	}
}

// A byte that arrives while the guard watches for a disconnect belongs to the next request, and
// must not be lost.
func TestWatchKeepsBytesOfNextRequest(t *testing.T) {
	for _, early := range []bool{false, true} {
		t.Run(fmt.Sprintf("early=%v", early), func(t *testing.T) {
			watching := make(chan struct{})
			client := watchedServer(t, func(w http.ResponseWriter, r *http.Request) {
				g := r.Context().Value(guardKey{}).(*guard)
				if r.URL.Path == "/first" {
					g.await(func(w *watch) bool { return w.state == watched })
					close(watching)
					if early {
						g.await(func(w *watch) bool { return w.hasEarly })
					}
				}
				_, _ = io.WriteString(w, r.URL.Path)
			})
			in := bufio.NewReader(client)
			ask := func(path string) { _, _ = io.WriteString(client, "GET "+path+" HTTP/1.1\r\nHost: h\r\n\r\n") }
			answer := func(want string) {
				t.Helper()
				resp, err := http.ReadResponse(in, nil)
				if err != nil {
					t.Fatal(err)
				}
				if b, _ := io.ReadAll(resp.Body); string(b) != want {
					t.Fatalf("the answer is %q, not %q", b, want)
				}
			}
			ask("/first")
			<-watching
			if early {
				ask("/second")
				answer("/first")
			} else {
				answer("/first")
				ask("/second")
			}
			answer("/second")
			ask("/third")
			answer("/third")
		})
	}
}

// await polls until the guard's watch satisfies the condition is.
func (g *guard) await(is func(*watch) bool) {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for ; ; <-tick.C {
		g.watch.mu.Lock()
		ok := is(&g.watch)
		g.watch.mu.Unlock()
		if ok {
			return
		}
	}
}
