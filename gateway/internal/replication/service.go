// Package replication copies buckets to other S3 servers.
//
// A bucket has remotes, and rules that name them. Each remote with an enabled rule has a worker,
// which follows the bucket's change feed. A change only says where to look: the worker reads the
// version as it is then, and has nothing to send if it is gone. A change that fails while the
// remote accepts others is parked, with the later changes of its key, and retried apart from the
// feed. A walk merges the listings of both sides, for objects that the feed does not have.
package replication

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"sync"

	"minikv/gateway/iam"
	"minikv/gateway/internal/feed"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/reach"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

// Config is what a Service works with. All fields are required.
type Config struct {
	Meta     metadata.Store
	Objects  *objects.Objects
	Keys     *kms.Keys
	Ring     *keyring.Ring
	Accounts *iam.Directory
	Reach    *reach.Client // decides which addresses may be called
	// The owner and the region of a standby bucket that root creates.
	Root, Region string
}

// Service is the replication of one gateway: the configuration, the workers that it holds, and the
// admin operations. Safe for concurrent use.
type Service struct {
	meta     metadata.Store
	objects  *objects.Objects
	keys     *kms.Keys
	ring     *keyring.Ring
	accounts *iam.Directory
	reach    *reach.Client
	root     string
	region   string

	timedOutAt sync.Map // by endpoint: when an exchange with the other site of a pair last timed out

	mu          sync.Mutex
	clients     map[string]*http.Client  // by the certificates that they trust
	statusCache map[string]*bucketStatus // by bucket id
}

// New returns a Service. Call it before the key ring is tended.
func New(cfg Config) *Service {
	s := &Service{
		meta: cfg.Meta, objects: cfg.Objects, keys: cfg.Keys, ring: cfg.Ring, accounts: cfg.Accounts, reach: cfg.Reach, root: cfg.Root, region: cfg.Region,
		clients: map[string]*http.Client{}, statusCache: map[string]*bucketStatus{},
	}
	s.ring.Also(s.reencryptSecrets)
	return s
}

// Close ends idle connections. The workers must have stopped.
func (s *Service) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.clients {
		c.CloseIdleConnections()
	}
}

// clientsMax bounds the connection pools, of which each set of certificates has one.
const clientsMax = 64

// httpClient returns the client for remotes that are trusted by these certificates.
func (s *Service) httpClient(caCert string) (*http.Client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.clients[caCert]; c != nil {
		return c, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if caCert != "" {
		if config.RootCAs, _ = x509.SystemCertPool(); config.RootCAs == nil {
			config.RootCAs = x509.NewCertPool()
		}
		if !config.RootCAs.AppendCertsFromPEM([]byte(caCert)) {
			return nil, invalid("the CA certificate of the remote is not in PEM format")
		}
	}
	if len(s.clients) == clientsMax {
		clear(s.clients) // their idle connections time out
	}
	s.clients[caCert] = s3client.NewDirectHTTP(config, feed.Lanes, s.reach.Dial)
	return s.clients[caCert], nil
}

// read asks the metadata on the service's own behalf.
func (s *Service) read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	return s.meta.Read(object.WithCaller(ctx, nil), q)
}

func (s *Service) propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	return s.meta.Do(object.WithCaller(ctx, nil), cmd)
}

// query reads the workers of a bucket and their parked changes.
func (s *Service) query(ctx context.Context, q *metapb.ReplicationQuery) (*metapb.ReplicationAnswer, error) {
	a, err := s.read(ctx, &metapb.Query{Q: &metapb.Query_Replication{Replication: q}})
	return a.GetReplication(), err
}

func (s *Service) update(ctx context.Context, op *metapb.UpdateReplication) (*metapb.WorkerRow, error) {
	res, err := s.propose(ctx, &metapb.Command{Op: &metapb.Command_UpdateReplication{UpdateReplication: op}})
	return res.GetWorker(), err
}

// invalid is the error of a request that cannot be carried out as it is.
func invalid(format string, args ...any) error {
	return errs.E("replication", errs.InvalidRequest, format, args...)
}
