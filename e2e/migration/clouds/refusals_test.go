//go:build e2e

package clouds

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/replicated"
	"minikv/internal/ops"
)

// An application writes a key at the target after the export has listed it.
func TestExportKeepsWhatAnApplicationWritesMeanwhile(t *testing.T) {
	t.Parallel()
	s, there := startStore(t), harness.Start(t, harness.Options{})
	put(t, s.Node, create(t, s.Node, "photos", false), "a", []byte("a"), replicated.WithHeadersAndTags)
	put(t, s.Node, "photos", "z", []byte("the export's"))
	for name, differs := range map[string]rule{
		"lacks-tags":         lacksHeaders(http.StatusNotImplemented, "NotImplemented", "X-Amz-Tagging"),
		"lacks-conditions":   onWrites(lacksHeaders(http.StatusNotImplemented, "NotImplemented", "If-None-Match")),
		"ignores-conditions": onWrites(ignoresHeaders("If-None-Match")),
	} {
		bucket := create(t, there, name, false)
		var raced atomic.Bool
		race := func(q *request) *response {
			if q.sendsData() && q.key == "a" && !raced.Swap(true) {
				_ = harness.PutKey(q.Context(), there.AWS(), bucket, "z", []byte("the application's")) // checked below
			}
			return nil
		}
		told := s.run(8, "export", "--to", startProxy(t, there, race, differs), "--bucket", "photos="+bucket, "--parallel", "1")
		require.Equal(t, "a", string(harness.Get(t, there.AWS(), bucket, "a")), name)
		require.Equal(t, "the application's", string(harness.Get(t, there.AWS(), bucket, "z")), name)
		require.Equal(t, map[string]int{"lacks-conditions": 1}[name], strings.Count(told, "is checked with HEAD first"), name)
	}
}

func TestNoTrialOmitsEncryptionUnlessThatIsAccepted(t *testing.T) {
	t.Parallel()
	s, there := startStore(t), harness.Start(t, harness.Options{})
	url := startProxy(t, there, lacksHeaders(http.StatusNotImplemented, "NotImplemented", "X-Amz-Tagging", "X-Amz-Server-Side-Encryption"))
	r := &replicated.Bucket{T: t, From: s.Node, To: &harness.Node{S3: url}, Here: s.AWS(), Bucket: create(t, s.Node, "secrets", false)}
	encrypted := func(in *s3.PutObjectInput) { in.ServerSideEncryption = types.ServerSideEncryptionAes256 }
	put(t, s.Node, r.Bucket, "key", []byte("secret"), replicated.WithHeadersAndTags, encrypted)

	s.run(8, "export", "--to", url, "--bucket", r.Bucket, "--accept-loss", "tags")
	r.Add()
	r.AwaitStatus("the parked key", func(now ops.Replication) bool { return now.Parked == 1 })
	require.Empty(t, harness.ListKeys(t, there.AWS(), r.Bucket))

	s.run(0, "remote", "set", r.Bucket, "copy", "--allow-unencrypted")
	r.AwaitKeys(there.AWS(), "key")
}

func TestReplicationPausesAKeyThatIsRefusedAfterItsData(t *testing.T) {
	t.Parallel()
	s, there := startStore(t), harness.Start(t, harness.Options{})
	var large, small atomic.Int64
	refuses := func(q *request) *response {
		switch {
		case q.completes() && q.key == "large":
			large.Add(1)
		case q.sendsData() && q.key == "small":
			small.Add(1)
		default:
			return nil
		}
		return refusal(http.StatusBadRequest, "EntityTooLarge")
	}
	r := &replicated.Bucket{T: t, From: s.Node, To: &harness.Node{S3: startProxy(t, there, refuses)}, Bucket: create(t, s.Node, "lake", false)}
	r.Add()
	began := time.Now()
	putParts(t, s.Node, r.Bucket, "large", harness.PartMin, 1000)
	put(t, s.Node, r.Bucket, "small", []byte("small"))
	r.AwaitStatus("several rounds", func(now ops.Replication) bool { return now.Parked == 2 && small.Load() >= 5 })
	require.LessOrEqual(t, large.Load(), 1+int64(time.Since(began)/(15*time.Second)))
}

// refusesFirst answers the first n requests that match with a general status 400.
func refusesFirst(n int64, matches func(*request) bool) rule {
	var seen atomic.Int64
	return func(q *request) *response {
		if matches(q) && seen.Add(1) <= n {
			return refusal(http.StatusBadRequest, "InvalidRequest")
		}
		return nil
	}
}

func TestARefusedPublicAccessBlockDoesNotPublishTheCopy(t *testing.T) {
	t.Parallel()
	s, there := startStore(t), harness.Start(t, harness.Options{})
	bucket := create(t, there, "closed", false)
	policy := `{"Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::closed/*"}]}`
	_, err := there.AWS().PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: &bucket, Policy: &policy})
	require.NoError(t, err)
	_, err = there.AWS().PutPublicAccessBlock(t.Context(), &s3.PutPublicAccessBlockInput{
		Bucket: &bucket, PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{RestrictPublicBuckets: new(true)},
	})
	require.NoError(t, err)
	readsBlock := func(q *request) bool { return q.query.Has("publicAccessBlock") }

	s.run(0, "import", "--from", startProxy(t, there, refusesFirst(1, readsBlock)), "--bucket", bucket+"=once")
	_, err = s.AWS().GetPublicAccessBlock(t.Context(), &s3.GetPublicAccessBlockInput{Bucket: new("once")})
	require.NoError(t, err)

	told := s.run(8, "import", "--from", startProxy(t, there, refusesFirst(1000, readsBlock)), "--bucket", bucket+"=always")
	require.Contains(t, told, "a public access block may keep the bucket closed")
	_, err = s.AWS().GetBucketPolicy(t.Context(), &s3.GetBucketPolicyInput{Bucket: new("always")})
	require.ErrorContains(t, err, "NoSuchBucketPolicy")
}

func TestErrorsOfOneKeyDoNotLeaveOtherKeysUnencrypted(t *testing.T) {
	t.Parallel()
	s, there := startStore(t), harness.Start(t, harness.Options{})
	bucket := create(t, s.Node, "secrets", false)
	for _, key := range []string{"a", "b"} {
		put(t, s.Node, bucket, key, []byte("secret"), func(in *s3.PutObjectInput) { in.ServerSideEncryption = types.ServerSideEncryptionAes256 })
	}
	url := startProxy(t, there, refusesFirst(1000, func(q *request) bool { return q.key == "a" && !q.reads() }))
	require.Contains(t, s.run(8, "export", "--to", url, "--bucket", bucket, "--accept-loss", "encryption", "--parallel", "1"), "InvalidRequest")
	head, err := there.AWS().HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: new("b")})
	require.NoError(t, err)
	require.Equal(t, types.ServerSideEncryptionAes256, head.ServerSideEncryption)
}

func TestReplicationReportsALockThatTheRemoteIgnores(t *testing.T) {
	t.Parallel()
	s, there := startStore(t), harness.Start(t, harness.Options{})
	url := startProxy(t, there, ignoresHeaders("X-Amz-Object-Lock-Legal-Hold"))
	r := &replicated.Bucket{T: t, From: s.Node, To: &harness.Node{S3: url}, Bucket: createLocked(t, s.Node, "held")}
	createLocked(t, there, "held")
	r.Add()
	put(t, s.Node, r.Bucket, "key", []byte("text"), func(in *s3.PutObjectInput) { in.ObjectLockLegalHoldStatus = types.ObjectLockLegalHoldStatusOn })
	r.AwaitStatus("the report", func(now ops.Replication) bool { return strings.Contains(now.OmittedReason, "legal hold") })
}

func TestReadThroughRefusesABucketWithoutObjectLock(t *testing.T) {
	t.Parallel()
	s, there := startStore(t), harness.Start(t, harness.Options{})
	put(t, s.Node, create(t, s.Node, "in-use", false), "own", []byte("text"))
	args := []string{"import", "--from", startProxy(t, there), "--bucket", createLocked(t, there, "records") + "=in-use", "--read-through", "--yes"}
	require.Contains(t, s.run(1, args...), "the source has object lock")
}

func TestRepoInitNoticesATargetThatRefusesEveryCondition(t *testing.T) {
	t.Parallel()
	there := harness.Start(t, harness.Options{})
	url := startProxy(t, there, onWrites(lacksHeaders(http.StatusPreconditionFailed, "PreconditionFailed", "If-None-Match")))
	passphrase := filepath.Join(t.TempDir(), "passphrase")
	require.NoError(t, os.WriteFile(passphrase, []byte("a passphrase for the test"), 0o600))
	s := startStore(t, "--backup.to", url+"/"+create(t, there, "backups", false), "--backup.password-file", passphrase)
	require.Contains(t, s.run(1, "repo", "init"), "--single-writer")
}
