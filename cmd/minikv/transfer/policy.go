package transfer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"minikv/internal/minio/minioadmin"
)

const bucketARN = "arn:aws:s3:::"

func (s *S3) readPolicy(ctx context.Context, bucket string) (string, error) {
	body, err := s.properties(bucket, nil).Read(ctx, "policy")
	switch body = bytes.TrimSpace(body); {
	case err != nil || len(body) == 0:
		return "", err
	case json.Valid(body):
		return string(body), nil
	}
	return "", s.client.Garbled("a bucket policy", body)
}

// statementsOf parses a policy. The statements share memory with the policy, so editing a statement
// edits the policy.
func statementsOf(text string) (policy map[string]any, statements []map[string]any) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	// The error is ignored. A malformed policy has no statements, and the target refuses it.
	_ = d.Decode(&policy)
	for _, s := range listOf(policy["Statement"]) {
		if statement, ok := s.(map[string]any); ok {
			statements = append(statements, statement)
		}
	}
	return policy, statements
}

// listOf returns a JSON value as a list. Policies allow a single value in place of a list with one
// element.
func listOf(v any) []any {
	if list, ok := v.([]any); ok || v == nil {
		return list
	}
	return []any{v}
}

func hasDeny(text string) bool { return minioadmin.HasDeny([]byte(text)) }

func canonicalPolicy(text string) string { return minioadmin.CanonicalPolicy([]byte(text)) }

// adaptPolicy rewrites a bucket policy so that it has the same effect in the target as in the
// source. It renames the bucket in resources, and accounts for the fact that MinIO applies a bucket
// policy only to anonymous requests.
func (r *run) adaptPolicy(_ context.Context, p *pair, text string) (adapted, lost string) {
	switch from, to := isMinIO(r.from), isMinIO(r.to); {
	case from == to:
	case from && p.settingsUnread:
		text = string(minioadmin.ConvertBucketPolicy([]byte(text)))
	case from:
		text = string(minioadmin.TranslateBucketPolicy([]byte(text)))
	case hasDeny(text) && !p.settingsUnread:
		lost = "MinIO applies the Deny statements of a bucket policy only to anonymous requests"
	}
	if canonicalPolicy(text) == "" { // No statement has an effect.
		return "", lost
	}
	policy, statements := statementsOf(text)
	renamed := false
	for _, s := range statements {
		if p.from != p.to && renameResources(s, p.from, p.to) {
			renamed = true
		}
	}
	if b, err := json.Marshal(policy); renamed && err == nil {
		text = string(b)
	}
	return text, lost
}

// renameResources replaces the bucket from with to in the resources of a statement, and reports
// whether it found any.
func renameResources(statement map[string]any, from, to string) (renamed bool) {
	for _, name := range []string{"Resource", "NotResource"} {
		resources := listOf(statement[name])
		for i, resource := range resources {
			arn, _ := resource.(string)
			rest, ok := strings.CutPrefix(arn, bucketARN+from)
			nameEnds := rest == "" || rest[0] == '/' || rest == "*"
			if ok && nameEnds {
				resources[i] = bucketARN + to + rest
				statement[name] = resources
				renamed = true
			}
		}
	}
	return renamed
}

func isMinIO(s Store) bool {
	server, ok := s.(*S3)
	return (ok && server.product() == productMinIO) || isDrives(s)
}

func isMinikv(s Store) bool {
	server, ok := s.(*S3)
	return ok && server.product() == productMinikv
}

func (r *run) policyObstacle(p *pair, text string) string {
	_, statements := statementsOf(text)
	for _, s := range statements {
		if p.lacksBlock && s["Effect"] == "Allow" {
			return "a public access block may keep the bucket closed at the source, and the target does not have that block"
		}
		for _, resource := range slices.Concat(listOf(s["Resource"]), listOf(s["NotResource"])) {
			arn, _ := resource.(string)
			bucket, _, _ := strings.Cut(strings.TrimPrefix(arn, bucketARN), "/")
			if p.from != p.to && bucket != "*" && strings.TrimSuffix(bucket, "*") != p.to {
				return fmt.Sprintf("its resource %s cannot be translated to the bucket's new name", arn)
			}
		}
	}
	return ""
}
