// Package replication copies buckets to other S3 servers, and to standby buckets in other minikv
// stores. [Service] provides the admin operations and the workers.
//
// A bucket has remotes, and rules that name them. Each remote with an enabled rule has a worker,
// which follows the bucket's change feed. A change only identifies a version. The worker reads the
// current state of that version, and sends no data if it is gone.
//
// The package uses these terms:
//   - A change that fails while the remote otherwise works is parked: it is stored with the later
//     changes of its key, and retried separately from the feed (parked.go).
//   - A walk is a full scan that merges the listings of both sides, to find the objects that the
//     feed does not have (walk.go).
//   - A mirror is a remote on any S3 server. Each of its objects has a mark, which is user metadata
//     that names the source version (mirror.go, mark.go).
//   - A pair is a primary bucket and its standby, which has the same version ids and can take over
//     (standby.go, and "Standby buckets" in docs/protocol.md).
//
// Begin reading at [Service.Kind] in worker.go, and at the interface destination in link.go.
package replication

import (
	"context"
	"crypto/tls"
	"net/http"
	"sync"
	"sync/atomic"

	"minikv/gateway/auth/iam"
	"minikv/gateway/events/feed"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/internal/certs"
	"minikv/internal/client/egress"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Meta     metadata.Store
	Objects  *objects.Objects
	Keys     *kms.Keys
	Ring     *keyring.Ring
	Accounts *iam.Directory
	Reach    *egress.Client // decides which addresses may be called
	// Root is the owner of the standby buckets that root creates. Region is the store's region, which
	// every newly created standby bucket gets.
	Root, Region string
}

// Service implements replication on one gateway: the configuration, the workers that the gateway
// holds, and the admin operations. It is safe for concurrent use.
type Service struct {
	meta     metadata.Store
	objects  *objects.Objects
	keys     *kms.Keys
	ring     *keyring.Ring
	accounts *iam.Directory
	reach    *egress.Client
	root     string
	region   string

	// timedOutAt maps the endpoint of a pair's other site to the time at which the last exchange of
	// states timed out. Any other outcome removes the entry.
	timedOutAt sync.Map
	pairs      atomic.Int64 // the number of pairs whose workers this gateway runs
	// anyPairActiveMs is when one of those pairs last had changes, in Unix milliseconds.
	anyPairActiveMs atomic.Int64
	contacts        contacts

	mu          sync.Mutex
	clients     map[string]*http.Client  // keyed by the CA certificates that the client trusts
	statusCache map[string]*bucketStatus // keyed by bucket id
}

// New returns a Service. It registers with the key ring, so it must be called before Ring.Tend
// starts.
func New(cfg Config) *Service {
	s := &Service{
		meta: cfg.Meta, objects: cfg.Objects, keys: cfg.Keys, ring: cfg.Ring, accounts: cfg.Accounts, reach: cfg.Reach,
		root: cfg.Root, region: cfg.Region,
		clients: map[string]*http.Client{}, statusCache: map[string]*bucketStatus{},
	}
	s.contacts.byBucket = map[string]heard{}
	s.ring.Also(s.reencryptSecrets)
	return s
}

// Close closes idle connections. The workers must have stopped.
func (s *Service) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.clients {
		c.CloseIdleConnections()
	}
}

// clientsMax limits the number of cached HTTP clients. Each set of CA certificates has its own
// client and connection pool.
const clientsMax = 64

// httpClient returns the HTTP client that trusts caCert in addition to the system's root
// certificates.
func (s *Service) httpClient(caCert string) (*http.Client, error) {
	if s.meta.Layout().GetCluster().GetIsolated() {
		return nil, errs.E("", errs.InvalidRequest, "the store was restored from a repository, and contacts no other site until you run minikv resume --yes")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.clients[caCert]; c != nil {
		return c, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caCert != "" {
		var err error
		if config.RootCAs, err = certs.ParsePool(caCert, certs.WithSystem); err != nil {
			return nil, invalid("the CA certificate of the remote is not in PEM format")
		}
	}
	if len(s.clients) == clientsMax {
		clear(s.clients) // the idle connections of the dropped clients time out
	}
	s.clients[caCert] = s3client.NewDirectHTTP(config, feed.Lanes, s.reach.Dial)
	return s.clients[caCert], nil
}

// read runs a metadata query on the service's own behalf, not on that of the request's caller.
func (s *Service) read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	return s.meta.Read(object.WithCaller(ctx, nil), q)
}

func (s *Service) propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	return s.meta.Do(object.WithCaller(ctx, nil), cmd)
}

// query reads the replication workers of a bucket and their parked changes.
func (s *Service) query(ctx context.Context, q *metapb.ReplicationQuery) (*metapb.ReplicationAnswer, error) {
	a, err := s.read(ctx, &metapb.Query{Q: &metapb.Query_Replication{Replication: q}})
	return a.GetReplication(), err
}

func (s *Service) update(ctx context.Context, op *metapb.UpdateReplication) (*metapb.WorkerRow, error) {
	res, err := s.propose(ctx, &metapb.Command{Op: &metapb.Command_UpdateReplication{UpdateReplication: op}})
	return res.GetWorker(), err
}

// invalid returns an error of the kind errs.InvalidRequest.
func invalid(format string, args ...any) error {
	return errs.E("replication", errs.InvalidRequest, format, args...)
}
