package replication

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/internal/client/egress"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// link holds the settings, rules and S3 client of one remote at one revision of the local bucket.
type link struct {
	*Service
	bucket       *metapb.BucketRow
	source       string // the local bucket's sourceID
	remote       *remote
	rules        ruleSet
	remoteBucket *s3client.Bucket
	limits       *limits

	keyNames sync.Map // cache of KMS key names, keyed by ARN

	encrypts atomic.Bool // set once the remote has confirmed that it encrypts uploads
	// keepsTags is set once the remote has stored the tags of an upload, or has denied reading them.
	// Later uploads are then not checked.
	keepsTags  atomic.Bool
	keepsLocks atomic.Bool // like keepsTags, for retention periods and legal holds

	// The following fields are set only if a worker uses the link. Other links send no objects.
	state  *progress
	turn   uint64
	worker func() *metapb.WorkerRow
}

// destination is the interface through which workers and verifications use a remote. It is
// implemented by mirror, for any S3 server, and by standby, for the other bucket of a pair.
type destination interface {
	// check returns an error if the remote cannot accept the objects that the rules send.
	check(ctx context.Context) error
	// probe returns nil if the remote works in general. A failed change can then be attributed to its
	// key instead of an outage.
	probe(ctx context.Context) error
	// send delivers a change. Calls for the same lane are never concurrent.
	send(ctx context.Context, lane int, c *metapb.ChangeRow) error
	// page lists the next range of keys after the key after, on both sides. If quick is true, it omits
	// the keys that are equal according to the listings.
	page(ctx context.Context, after string, quick bool) (keyPage, error)
	// repair brings one key up to date at the remote for the walk w. It runs in the key's lane.
	repair(ctx context.Context, lane int, key string, w *metapb.ReplicationWalk) error
	// compare returns how a key differs between the bucket and the remote. If deep is true, it also
	// compares the data.
	compare(ctx context.Context, key string, deep bool) (difference, error)
}

// keyPage is one range of the merged listings of the bucket and the remote.
type keyPage struct {
	keys     []string // the keys that may differ
	examined int
	last     string // the last key of the range
	done     bool   // true if no keys follow

	// otherKeys has one element for each version whose copy is encrypted with a different KMS key than
	// the original. The element is the name of the original's key.
	otherKeys []string
}

// difference describes how a key differs at a remote. The zero value means that it is equal.
type difference struct{ kind, detail string }

// differenceKept is the kind of difference that the rules intend: the remote keeps an object that
// was deleted locally.
const differenceKept = "kept"

func (l *link) destination() destination {
	if isPeer(l.bucket, l.remote) {
		return l.standby()
	}
	return &mirror{link: l}
}

func (s *Service) link(ctx context.Context, c *config, r *remote) (*link, error) {
	secret, err := s.secretOf(ctx, c, r)
	if err != nil {
		return nil, err
	}
	return s.linkWith(c, r, secret)
}

func (s *Service) linkWith(c *config, r *remote, secret string) (*link, error) {
	web, err := s.httpClient(r.CACert)
	if err != nil {
		return nil, err
	}
	cfg := s3client.Config{
		URL: r.Endpoint, Region: r.Region, VirtualHost: r.VirtualHost, Credentials: s3client.Static(r.AccessKey, secret, ""),
		HTTP: s3client.WithExactKeys(web.Do), WaitMax: requestTimeout / 4,
	}
	if _, public := s3client.AWSHost(hostOf(r.Endpoint)); public {
		cfg.URL = "https://s3." + r.Region + ".amazonaws.com"
	}
	return &link{
		Service: s, bucket: c.bucket, source: sourceID(c.bucket), remote: r, rules: c.rulesOf(r),
		remoteBucket: &s3client.Bucket{Client: s3client.New(cfg), Name: r.RemoteBucket, Around: withDeadline}, limits: newLimits(r.Bandwidth),
	}, nil
}

// sourceID returns an id that distinguishes a bucket from the buckets of all stores. The id stays
// the same when a backup is restored.
func sourceID(b *metapb.BucketRow) string {
	// Replicas store the id in their marks, so it must not change for existing buckets, which may have
	// no nonce.
	sum := sha256.Sum256(fmt.Appendf(nil, "%x%x %d %s", b.Id, b.Nonce, b.CreatedMs, b.Name))
	return hex.EncodeToString(sum[:6])
}

func hostOf(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// hasSafeTransport reports whether the connection to the remote is protected from eavesdropping,
// because it uses TLS or a loopback address.
func (r *remote) hasSafeTransport() bool {
	host := hostOf(r.Endpoint)
	address, err := netip.ParseAddr(host)
	loopback := host == "localhost" || (err == nil && address.IsLoopback())
	return strings.HasPrefix(r.Endpoint, "https:") || loopback
}

func (l *link) ask(action iam.Action, key string) objects.Ask {
	return objects.Ask{Who: iam.ReplicationService, Action: action, Bucket: object.Bucket(l.bucket.Name), Key: object.Key(key)}
}

// stat reads a local version of a key, or its current object if version is empty. It returns nil if
// the version does not exist or is a delete marker, or if the bucket was deleted.
func (l *link) stat(ctx context.Context, key, version string) (*objects.Object, error) {
	obj, err := l.objects.Stat(object.WithCaller(ctx, nil), l.ask(iam.GetObject, key), objects.GetRequest{
		Version: version, WantBody: true, ReadOptions: payload.ReadOptions{Account: object.Replicator},
	})
	switch {
	case errs.Is(err, errs.NoSuchBucket), err != nil && object.RefusalOf(err).Unfinished:
		return nil, nil
	case err != nil:
		return nil, outageError{err}
	case obj.Row == nil || obj.Row.DeleteMarker || string(obj.Bucket.Id) != string(l.bucket.Id):
		return nil, nil
	}
	return obj, nil
}

// errGone means that a local version was removed while it was being read for a transfer or a
// comparison.
var errGone = errors.New("the version was removed")

// open opens a byte range of a local object. It returns errGone if the version was removed.
func (l *link) open(ctx context.Context, key string, obj *objects.Object, off, n uint64) (*payload.Reader, error) {
	r, err := obj.OpenRange(object.WithCaller(ctx, nil), l.ask(iam.GetObject, key), off, n)
	if errs.Is(err, errs.SourceChanged) {
		return nil, errGone
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the object: %w", err)
	}
	return r, nil
}

// omitReason returns the reason why an object that a rule covers cannot be sent, or "" if it can be
// sent.
func (l *link) omitReason(row *metapb.ObjectRow, rule *bucketconfig.ReplicationRule) string {
	switch seal := row.GetSeal(); {
	case seal.GetKind() == object.SealedByCustomer:
		return "it is encrypted with a customer-provided key (SSE-C), which the store does not have"
	case seal.GetKind() != object.SealedByMaster:
	case rule.KMS != bucketconfig.Enabled:
		return "it is encrypted with SSE-KMS, and the rule lacks SseKmsEncryptedObjects"
	case seal.Master != "" && !l.ownsKey(seal.Master):
		return "it is encrypted with a KMS key of another account"
	}
	return ""
}

func (l *link) ownsKey(arn string) bool {
	owner := l.accounts.ByID(l.bucket.Owner)
	return owner != nil && strings.Contains(arn, ":"+owner.AccountID+":")
}

// outageError wraps a failure that is not specific to a key, such as unavailable metadata. A change
// that fails with it is retried in its lane and never parked.
type outageError struct{ error }

func (e outageError) Unwrap() error { return e.error }

// Timeouts of requests to a remote. A request with a large body has no deadline, and ends only if
// its connection stalls.
const (
	requestTimeout = time.Minute
	// completeTimeout is long because some servers copy all parts when they complete a multipart
	// upload.
	completeTimeout = 30 * time.Minute
)

// withDeadline is an s3client.Bucket.Around that gives a request the timeout for its kind. It
// repeats the request only briefly, because the worker handles outages.
func withDeadline(ctx context.Context, q *s3client.Request, send func(context.Context) error) error {
	if _, limited := ctx.Deadline(); limited || q.Size > smallMax {
		return s3client.RetryBriefly(ctx, q, send)
	}
	wait := requestTimeout
	if q.Method == http.MethodPost && q.Query.Has("uploadId") {
		wait = completeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return s3client.RetryBriefly(ctx, q, send)
}

// errorMax limits the length of a stored error text, in bytes.
const errorMax = 512

// errorText returns an error as one line of limited length for users. It replaces control
// characters, because a remote may have chosen parts of the text.
func errorText(err error) string {
	text := strings.TrimPrefix(errs.Plain(err), "replication: ")
	if transport := (*url.Error)(nil); errors.As(err, &transport) {
		text = transport.Err.Error()
	}
	if errors.Is(err, egress.ErrForbidden) {
		text = egress.ErrForbidden.Error()
	}
	text = strings.ToValidUTF8(text[:min(len(text), errorMax)], "")
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}
