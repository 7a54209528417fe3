package replication

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"minikv/gateway/bucketconfig"
	"minikv/internal/client/s3client"
	"minikv/proto/metapb"
)

// This file tests which actions the credentials of a remote are allowed. The test requests name a
// random key that has no object, so that nothing is stored or locked. A server responds with 403 if
// the permission is missing, and usually with another error otherwise.

const (
	checkKey          = ".minikv-replication-check"
	rulesCheckedMax   = 16 // rules whose permissions one request tests
	widenCheckTimeout = 10 * time.Second
)

// checkPermissions returns an error that lists all actions that the rules need and the remote
// denies.
func (m *mirror) checkPermissions(ctx context.Context, rules ruleSet) error {
	var missing []string
	for _, rule := range rules[:min(len(rules), rulesCheckedMax)] {
		for _, p := range m.permissionsFor(ctx, rule) {
			switch err := p.try(); {
			case s3client.Status(err) == http.StatusForbidden && !slices.Contains(missing, p.action):
				missing = append(missing, p.action)
			case err != nil && s3client.Status(err) != http.StatusForbidden && p.mustWork:
				return m.unusableError("write to", err)
			}
		}
	}
	if len(missing) > 0 {
		return missingPermissionsError{invalid("cannot replicate to %s: its credentials lack %s", m.remote.url(), strings.Join(missing, ", "))}
	}
	return nil
}

// missingPermissionsError wraps the error for a remote that is reachable, but denies required
// actions.
type missingPermissionsError struct{ error }

func (e missingPermissionsError) Unwrap() error { return e.error }

// permission is an action at the remote, together with a request that tests whether it is allowed.
type permission struct {
	action string
	try    func() error
	// mustWork is true if the request needs no existing object, so that any error is a failure.
	mustWork bool
}

// permissionsFor returns the permissions that the worker needs for a rule, in the order in which
// they must be tested.
func (m *mirror) permissionsFor(ctx context.Context, rule *bucketconfig.ReplicationRule) []permission {
	key := testKey(rule)
	test, id := &s3client.Upload{Key: key, Header: http.Header{}, Common: m.sourceHeader()}, ""
	all := []permission{
		{"s3:PutObject", func() (err error) {
			id, err = m.beginTest(ctx, test)
			return err
		}, true},
		{"s3:AbortMultipartUpload", func() error {
			if id == "" {
				return nil
			}
			return m.remoteBucket.Abort(ctx, test, id)
		}, true},
	}
	add := func(action string, try func() error) { all = append(all, permission{action: action, try: try}) }
	onObject := func(noun, version string) {
		p := m.remoteBucket.Properties(s3client.Entry{Key: key, Version: version}, m.sourceHeader())
		add("s3:Get"+noun, func() error { return errorOf(m.remoteBucket.Stat(ctx, key, version, 0)) })
		add("s3:Get"+noun+"Tagging", func() error { return errorOf(p.Tags(ctx)) })
		add("s3:Put"+noun+"Tagging", func() error { return p.SetTags(ctx, []s3client.Tag{{Key: "test", Value: "test"}}) })
		add("s3:Delete"+noun+"Tagging", func() error { return p.SetTags(ctx, nil) })
	}
	remove := func(version string) (string, error) {
		return m.remoteBucket.Delete(ctx, key, version, s3client.Condition{}, m.sourceHeader())
	}
	onObject("Object", "")
	// Reading a missing key returns 404 to any caller that may list the bucket, so the read above
	// detects only an explicit Deny. A conditional PUT also needs s3:GetObject, and its wrong MD5
	// keeps a server that ignores the condition from storing anything.
	add("s3:GetObject", func() error {
		if id == "" {
			return nil
		}
		h := http.Header{"If-Match": {`"` + strings.Repeat("0", 32) + `"`}, "Content-Md5": {strings.Repeat("A", 22) + "=="}}
		maps.Copy(h, test.Common)
		maps.Copy(h, test.Header)
		return errorOf(m.remoteBucket.Change(ctx, s3client.Request{Method: http.MethodPut, Key: key, Header: h}))
	})
	add("s3:GetObjectTagging", func() error {
		some, err := m.remoteBucket.List(s3client.ListOptions{Prefix: rule.Prefix, PageSize: 1}).Page(ctx)
		if err != nil || len(some) == 0 {
			return nil
		}
		return errorOf(m.remoteBucket.Properties(s3client.Entry{Key: some[0].Key}, nil).Tags(ctx))
	})
	if m.bucket.Versioning != metapb.Versioning_UNVERSIONED && !m.remote.AllowUnversioned {
		add("s3:ListBucketVersions", func() error { return errorOf(m.versionsOf(ctx, key)) })
		onObject("ObjectVersion", "null")
		if deletesVersions(rule) {
			add("s3:DeleteObjectVersion", func() error { return errorOf(remove("null")) })
		}
	}
	if rule.Deletes() {
		add("s3:DeleteObject", func() error {
			// The If-Match condition keeps most servers from creating a delete marker.
			marker, err := m.remoteBucket.Delete(ctx, key, "", s3client.Condition{ETag: strings.Repeat("0", 32)}, m.sourceHeader())
			// A conditional delete also needs s3:GetObject, so a 403 is confirmed with an unconditional
			// delete.
			if s3client.Status(err) == http.StatusForbidden {
				marker, err = remove("")
			}
			if marker != "" {
				// If the credentials may not delete versions, the test's delete marker remains.
				_, _ = remove(marker)
			}
			return err
		})
	}
	if m.bucket.ObjectLock {
		p := m.remoteBucket.Properties(s3client.Entry{Key: key}, m.sourceHeader())
		add("s3:GetObjectRetention", func() error { return errorOf(p.Retention(ctx)) })
		add("s3:PutObjectRetention", func() error {
			return p.SetRetention(ctx, s3client.Retention{Mode: "GOVERNANCE", Until: time.Now().Add(time.Hour)}, false)
		})
		add("s3:GetObjectLegalHold", func() error { return errorOf(p.LegalHold(ctx)) })
		add("s3:PutObjectLegalHold", func() error { return p.SetLegalHold(ctx, false) })
	}
	return all
}

func testKey(rule *bucketconfig.ReplicationRule) string {
	return rule.Prefix + checkKey + "-" + rand.Text()[:8]
}

// beginTest begins a multipart upload. After a 403, it adds encryption to test and tries again,
// because a bucket policy may require that.
func (l *link) beginTest(ctx context.Context, test *s3client.Upload) (id string, err error) {
	id, err = l.remoteBucket.Begin(ctx, test)
	if s3client.Status(err) != http.StatusForbidden {
		return id, err
	}
	test.Header.Set(headerEncryption, "AES256")
	return l.remoteBucket.Begin(ctx, test)
}

func errorOf[T any](_ T, err error) error { return err }

// checkWidenedRules tests the permissions for those rules of a remote that send or delete more than
// the rules in before. It reports only missing permissions, because an outage of a remote that is
// in use must not prevent changes to its rules.
func (m *mirror) checkWidenedRules(ctx context.Context, before ruleSet) error {
	wider := m.rules.widenedExports(before)
	rules := slices.DeleteFunc(slices.Clone(m.rules), func(rule *bucketconfig.ReplicationRule) bool {
		return !slices.Contains(wider, exportOf(rule.Prefix, rule))
	})
	ctx, cancel := context.WithTimeout(ctx, widenCheckTimeout)
	defer cancel()
	if len(rules) == 0 || m.probe(ctx) != nil {
		return nil
	}
	if err := m.checkPermissions(ctx, rules); errors.As(err, new(missingPermissionsError)) {
		return err
	}
	return nil
}
