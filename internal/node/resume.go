package node

import (
	"context"

	"minikv/internal/errs"
)

// CheckResume implements clusterops.ResumeCheck. Only a single process has access to MinIO's
// folder.
func (b *backend) CheckResume(ctx context.Context) error {
	if g := b.gateway.Load(); g != nil {
		return g.Origins.CheckResume(ctx)
	}
	if b.opt.MinIO != nil {
		return errs.E("", errs.Unavailable, "the server is starting, and cannot check MinIO's folder yet")
	}
	return nil
}
