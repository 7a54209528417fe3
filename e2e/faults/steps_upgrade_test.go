//go:build e2e

package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"minikv/coordinator/meta"
	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// switchTo stops nodes cleanly and restarts them on the same data. They then run the last release
// if release is set, and the current version otherwise.
func (r *faultRun) switchTo(args []string, release bool) (err error) {
	targetErr := r.each(args, func(n *harness.Node) {
		if stopped := n.Stop(); stopped != nil && err == nil {
			err = fmt.Errorf("%s: %w", n.Name, stopped)
		}
		n.SetRelease(release)
		n.Run()
	})
	if targetErr != nil {
		return targetErr
	}
	return err
}

// agree checks that all coordinators have equal rows after the entries that were applied so far.
func (r *faultRun) agree(args []string) error {
	var applied uint64
	n := r.f.Nodes[args[0]]
	st, _ := harness.StatusOf(r.t, n)
	for _, c := range st.Coordinators {
		applied = max(applied, c.AppliedIndex)
	}
	if applied == 0 {
		return fmt.Errorf("no coordinator reports its applied index: %+v", st)
	}
	st = harness.StatusShows(r.t, n, "a new comparison of the metadata", func(st ops.StatusAnswer) bool {
		behind := func(c ops.StatusCoordinator) bool { return c.ComparedIndex < applied }
		return len(st.Coordinators) > 1 && !slices.ContainsFunc(st.Coordinators, behind)
	})
	for _, c := range st.Coordinators {
		if c.Metadata != "same" {
			return fmt.Errorf("the metadata of %s %s: %+v", c.Node, c.Metadata, st.Coordinators)
		}
	}
	return nil
}

// hasNewLevel is whether a store of the last release can be raised.
const hasNewLevel = meta.Level > harness.ReleaseLevel

// raise raises the format level. It checks that minikv status advises the raise beforehand, and no
// longer does so afterward.
func (r *faultRun) raise(args []string) error {
	n := r.f.Nodes[args[0]]
	status := func(want string, asks bool) {
		harness.Eventually(r.t, time.Minute, "a status with "+want, func() error {
			if out := n.Ask(r.t, "status").Out; !strings.Contains(out, want) || strings.Contains(out, "minikv format raise") != asks {
				return errors.New(out)
			}
			return nil
		})
	}
	if hasNewLevel {
		status(fmt.Sprintf(" to %d, ", meta.Level), true)
		if res := n.Ask(r.t, "format", "raise"); res.Code != 0 || !strings.Contains(res.Out, "raised") {
			return fmt.Errorf("format raise: %+v", res)
		}
	}
	status(fmt.Sprintf("format level %d\n", meta.Level), false)
	return nil
}

func (r *faultRun) unraised(args []string) error {
	if !hasNewLevel {
		return nil
	}
	harness.Eventually(r.t, time.Minute, "a refusal with its reason", func() error {
		if res := r.f.Nodes[args[0]].CLI(r.t, "format", "raise"); res.Code == 0 || !strings.Contains(res.Err, strings.Join(args[1:], " ")) {
			return fmt.Errorf("format raise: %+v", res)
		}
		return nil
	})
	return nil
}

// tagged sets the bucket's tags, which are stored as a bucket document, through the named gateway.
func (r *faultRun) tagged(args []string) error {
	tags := &types.Tagging{TagSet: []types.Tag{{Key: aws.String("team"), Value: aws.String("blue")}}}
	return r.retry(r.t.Context(), r.f.Nodes[args[0]], func(ctx context.Context, c *s3.Client) error {
		_, err := c.PutBucketTagging(ctx, &s3.PutBucketTaggingInput{Bucket: &r.bucket, Tagging: tags})
		return err
	})
}

// putEncrypted stores a small and a large encrypted object in the bucket "sealed", which has no
// bucket documents.
func (r *faultRun) putEncrypted(ctx context.Context, node string) error {
	c, bucket := r.clients[r.f.Nodes[node]], "sealed"
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
	for _, size := range []int{20, 100_000} {
		if err == nil {
			_, err = c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: aws.String(fmt.Sprint(size)), Body: bytes.NewReader(harness.Noise(1, size)),
				ServerSideEncryption: types.ServerSideEncryptionAes256})
		}
	}
	return err
}

func (r *faultRun) sealed(args []string) error {
	return r.retry(r.t.Context(), r.f.Nodes[args[0]], func(ctx context.Context, _ *s3.Client) error { return r.putEncrypted(ctx, args[0]) })
}
