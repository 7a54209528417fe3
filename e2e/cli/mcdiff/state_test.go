//go:build e2e

package mcdiff

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/minio/minioadmin"
)

// state describes the buckets and identities that are named after the row, and the files below top,
// with one item on each line.
func (s *side) state(t *testing.T, name, top string, r row) string {
	lines := slices.Concat(bucketsState(t, s.store, "s", name), filesState(t, top))
	if strings.Contains(r.line, "$O") {
		lines = append(lines, bucketsState(t, s.other, "o", name)...)
	}
	if strings.Contains(r.line, "admin") {
		lines = append(lines, identitiesState(t, s.store, name)...)
	}
	return strings.Join(lines, "\n") + "\n"
}

func bucketsState(t *testing.T, n *harness.Node, alias, prefix string) (lines []string) {
	c := n.AWS()
	buckets, err := c.ListBuckets(t.Context(), &s3.ListBucketsInput{Prefix: &prefix})
	require.NoError(t, err)
	for _, b := range buckets.Buckets {
		at := alias + "/" + *b.Name
		lines = append(lines, "bucket "+at)
		lines = append(lines, settingsState(t, n, c, *b.Name)...)
		versions, err := c.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: b.Name})
		require.NoError(t, err)
		require.False(t, aws.ToBool(versions.IsTruncated))
		for _, v := range versions.Versions {
			lines = append(lines, fmt.Sprintf("object %s/%s %s", at, *v.Key, objectState(t, c, *b.Name, v)))
		}
		for _, m := range versions.DeleteMarkers {
			lines = append(lines, fmt.Sprintf("delete marker %s/%s latest=%t", at, *m.Key, *m.IsLatest))
		}
		uploads, err := c.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: b.Name})
		require.NoError(t, err)
		for _, u := range uploads.Uploads {
			lines = append(lines, fmt.Sprintf("upload %s/%s", at, *u.Key))
		}
	}
	return lines
}

// comparedHeader matches the response headers that are part of an object's state. It omits CRC
// checksums, which clients and the server add automatically.
var comparedHeader = regexp.MustCompile(`^(Content-(Type|Encoding|Language|Disposition)|Cache-Control|Expires|X-Amz-(Meta|Storage|Object-Lock|Server-Side|Website|Checksum-Sha).*)$`)

// strayHeader is metadata that MinIO's mc adds when it copies an object with tags. The comparison
// ignores it.
const strayHeader = "X-Amz-Meta-X-Amz-Tagging-Count"

func objectState(t *testing.T, c *s3.Client, bucket string, v types.ObjectVersion) string {
	out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: v.Key, VersionId: v.VersionId, ChecksumMode: types.ChecksumModeEnabled},
		func(o *s3.Options) { o.DisableLogOutputChecksumValidationSkipped = true })
	require.NoError(t, err)
	defer out.Body.Close()
	body, err := io.ReadAll(out.Body)
	require.NoError(t, err)
	text := content(body)
	if len(body) > 1<<20 && strings.Contains(*v.ETag, "-") {
		text += " multipart"
	}
	h := awsmiddleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response).Header
	for _, name := range slices.Sorted(maps.Keys(h)) {
		if comparedHeader.MatchString(name) && name != strayHeader && !strings.HasSuffix(h.Get(name), "/octet-stream") {
			text += fmt.Sprintf(" %s=%s", name, h.Get(name))
		}
	}
	if aws.ToInt32(out.TagCount) > 0 {
		tags, err := c.GetObjectTagging(t.Context(), &s3.GetObjectTaggingInput{Bucket: &bucket, Key: v.Key, VersionId: v.VersionId})
		require.NoError(t, err)
		text += " tags=" + tagsState(tags.TagSet)
	}
	acl, err := c.GetObjectAcl(t.Context(), &s3.GetObjectAclInput{Bucket: &bucket, Key: v.Key, VersionId: v.VersionId})
	require.NoError(t, err)
	for _, g := range acl.Grants {
		if g.Grantee.URI != nil {
			text += fmt.Sprintf(" acl=%s:%s", filepath.Base(*g.Grantee.URI), g.Permission)
		}
	}
	return text
}

func content(body []byte) string {
	if len(body) > 100 {
		return fmt.Sprintf("%d bytes, sha256 %x", len(body), sha256.Sum256(body))
	}
	return fmt.Sprintf("%q", body)
}

func tagsState(tags []types.Tag) string {
	values := url.Values{}
	for _, tag := range tags {
		values.Add(*tag.Key, *tag.Value)
	}
	return values.Encode()
}

// emptyJSONField matches a JSON field whose value is null or the empty string.
var emptyJSONField = regexp.MustCompile(`"\w+":(null|""),?`)

func settingsState(t *testing.T, n *harness.Node, c *s3.Client, bucket string) (lines []string) {
	ctx := t.Context()
	found := func(err error) bool {
		if status, _ := harness.Status(err); status == http.StatusNotFound {
			return false
		}
		require.NoError(t, err)
		return true
	}
	add := func(name string, value any) {
		b, err := json.Marshal(value)
		require.NoError(t, err)
		lines = append(lines, name+" "+strings.ReplaceAll(emptyJSONField.ReplaceAllString(string(b), ""), ",}", "}"))
	}
	if out, err := c.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: &bucket}); found(err) && out.Status != "" {
		add("versioning", out.Status)
	}
	if out, err := c.GetBucketLocation(ctx, &s3.GetBucketLocationInput{Bucket: &bucket}); found(err) && out.LocationConstraint != "" {
		add("region", out.LocationConstraint)
	}
	if out, err := c.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: &bucket}); found(err) {
		add("lock", out.ObjectLockConfiguration)
	}
	if out, err := c.GetBucketEncryption(ctx, &s3.GetBucketEncryptionInput{Bucket: &bucket}); found(err) {
		add("encryption", out.ServerSideEncryptionConfiguration)
	}
	if out, err := c.GetBucketTagging(ctx, &s3.GetBucketTaggingInput{Bucket: &bucket}); found(err) {
		lines = append(lines, "tags "+tagsState(out.TagSet))
	}
	if out, err := c.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: &bucket}); found(err) {
		for _, rule := range out.Rules {
			add("rule", rule)
		}
	}
	if out, err := c.GetBucketNotificationConfiguration(ctx, &s3.GetBucketNotificationConfigurationInput{Bucket: &bucket}); found(err) {
		for _, rule := range out.QueueConfigurations {
			add("event", rule)
		}
	}
	if out, err := c.GetBucketPolicy(ctx, &s3.GetBucketPolicyInput{Bucket: &bucket}); found(err) {
		lines = append(lines, policyState(t, *out.Policy)...)
	}
	var quota struct{ Quota int64 }
	require.NoError(t, admin(n).Do(ctx, minioadmin.Call{Method: http.MethodGet, Path: "get-bucket-quota", Query: url.Values{"bucket": {bucket}}}, &quota))
	if quota.Quota > 0 {
		add("quota", quota.Quota)
	}
	return lines
}

// policyState lists each combination of principal, action, resource and condition, so that the
// order and grouping of statements do not matter.
func policyState(t *testing.T, document string) (lines []string) {
	var policy struct{ Statement []map[string]any }
	require.NoError(t, json.Unmarshal([]byte(document), &policy))
	for _, s := range policy.Statement {
		conditions := []string{""}
		if s["Condition"] != nil {
			conditions = leaves(" if", s["Condition"])
		}
		for _, principal := range leaves("", s["Principal"]) {
			for _, action := range leaves("", s["Action"]) {
				for _, resource := range leaves("", s["Resource"]) {
					for _, condition := range conditions {
						line := fmt.Sprint("policy ", s["Effect"], strings.TrimPrefix(principal, " AWS"), action, resource, condition)
						lines = append(lines, strings.ReplaceAll(line, "arn:aws:s3:::", ""))
					}
				}
			}
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// leaves flattens decoded JSON into sorted lines, one for each scalar value, prefixed with path and
// the field names that lead to the value.
func leaves(path string, value any) (lines []string) {
	switch v := value.(type) {
	case map[string]any:
		for name, inner := range v {
			lines = append(lines, leaves(path+" "+name, inner)...)
		}
	case []any:
		for _, inner := range v {
			lines = append(lines, leaves(path, inner)...)
		}
	default:
		lines = []string{fmt.Sprint(path, " ", v)}
	}
	slices.Sort(lines)
	return lines
}

func admin(n *harness.Node) *minioadmin.Client {
	return &minioadmin.Client{URL: n.S3, AccessKey: harness.RootUser, SecretKey: harness.RootPassword, HTTP: n.HTTPClient()}
}

func identitiesState(t *testing.T, n *harness.Node, name string) (lines []string) {
	var archive []byte
	require.NoError(t, admin(n).Do(t.Context(), minioadmin.Call{Method: http.MethodGet, Path: "export-iam"}, &archive))
	files, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
	require.NoError(t, err)
	for _, f := range files.File {
		b, err := fs.ReadFile(files, f.Name)
		require.NoError(t, err)
		var entries any
		require.NoError(t, json.Unmarshal(b, &entries), f.Name)
		for _, line := range leaves(strings.TrimSuffix(filepath.Base(f.Name), ".json"), entries) {
			if strings.Contains(line, name) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

func filesState(t *testing.T, top string) (lines []string) {
	require.NoError(t, filepath.Walk(top, func(path string, st fs.FileInfo, err error) error {
		name := strings.TrimPrefix(strings.TrimPrefix(path, top+"/"), "work/")
		switch {
		case err != nil || path == top || name == "work":
			return err
		case name == "config":
			lines = append(lines, aliasesState(t, path+"/config.json")...)
			return filepath.SkipDir
		case st.IsDir():
			lines = append(lines, "directory "+name)
		case st.Mode()&fs.ModeSymlink != 0:
			destination, err := os.Readlink(path)
			lines = append(lines, "link "+name+" > "+destination)
			return err
		default:
			body, err := os.ReadFile(path)
			line := fmt.Sprintf("file %s %s %s", name, content(body), st.Mode())
			if strings.HasSuffix(name, ".zip") { // exports contain timestamps, so their content differs
				line = fmt.Sprintf("file %s %s", name, st.Mode())
			}
			if st.ModTime().Equal(fileTime) {
				line += " original time"
			}
			lines = append(lines, line)
			return err
		}
		return nil
	}))
	return lines
}

// aliasesState describes the alias x in an mc configuration file. It ignores other aliases, because
// MinIO's mc also writes its default ones.
func aliasesState(t *testing.T, file string) []string {
	b, err := os.ReadFile(file)
	if os.IsNotExist(err) {
		return nil
	}
	require.NoError(t, err)
	var config struct{ Aliases struct{ X map[string]any } }
	require.NoError(t, json.Unmarshal(b, &config))
	return leaves("alias", config.Aliases.X)
}
