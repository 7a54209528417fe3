package mc

import (
	"context"
	"errors"

	"github.com/aws/smithy-go"

	"minikv/internal/minio/minioadmin"
)

// call is a request to MinIO's admin API.
type call = minioadmin.Call

// admin sends a request to MinIO's admin API, and decodes the response into into as
// minioadmin.Client does.
func (s *store) admin(ctx context.Context, c call, into any) error {
	if s.AccessKey == "" {
		return errors.New("the alias has no credentials")
	}
	client := minioadmin.Client{URL: s.URL, AccessKey: s.AccessKey, SecretKey: s.SecretKey, SessionToken: s.SessionToken, HTTP: s.http}
	err := client.Do(ctx, c, into)
	if r := (*minioadmin.Refusal)(nil); errors.As(err, &r) {
		return &smithy.GenericAPIError{Code: r.Code, Message: r.Message}
	}
	return err
}
