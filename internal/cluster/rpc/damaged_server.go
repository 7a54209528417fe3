package rpc

import (
	"net"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
)

// DamagedText begins the errors of a node that does not serve because its metadata is damaged.
// Other nodes recognize that state by it, so it must not change.
const DamagedText = "the metadata of its node is damaged"

// IsDamaged reports whether a result of WhySilent comes from such a node. It examines the text,
// because that is all that a status carries between nodes.
func IsDamaged(cause string) bool { return strings.HasPrefix(cause, DamagedText) }

// NewDamagedServer returns the server of a node that waits for intact metadata. It has no services,
// and refuses each call with DamagedText. A request for the coordinator's status also gets details.
func NewDamagedServer(cfg ServerConfig, details string) (*Server, error) {
	cfg.omitFeatures = secure.FeatureCallStreams
	return newServer(cfg, grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		switch {
		case method == methodStatus:
			return encode(errs.E("", errs.Unavailable, "%s: %s", DamagedText, details), "")
		case strings.HasPrefix(method, "/"+coordinatorService+"/"): // the caller then looks for the leader
			return encode(errs.E("", errs.NotLeader, DamagedText), "")
		}
		return encode(errs.E("", errs.Unavailable, DamagedText), "")
	}))
}

// LendListener lets two servers use a port one after the other, although each closes its listener
// when it stops. Closing lent leaves the port open, and closing kept closes it.
func LendListener(l net.Listener) (lent, kept net.Listener) {
	results := make(chan acceptResult)
	owner := &sharedListener{Listener: l, results: results, closed: make(chan struct{}), ownsPort: true}
	go func() {
		for {
			conn, err := l.Accept()
			select {
			case results <- acceptResult{conn, err}:
			case <-owner.closed:
				if err == nil {
					closeNow(conn)
				}
				return
			}
		}
	}()
	return &sharedListener{Listener: l, results: results, closed: make(chan struct{})}, owner
}

type acceptResult struct {
	conn net.Conn
	err  error
}

type sharedListener struct {
	net.Listener
	results  <-chan acceptResult
	ownsPort bool
	closing  sync.Once
	closed   chan struct{}
}

func (l *sharedListener) Accept() (net.Conn, error) {
	select {
	case r := <-l.results:
		return r.conn, r.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *sharedListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	if !l.ownsPort {
		return nil
	}
	return l.Listener.Close()
}
