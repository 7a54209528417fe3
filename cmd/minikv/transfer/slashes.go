package transfer

// This file copies a bucket's rule for leading slashes. Its document is "drop", or empty.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	"minikv/internal/minio/minioadmin"
	"minikv/internal/ops"
)

const slashRulePath = "minikv-leading-slashes"

var errMinIORenames = errors.New("MinIO would store this key without its leading slash: rename it at the source")

func (s *S3) readSlashRule(ctx context.Context, bucket string) (string, error) {
	var settings ops.BucketSettings
	err := s.admin(ctx, minioadmin.Call{Method: http.MethodGet, Path: slashRulePath, Query: url.Values{"bucket": {bucket}}}, &settings)
	switch {
	// Older minikv releases lack the rule, and reading it requires credentials.
	case Status(err) == http.StatusNotImplemented, errors.Is(err, errNoCredentials):
		return "", errUnsupported
	case err != nil || settings.LeadingSlashes == ops.SlashesKeep:
		return "", err
	}
	return settings.LeadingSlashes, nil
}

func (s *S3) writeSlashRule(ctx context.Context, bucket, rule string) error {
	body, err := json.Marshal(ops.BucketSettings{LeadingSlashes: cmp.Or(rule, ops.SlashesKeep)})
	if err != nil {
		return err
	}
	call := minioadmin.Call{Method: http.MethodPut, Path: slashRulePath, Query: url.Values{"bucket": {bucket}}, Body: body}
	return s.admin(ctx, call, nil)
}

// adaptSlashRule leaves the rule out for MinIO, which always follows it.
func (r *run) adaptSlashRule(_ context.Context, _ *pair, rule string) (adapted, lost string) {
	if server, ok := r.to.(*S3); ok && server.product() == productMinIO {
		return "", ""
	}
	return rule, ""
}
