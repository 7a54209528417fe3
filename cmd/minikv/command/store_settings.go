package command

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/errs"
	"minikv/internal/meta/storesettings"
	"minikv/internal/ops"
	"minikv/internal/units"
)

const (
	minioAccessFlag  = "minio-access"
	uploadExpiryFlag = "upload-expiry"
)

const storeHelp = "Show the settings of the whole store, after changing those that a flag names. They are kept in the metadata, " +
	"and apply to all nodes at once.\n\n" +
	"With --minio-access on, the store admits some requests that MinIO admits and AWS refuses, unless a policy denies them: " +
	"uploads with an ACL that the caller may not set, which stay private; ListBuckets for the caller's own buckets; " +
	"404 for a missing key that the caller may read; and AssumeRole with a placeholder role.\n\n" +
	"With --upload-expiry, the store aborts multipart uploads that have received no part for that long, " +
	"including those that exist already. Their parts cannot be restored."

func newStore(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "store", Short: "Show or set the store's access rules and the expiry of abandoned uploads", Args: noArgs, Long: storeHelp,
		Example: "  minikv store\n  minikv store --minio-access on\n  minikv store --upload-expiry 7d",
	}
	c.Flags().String(minioAccessFlag, "", "on for MinIO's more lenient access rules, off for those of AWS")
	c.Flags().String(uploadExpiryFlag, "", "abort multipart uploads this long after their last part, such as 24h, or off")
	e.addYesFlag(c, "a shorter expiry aborts existing uploads")
	runCall(e, c, func(ctx context.Context, cl *client.Client, _ []string) (*ops.StoreSettings, error) {
		q, err := storeChange(c)
		if err != nil {
			return nil, err
		}
		if *q == (ops.StoreSetRequest{}) {
			return ops.Call(ctx, cl, ops.StoreShow, &ops.None{}, nil)
		}
		if err := q.Check(); err != nil {
			return nil, usagef("%s", errs.Message(err))
		}
		if err := e.consent(ctx, func() (loss, error) { return abortedUploads(ctx, cl, q) }); err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.StoreSet, q, nil)
	}, func(s *ops.StoreSettings) error {
		access, expiry := "off", "off"
		if s.MinIOAccess {
			access = "on"
		}
		if s.UploadExpirySeconds > 0 {
			expiry = (time.Duration(s.UploadExpirySeconds) * time.Second).String()
		}
		return table(e.out, "SETTING VALUE", [][]string{{minioAccessFlag, access}, {uploadExpiryFlag, expiry}})
	})
	return c
}

// abortedUploads counts the existing uploads that q would abort.
func abortedUploads(ctx context.Context, cl *client.Client, q *ops.StoreSetRequest) (loss, error) {
	if q.UploadExpirySeconds == nil {
		return loss{}, nil
	}
	trial, err := ops.Call(ctx, cl, ops.StoreSet, &ops.StoreSetRequest{UploadExpirySeconds: q.UploadExpirySeconds, DryRun: true}, nil)
	if err != nil {
		return loss{}, err
	}
	uploads := ops.CountText(trial.AbortedUploads, "multipart upload")
	return loss{count: trial.AbortedUploads, text: "This expiry aborts " + uploads + " at once. The parts cannot be restored."}, nil
}

// storeChange returns the change that the flags request.
func storeChange(c *cobra.Command) (*ops.StoreSetRequest, error) {
	q := new(ops.StoreSetRequest)
	if f := c.Flag(minioAccessFlag); f.Changed {
		on, err := units.ParseSwitch(f.Value.String())
		if err != nil {
			return nil, usagef("--%s: %w", f.Name, err)
		}
		q.MinIOAccess = &on
	}
	if f := c.Flag(uploadExpiryFlag); f.Changed {
		expiry, err := storesettings.ParseUploadExpiry(f.Value.String())
		if err != nil {
			return nil, usagef("--%s: %w", f.Name, err)
		}
		q.UploadExpirySeconds = new(int64(expiry.Seconds()))
	}
	return q, nil
}
