//go:build e2e

package migration

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// rawClient sends plain S3 requests, signed as root, to the source or the destination of a
// transfer.
type rawClient struct {
	t *testing.T
	n *harness.Node
}

func (s rawClient) try(method, path, body string, header ...string) (*http.Response, string) {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), method, s.n.S3+"/"+path, strings.NewReader(body))
	require.NoError(s.t, err)
	req.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(signer.SignV4(*req, harness.RootUser, harness.RootPassword, "", "us-east-1"))
	require.NoError(s.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(s.t, err)
	return resp, string(text)
}

func (s rawClient) do(method, path, body string, header ...string) http.Header {
	s.t.Helper()
	resp, text := s.try(method, path, body, header...)
	require.Less(s.t, resp.StatusCode, 300, "%s %s: %s", method, path, text)
	return resp.Header
}

func (s rawClient) put(path, body string, header ...string) {
	s.t.Helper()
	s.do("PUT", path, body, header...)
}

// get sends a GET, and returns the response body. If the status is not 200, it returns the status
// line instead, such as "404 Not Found".
func (s rawClient) get(path string) string {
	s.t.Helper()
	resp, text := s.try("GET", path, "")
	if resp.StatusCode != http.StatusOK {
		return resp.Status
	}
	return text
}

func (s rawClient) header(path, name string) string {
	s.t.Helper()
	return s.do("HEAD", path, "").Get(name)
}

// imports runs minikv import, or the import or export command that args begins with. It checks that
// exactly the properties in lost are reported as not copied, and that the exit code matches.
func (s storePair) imports(t *testing.T, args string, lost ...string) transferReport {
	t.Helper()
	code := 0
	if len(lost) > 0 && !strings.Contains(args, "--accept-loss") {
		code = 8
	}
	if !strings.HasPrefix(args, "export") && !strings.HasPrefix(args, "import") {
		args = "import --from " + s.from.S3 + " " + args
	}
	m := s.report(t, code, strings.Fields(args)...)
	var names []string
	for _, l := range m.Losses {
		names = append(names, l.Property)
	}
	require.Equal(t, lost, names, "%+v", m.Losses)
	return m
}

func bucketPolicyOf(effect, action, bucket string) string {
	return `{"Version":"2012-10-17","Statement":[{"Effect":"` + effect + `","Principal":"*","Action":"s3:` + action + `","Resource":"arn:aws:s3:::` + bucket + `/*"}]}`
}

func tagDocument(value string) string {
	return "<Tagging><TagSet><Tag><Key>k</Key><Value>" + value + "</Value></Tag></TagSet></Tagging>"
}

func retentionDocument(until time.Time) string {
	return "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>" + until.Format(time.RFC3339) + "</RetainUntilDate></Retention>"
}

const (
	versioningOn  = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
	encryptHeader = "X-Amz-Server-Side-Encryption"
	kmsKeyHeader  = "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"
	retainHeader  = "X-Amz-Object-Lock-Retain-Until-Date"
	holdHeader    = "X-Amz-Object-Lock-Legal-Hold"
)

// settingsOf returns sample settings for a bucket, as pairs of a subresource and its document. They
// are in an order in which a server accepts them.
func settingsOf(bucket string) [][2]string {
	return [][2]string{
		{"tagging", tagDocument("bucket")},
		{"cors", "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin></CORSRule></CORSConfiguration>"},
		{"website", "<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>"},
		{"lifecycle", "<LifecycleConfiguration><Rule><ID>a</ID><Status>Enabled</Status><Filter/><Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>"},
		{"encryption", "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>" +
			"</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"},
		{"ownershipControls", "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerPreferred</ObjectOwnership></Rule></OwnershipControls>"},
		{"logging", "<BucketLoggingStatus><LoggingEnabled><TargetBucket>" + bucket + "</TargetBucket><TargetPrefix>l/</TargetPrefix></LoggingEnabled></BucketLoggingStatus>"},
		{"accelerate", "<AccelerateConfiguration><Status>Enabled</Status></AccelerateConfiguration>"},
		{"requestPayment", "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>"},
		{"policy", bucketPolicyOf("Allow", "GetObject", bucket)},
		{"publicAccessBlock", "<PublicAccessBlockConfiguration><BlockPublicPolicy>true</BlockPublicPolicy><BlockPublicAcls>true</BlockPublicAcls>" +
			"<RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>"},
	}
}

func TestALockedObjectIsNotCopiedWithoutItsLock(t *testing.T) {
	t.Parallel()
	s := storePair{harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{})}
	there, here := rawClient{t, s.from}, rawClient{t, s.to}
	there.put("held", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	there.put("held/a", "a")
	there.put("held/a?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
	here.put("held", "")
	here.put("held/own", "in use")
	s.report(t, 8, "import", "--from", s.from.S3, "--bucket", "held")
	require.Equal(t, "404 Not Found", here.get("held/a"))
	s.report(t, 0, "import", "--from", s.from.S3, "--bucket", "held", "--accept-loss", "legal-hold,object-lock,versioning,versions")
	require.Equal(t, "a", here.get("held/a"))
}
