package identity

import (
	"cmp"
	"context"
	"errors"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/sigv4"
)

// These are the default and maximum lifetimes of a presigned URL, in seconds.
const (
	presignDefault = 3600
	presignMax     = 7 * 24 * 3600 // the limit of Signature Version 4
)

// PresignedURL is the response of the Presign action.
type PresignedURL struct {
	Url        string
	Expiration Time // when the URL stops working
	// Set to "key" or "session" if the URL expires earlier than requested because the signing
	// credentials do.
	LimitedBy string `json:",omitempty"`
}

type presignRequest struct {
	Bucket, Key, VersionId, Method, Endpoint string
	DurationSeconds                          int
	Download                                 bool
}

var presignAction = newAction("Presign", func(d *Draft, q *presignRequest) (any, error) {
	target, err := q.target()
	if err != nil {
		return nil, err
	}
	if err := d.needsObjects(); err != nil {
		return nil, err
	}
	if err := d.mayPresign(q); err != nil {
		return nil, err
	}
	with, err := d.signingKey(q)
	if err != nil {
		return nil, err
	}
	begins := time.Now().Truncate(time.Second)
	ends, limitedBy := begins.Add(time.Duration(q.DurationSeconds)*time.Second), ""
	if !with.expires.IsZero() && with.expires.Before(ends) {
		ends, limitedBy = with.expires.Truncate(time.Second), with.kind
	}
	if !ends.After(begins) {
		return nil, fail(ExpiredToken, "The %s has expired.", with.kind)
	}
	if with.token != "" {
		target += "&X-Amz-Security-Token=" + sigv4.EncodeQuery(with.token)
	}
	signer := sigv4.Signer{AccessKey: with.key, SecretKey: with.secret, Region: cmp.Or(d.dir.region, "us-east-1")}
	signed, err := signer.Presign(q.Method, strings.Replace(target, "?&", "?", 1), nil, ends.Sub(begins), begins)
	if err != nil {
		return nil, fail(ValidationError, "Cannot sign the URL: %s", err)
	}
	unsigned, _, _ := strings.Cut(target, "?") // keep the path exactly as target escaped it
	return &PresignedURL{unsigned + signed[strings.IndexByte(signed, '?'):], Time(ends.UnixMilli()), limitedBy}, nil
})

// target validates the request, fills in its defaults, and returns the unsigned URL. The URL always
// contains "?", and every query parameter, even the first, begins with "&".
func (q *presignRequest) target() (string, error) {
	q.Method = cmp.Or(q.Method, http.MethodGet)
	q.DurationSeconds = cmp.Or(q.DurationSeconds, presignDefault)
	u, err := url.Parse(q.Endpoint)
	isHTTP := err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
	_, keyErr := object.ParseKey(q.Key)
	switch {
	case !isHTTP || strings.TrimSuffix(q.Endpoint, "/") != u.Scheme+"://"+u.Host:
		return "", fail(ValidationError, "Endpoint is %q; allowed: the URL of the S3 API without a path, such as https://s3.example.com.", q.Endpoint)
	case q.Bucket == "" || keyErr != nil:
		return "", fail(ValidationError, "Bucket and Key are required, and a key has at most %d bytes.", object.KeyBytesMax)
	case q.Method != http.MethodGet && q.Method != http.MethodPut:
		return "", fail(ValidationError, "Method is %q; allowed: GET or PUT.", q.Method)
	case q.Method == http.MethodPut && (q.VersionId != "" || q.Download):
		return "", fail(ValidationError, "VersionId and Download require the Method GET.")
	case q.DurationSeconds < 0 || q.DurationSeconds > presignMax:
		return "", fail(ValidationError, "DurationSeconds is %d; allowed: 1 to %d (7 days).", q.DurationSeconds, presignMax)
	}
	// Remove a default port, because clients omit it from the Host header, which is signed.
	host := strings.TrimSuffix(strings.ToLower(u.Host), map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
	name := sigv4.EncodeQuery(q.Bucket + "/" + q.Key)
	if segments := "/" + q.Key + "/"; !strings.Contains(segments, "/./") && !strings.Contains(segments, "/../") {
		// Slashes stay escaped in a key with "." or ".." segments, which browsers would otherwise
		// resolve.
		name = strings.ReplaceAll(name, "%2F", "/")
	}
	target := u.Scheme + "://" + host + "/" + name + "?"
	if q.VersionId != "" {
		target += "&versionId=" + sigv4.EncodeQuery(q.VersionId)
	}
	if q.Download {
		disposition := mime.FormatMediaType("attachment", map[string]string{"filename": path.Base(q.Key)})
		target += "&response-content-disposition=" + sigv4.EncodeQuery(disposition)
	}
	return target, nil
}

// mayPresign returns an error if the caller could not make the URL's request right now. Each use of
// the URL is authorized again.
func (d *Draft) mayPresign(q *presignRequest) error {
	resolved, err := d.dir.objects.ResolveKey(d.ctx, object.Bucket(q.Bucket), object.Key(q.Key))
	if err != nil {
		return err
	}
	ask := objects.Ask{
		Who: d.ask.Who, Action: iam.GetObject, Bucket: object.Bucket(q.Bucket), Key: resolved, Version: q.VersionId,
		Accounts: d.dir.settings,
		Facts: func(key string) []string {
			if value, ok := presignedFacts[key]; ok {
				return []string{value}
			}
			return d.conditionValues(key)
		},
	}
	if q.Method == http.MethodPut {
		ask.Action = iam.PutObject
		_, err = d.dir.objects.Allow(d.ctx, ask)
	} else {
		_, err = d.dir.objects.Stat(d.ctx, ask, objects.GetRequest{Version: q.VersionId})
	}
	arn := s3ARNPrefix + q.Bucket + "/" + string(resolved)
	if denied, ok := errors.AsType[*objects.Denied](err); ok && !denied.Decision.Allowed {
		return d.report(ask.Action, arn, denied.Decision)
	}
	if err != nil {
		return err
	}
	return d.report(iam.Action(d.action), arn, iam.Decision{Allowed: true})
}

// presignedFacts holds the condition keys whose values differ between a use of the URL and the
// Presign request.
var presignedFacts = map[string]string{
	"s3:authtype": "REST-QUERY-STRING", "s3:signatureversion": "AWS4-HMAC-SHA256", "s3:signatureage": "0",
	"s3:x-amz-content-sha256": sigv4.UnsignedPayload, "s3:objectcreationoperation": "true",
}

// signingKey holds the credentials that sign a URL.
type signingKey struct {
	kind               string // "key" or "session", whichever determines the expiration
	key, secret, token string
	expires            time.Time // zero if the credentials never expire
}

// signingKey chooses credentials that have the caller's permissions and expire no later than the
// caller's own. The exception is a download link for a console user who has signed in without an
// access key: that link may outlive the session. It allows only its own request, and only as long
// as the role or user may make it.
func (d *Draft) signingKey(q *presignRequest) (signingKey, error) {
	with, session := signingKey{kind: "key", key: d.ask.Key, secret: d.ask.Secret}, d.ask.Session
	switch {
	case session != nil:
		with.key = session.Base
	case with.key == "": // a development server accepts requests without an access key
		with.key = d.ask.Who.AccessKey
		with.secret, _ = d.dir.settings.Secret(with.key)
	}
	if with.key != "" {
		rows, err := d.Keys(with.key)
		if err != nil {
			return with, err
		}
		if len(rows) == 1 && rows[0].ExpiresMs != 0 {
			with.expires = time.UnixMilli(rows[0].ExpiresMs)
		}
	}
	if session == nil {
		return with, nil
	}
	// Sign with a copy of the session whose secret is never disclosed, so that the URL does not
	// contain the caller's own token.
	urlSession := *session
	urlSession.AccessKey, urlSession.Secret = newID("ASIA"), iam.NewSecretKey()
	if session.SingleSignOn && q.Method == http.MethodGet {
		urlSession.Expires = time.Now().Unix() + int64(q.DurationSeconds) + 1
	}
	if ends := time.Unix(urlSession.Expires, 0); with.expires.IsZero() || ends.Before(with.expires) {
		with.kind, with.expires = "session", ends
	}
	var err error
	with.key, with.secret = urlSession.AccessKey, urlSession.Secret
	with.token, err = urlSession.Token(context.WithoutCancel(d.ctx), d.dir.ring)
	return with, err
}
