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

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/reach"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

// link is everything about one remote at one revision of its bucket.
type link struct {
	*Service
	bucket          *metapb.BucketRow
	source          string // see sourceID
	remote          *remote
	rules           ruleSet
	remoteBucket    *s3client.Bucket
	limits          *limits
	missingFeatures sync.Map // the features that the remote has turned out not to have

	keyNames sync.Map // of KMS keys, by ARN

	encrypts  atomic.Bool // the remote has confirmed that it encrypts an upload
	keepsTags atomic.Bool // the remote has stored the tags of an upload

	// Of the worker that uses the link. Otherwise nothing is sent, and these are unset.
	state  *progress
	turn   uint64
	worker func() *metapb.WorkerRow
}

// destination is a kind of remote.
type destination interface {
	// check refuses a remote that cannot take what the rules send.
	check(ctx context.Context) error
	// probe returns nil if the remote works, so that a failure is that of its key.
	probe(ctx context.Context) error
	// send delivers a change. The calls of a lane come one at a time.
	send(ctx context.Context, lane int, c *metapb.ChangeRow) error
	// page returns the next range of keys. quick leaves out those that the listings show as equal.
	page(ctx context.Context, after string, quick bool) (keyPage, error)
	// repair sends what the remote lacks of a key, in the key's lane.
	repair(ctx context.Context, lane int, key string, w *metapb.ReplicationWalk) error
	// compare says how a key differs.
	compare(ctx context.Context, key string, deep bool) (difference, error)
}

// keyPage is a range of the keys of both sides.
type keyPage struct {
	keys     []string // those that may differ
	examined int
	last     string // the end of the range
	done     bool   // no keys follow

	otherKeys []string // for each version that a standby has encrypted with another KMS key, the primary's
}

// difference is how a key differs at a remote. The zero value: it does not.
type difference struct{ kind, detail string }

// differenceKept is the kind of difference that the rules intend: the remote keeps what is deleted
// here.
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
		URL: r.Endpoint, Region: r.Region, VirtualHost: r.VirtualHost, Credentials: s3client.Static(r.AccessKey, secret, ""), HTTP: web.Do,
	}
	if _, public := s3client.AWSHost(hostOf(r.Endpoint)); public {
		cfg.URL = "https://s3." + r.Region + ".amazonaws.com"
	}
	return &link{
		Service: s, bucket: c.bucket, source: sourceID(c.bucket), remote: r, rules: c.rulesOf(r),
		remoteBucket: &s3client.Bucket{Client: s3client.New(cfg), Name: r.RemoteBucket, Around: withDeadline}, limits: newLimits(r.Bandwidth),
	}, nil
}

// sourceID identifies a bucket among those of all stores. It survives the restore of a backup.
func sourceID(b *metapb.BucketRow) string {
	// Remotes store the result in their marks, so it must not change for a bucket without a nonce.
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

// hasSafeTransport reports whether nobody can read along on the way to the remote.
func (r *remote) hasSafeTransport() bool {
	host := hostOf(r.Endpoint)
	address, err := netip.ParseAddr(host)
	return strings.HasPrefix(r.Endpoint, "https:") || host == "localhost" || err == nil && address.IsLoopback()
}

func (l *link) ask(action iam.Action, key string) objects.Ask {
	return objects.Ask{Who: iam.ReplicationService, Action: action, Bucket: object.Bucket(l.bucket.Name), Key: object.Key(key)}
}

// stat reads a version of a key, or its current object; nil: that is gone or a delete marker.
func (l *link) stat(ctx context.Context, key, version string) (*objects.Object, error) {
	obj, err := l.objects.Stat(object.WithCaller(ctx, nil), l.ask(iam.GetObject, key), objects.GetRequest{
		Version: version, WantBody: true, ReadOptions: payload.ReadOptions{Account: object.Replicator},
	})
	switch {
	case errs.Is(err, errs.NoSuchBucket):
		return nil, nil
	case err != nil:
		return nil, outageError{err}
	case obj.Row == nil || obj.Row.DeleteMarker || string(obj.Bucket.Id) != string(l.bucket.Id):
		return nil, nil
	}
	return obj, nil
}

// errGone says that a version was removed while it was being sent.
var errGone = errors.New("the version was removed")

// open reads a range of an object.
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

// omitReason returns why an object that a rule covers is left out; "": it is not.
func (l *link) omitReason(row *metapb.ObjectRow, rule *documents.ReplicationRule) string {
	switch seal := row.GetSeal(); {
	case seal.GetKind() == object.SealedByCustomer:
		return "it is encrypted with a customer-provided key (SSE-C), which the store does not have"
	case seal.GetKind() != object.SealedByMaster:
	case rule.KMS != documents.Enabled:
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

// outageError is a failure that is never the fault of a key.
type outageError struct{ error }

func (e outageError) Unwrap() error { return e.error }

// Times that a request may take. One with a large body ends when its connection stalls.
const (
	requestTimeout  = time.Minute
	completeTimeout = 30 * time.Minute // some servers copy all parts
)

// withDeadline sends a request once, within the time that it may take.
func withDeadline(ctx context.Context, q *s3client.Request, send func(context.Context) error) error {
	if _, limited := ctx.Deadline(); limited || q.Size > smallMax {
		return send(ctx)
	}
	wait := requestTimeout
	if q.Method == http.MethodPost && q.Query.Has("uploadId") {
		wait = completeTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return send(ctx)
}

// errorMax bounds the text of an error that is stored, in bytes.
const errorMax = 512

// errorText returns an error as one line for users. It may have text that a remote has chosen.
func errorText(err error) string {
	text := strings.TrimPrefix(errs.Plain(err), "replication: ")
	if transport := (*url.Error)(nil); errors.As(err, &transport) {
		text = transport.Err.Error()
	}
	if errors.Is(err, reach.ErrForbidden) {
		text = reach.ErrForbidden.Error()
	}
	text = strings.ToValidUTF8(text[:min(len(text), errorMax)], "")
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f && r < 0xa0 {
			return ' '
		}
		return r
	}, text)
}
