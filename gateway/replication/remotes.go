package replication

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/keyring"
	"minikv/internal/certs"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/lazyregexp"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// Limits of remotes.
const (
	// remotesMax limits the remotes of a bucket, because the worker of each remote reads all of the
	// bucket's objects.
	remotesMax = 8
	caCertMax  = 16 << 10 // in bytes, so that all remotes fit into one document
	secretMax  = 1 << 10  // in bytes, for an access key and for its secret key
	// bandwidthMin is the lowest bandwidth limit, in bytes per second. Servers would close slower
	// requests as idle.
	bandwidthMin = 1 << 10
)

// remote is a bucket on another server that the local bucket can replicate to. It is stored as JSON
// in the bucket's remotes document.
type remote struct {
	ops.RemoteSettings
	Secret []byte `json:"secret"` // encrypted by the key ring
}

func (r *remote) arn() string {
	return bucketconfig.RemoteARNPrefix + ":" + r.Name + ":" + r.RemoteBucket
}

func (r *remote) url() string { return r.Endpoint + "/" + r.RemoteBucket }

func (r *remote) describe(c *config) *ops.Remote {
	return &ops.Remote{Bucket: c.bucket.Name, ARN: r.arn(), RemoteSettings: r.RemoteSettings}
}

// secretPurpose returns the context string with which the key ring binds an encrypted secret key to
// its remote and bucket.
func secretPurpose(b *metapb.BucketRow, r *remote) string {
	return "remote " + r.Name + " of bucket " + string(b.Id)
}

var (
	remoteName   = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,63}$`)
	remoteBucket = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}$`) // other servers allow more bucket names than AWS
	regionName   = lazyregexp.New(`^[a-zA-Z0-9_.-]{0,64}$`)
)

// checkSettings validates the settings of a remote without contacting it.
func checkSettings(r *ops.RemoteSettings, secret string) error {
	switch {
	case !remoteName.MatchString(r.Name):
		return invalid("%q is not a valid name for a remote: use up to 64 letters, digits, dots, hyphens and underscores", r.Name)
	case !remoteBucket.MatchString(r.RemoteBucket):
		return invalid("%q is not a valid name for the bucket at the remote", r.RemoteBucket)
	case !regionName.MatchString(r.Region):
		return invalid("%q is not a valid region", r.Region)
	case r.AccessKey == "" || secret == "" || max(len(r.AccessKey), len(secret)) > secretMax:
		return invalid("a remote needs an access key and a secret key of at most %d bytes each", secretMax)
	case r.Bandwidth != 0 && r.Bandwidth < bandwidthMin:
		return invalid("the bandwidth limit is %d bytes per second; it must be 0 (no limit) or at least %d", r.Bandwidth, bandwidthMin)
	case len(r.CACert) > caCertMax:
		return invalid("the CA certificate has %d bytes; at most %d are allowed", len(r.CACert), caCertMax)
	}
	return nil
}

// newRemote validates a request, detects the remote's region, and adds the remote to c, replacing
// one with the same URL. It does not store c.
func (s *Service) newRemote(ctx context.Context, c *config, q *ops.RemoteAddRequest) (*link, error) {
	r := &remote{RemoteSettings: q.RemoteSettings}
	r.CACert = certs.CleanPEM(r.CACert)
	u, err := s3client.ParseURL(r.Endpoint)
	if err != nil {
		return nil, invalid("the endpoint of a remote is http://HOST[:PORT] or https://HOST[:PORT], without a path or credentials")
	}
	r.Endpoint, r.RemoteBucket = strings.ToLower(u.String()), cmp.Or(r.RemoteBucket, c.bucket.Name)
	at := slices.IndexFunc(c.remotes, func(o *remote) bool { return o.url() == r.url() })
	if at >= 0 {
		r.Name = cmp.Or(r.Name, c.remotes[at].Name)
	}
	sum := sha256.Sum256([]byte(r.url()))
	r.Name = cmp.Or(r.Name, hex.EncodeToString(sum[:4]))
	switch other := c.remote(r.Name); {
	case at >= 0 && other != c.remotes[at]:
		return nil, invalid("%s is already the remote %s of the bucket %s", r.url(), c.remotes[at].Name, c.bucket.Name)
	case at < 0 && other != nil:
		return nil, invalid("the remote %s of the bucket %s is %s; choose another name, or remove that remote", r.Name, c.bucket.Name, other.url())
	case at < 0 && len(c.remotes) >= remotesMax:
		return nil, invalid("the bucket %s has %d remotes, which is the limit; remove one first", c.bucket.Name, remotesMax)
	}
	if err := checkSettings(&r.RemoteSettings, q.SecretKey); err != nil {
		return nil, err
	}
	// Allowing unencrypted transfers gives the remote the encrypted objects too, so the caller must be
	// allowed to read them.
	if at >= 0 && r.AllowUnencrypted && !c.remotes[at].AllowUnencrypted {
		if err := s.authorizeExports(ctx, c.bucket, c.rulesOf(c.remotes[at]).exports()); err != nil {
			return nil, err
		}
	}
	if r.Region == "" {
		if r.Region, err = s.findRegion(ctx, r, q.SecretKey); err != nil {
			return nil, err
		}
	}
	if at < 0 {
		at, c.remotes = len(c.remotes), append(c.remotes, nil)
	}
	c.remotes[at] = r
	return s.linkWith(c, r, q.SecretKey)
}

// lookupTimeout limits the detection of a region, which the client would otherwise retry for
// minutes. It also limits the requests that check the setup of a pair.
const lookupTimeout = 10 * time.Second

func (s *Service) findRegion(ctx context.Context, r *remote, secret string) (string, error) {
	web, err := s.httpClient(r.CACert)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	client, err := s3client.Open(ctx, s3client.Config{URL: r.Endpoint, Credentials: s3client.Static(r.AccessKey, secret, ""), HTTP: web.Do})
	if err != nil {
		return "", invalid("cannot use %s: %s", r.Endpoint, errorText(err))
	}
	return client.RegionOf(ctx, r.RemoteBucket), nil
}

// storeRemote encrypts the secret key of r, which is one of the remotes of c, and stores all
// remotes of c.
func (s *Service) storeRemote(ctx context.Context, c *config, r *remote, secret string) (err error) {
	if r.Secret, err = s.ring.SealStored(object.WithCaller(ctx, nil), secretPurpose(c.bucket, r), []byte(secret)); err != nil {
		return err
	}
	return s.storeRemotes(ctx, c)
}

// AddRemote adds a remote to a bucket, after checking that the remote is accessible.
func (s *Service) AddRemote(ctx context.Context, q *ops.RemoteAddRequest) (a *ops.Remote, err error) {
	err = s.updateConfig(ctx, q.Bucket, func(c *config) error {
		l, err := s.newRemote(ctx, c, q)
		if err != nil {
			return err
		}
		if err := l.checkAccess(ctx); err != nil {
			return err
		}
		a = l.remote.describe(c)
		return s.storeRemote(ctx, c, l.remote, q.SecretKey)
	})
	return a, err
}

// SetRemote changes the settings of a remote. It contacts the remote only if the credentials, the
// CA certificate or the addressing style are set.
func (s *Service) SetRemote(ctx context.Context, q *ops.RemoteSetRequest) (a *ops.Remote, err error) {
	if (q.AccessKey == "") != (q.SecretKey == "") {
		return nil, invalid("an access key and its secret key must be set together")
	}
	err = s.updateConfig(ctx, q.Bucket, func(c *config) error {
		r, err := c.requireRemote(q.Remote)
		if err != nil {
			return err
		}
		// Allowing unencrypted transfers gives the remote the encrypted objects too, so the caller must
		// be allowed to read them.
		if q.AllowUnencrypted != nil && *q.AllowUnencrypted && !r.AllowUnencrypted {
			if err := s.authorizeExports(ctx, c.bucket, c.rulesOf(r).exports()); err != nil {
				return err
			}
		}
		secret := q.SecretKey
		if secret == "" {
			if secret, err = s.secretOf(ctx, c, r); err != nil {
				return err
			}
		}
		r.AccessKey = cmp.Or(q.AccessKey, r.AccessKey)
		assign(&r.Bandwidth, q.Bandwidth)
		assign(&r.CACert, q.CACert)
		r.CACert = certs.CleanPEM(r.CACert)
		assign(&r.VirtualHost, q.VirtualHost)
		assign(&r.AllowUnencrypted, q.AllowUnencrypted)
		assign(&r.AllowUnversioned, q.AllowUnversioned)
		if err := checkSettings(&r.RemoteSettings, secret); err != nil {
			return err
		}
		l, err := s.linkWith(c, r, secret)
		if err == nil && (q.SecretKey != "" || q.CACert != nil || q.VirtualHost != nil) {
			err = l.checkAccess(ctx)
		}
		if err != nil {
			return err
		}
		a = r.describe(c)
		return s.storeRemote(ctx, c, r, secret)
	})
	return a, err
}

func assign[T any](to, from *T) {
	if from != nil {
		*to = *from
	}
}

// Remotes lists remotes, without their secrets.
func (s *Service) Remotes(ctx context.Context, q *ops.ReplicationScope) (*ops.RemoteListAnswer, error) {
	a := &ops.RemoteListAnswer{Remotes: []ops.Remote{}}
	return a, s.eachRemote(ctx, q, func(c *config, r *remote) error {
		a.Remotes = append(a.Remotes, *r.describe(c))
		return nil
	})
}

// RemoveRemote removes a remote. It fails if a rule names the remote, or if the remote is the other
// site of a pair.
func (s *Service) RemoveRemote(ctx context.Context, q *ops.ReplicationScope) (*ops.None, error) {
	return new(ops.None), s.updateConfig(ctx, q.Bucket, func(c *config) error {
		r, err := c.requireRemote(q.Remote)
		if err != nil {
			return err
		}
		if isPeer(c.bucket, r) {
			return invalid("the remote %s is the other site of the bucket %s; to end the pair and drop unsent changes, run: minikv replicate unpair %[2]s --yes", r.Name, c.bucket.Name)
		}
		if c.uses(r) {
			return errs.E("replication.RemoveRemote", errs.InvalidRequest,
				"a replication rule still names the remote %s, so it stays; to remove it with all its rules and unsent changes, run: minikv replicate rm %s --remote %s --yes", r.Name, c.bucket.Name, r.Name)
		}
		c.remotes = slices.DeleteFunc(c.remotes, func(o *remote) bool { return o == r })
		return s.storeRemotes(ctx, c)
	})
}

// requireRemote is like remote, but returns an errs.NoSuchKey for the user if there is no such
// remote.
func (c *config) requireRemote(name string) (*remote, error) {
	if r := c.remote(name); r != nil {
		return r, nil
	}
	return nil, errs.E("replication", errs.NoSuchKey, "the bucket %s has no remote %q; minikv remote ls lists them", c.bucket.Name, name)
}

func (s *Service) secretOf(ctx context.Context, c *config, r *remote) (string, error) {
	secret, err := s.ring.Open(ctx, secretPurpose(c.bucket, r), r.Secret)
	if errs.Is(err, errs.Corrupt) {
		err = invalid("cannot decrypt the secret key of the remote %s: %s; set it again with minikv remote set", r.Name, errs.Message(err))
	}
	return string(secret), err
}

// reencryptSecrets is a keyring.Resealer. It encrypts the secret keys of all remotes with the
// newest key of the key ring, and counts in left those that it cannot decrypt.
func (s *Service) reencryptSecrets(ctx context.Context, newest uint32, left map[uint32]int) error {
	all, err := s.configs(ctx)
	for _, c := range all {
		changed := false
		for _, r := range c.remotes {
			if keyring.SealedBy(r.Secret) == newest {
				continue
			}
			secret, err := s.ring.Open(ctx, secretPurpose(c.bucket, r), r.Secret)
			if err != nil {
				left[keyring.SealedBy(r.Secret)]++
				continue
			}
			if r.Secret, err = s.ring.SealStored(ctx, secretPurpose(c.bucket, r), secret); err != nil {
				return err
			}
			changed = true
		}
		if changed {
			if err := s.storeRemotes(ctx, c); err != nil {
				return err // the key ring calls reencryptSecrets again later
			}
		}
	}
	return err
}
