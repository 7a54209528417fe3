package simulator

import (
	"cmp"
	"context"
	"io"
	"net"
	"time"

	"minikv/e2e/internal/inproc"
)

// startBalancer starts the load balancer through which the other site reaches st.
func (st *site) startBalancer(port uint16) {
	st.balancer = st.outside.Address(port)
	l, err := st.outside.Listen(context.Background(), "tcp", st.balancer)
	st.must(err, "starting a load balancer")
	go func() {
		for {
			client, err := l.Accept()
			st.must(err, "the load balancer")
			go st.forward(client)
		}
	}()
}

func (st *site) balancerURL() string { return "http://" + st.balancer }

// forward relays a client connection to one of the site's gateways, until either side closes it.
func (st *site) forward(client net.Conn) {
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	server, err := st.outside.Dial(ctx, "tcp", st.gateway().address(inproc.S3Port))
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, throttledConn{client, st}) // an error only ends the connection
	}()
	_, _ = io.Copy(client, server)
}

// throttle has the balancer of the other site refuse all requests, as a hosted service does.
func (x *storm) throttle() func() {
	x.away.throttles.Store(true)
	return func() { x.away.throttles.Store(false) }
}

// throttledConn reads a client's requests. While the site throttles, it answers them itself.
type throttledConn struct {
	client net.Conn
	site   *site
}

const tooManyRequests = "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 2\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"

func (c throttledConn) Read(p []byte) (int, error) {
	n, err := c.client.Read(p)
	if n == 0 || !c.site.throttles.Load() {
		return n, err
	}
	_, err = io.WriteString(c.client, tooManyRequests)
	return 0, cmp.Or(err, io.EOF)
}
