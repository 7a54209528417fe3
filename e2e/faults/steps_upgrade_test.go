//go:build e2e

package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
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

// switchTo stops nodes cleanly and restarts them on the same data. They then run the older release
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
	status(fmt.Sprintf(" of %d: ", meta.Level), true)
	if res := n.Ask(r.t, "format", "raise"); res.Code != 0 || !strings.Contains(res.Out, "raised") {
		return fmt.Errorf("format raise: %+v", res)
	}
	status(fmt.Sprintf("format level %d\n", meta.Level), false)
	return nil
}

func (r *faultRun) unraised(args []string) error {
	harness.Eventually(r.t, time.Minute, "a refusal with its reason", func() error {
		if res := r.f.Nodes[args[0]].CLI(r.t, "format", "raise"); res.Code == 0 || !strings.Contains(res.Err, strings.Join(args[1:], " ")) {
			return fmt.Errorf("format raise: %+v", res)
		}
		return nil
	})
	return nil
}

// tag sets the bucket's tags, which are stored as a bucket document, through the named gateway.
func (r *faultRun) tag(ctx context.Context, node string) error {
	tags := &types.Tagging{TagSet: []types.Tag{{Key: aws.String("team"), Value: aws.String("blue")}}}
	_, err := r.clients[r.f.Nodes[node]].PutBucketTagging(ctx, &s3.PutBucketTaggingInput{Bucket: &r.bucket, Tagging: tags})
	return err
}

func (r *faultRun) tagged(args []string) error {
	return r.retry(r.t.Context(), r.f.Nodes[args[0]], func(ctx context.Context, _ *s3.Client) error { return r.tag(ctx, args[0]) })
}

// rename tries to rename an object that does not exist, through the named gateway.
func (r *faultRun) rename(ctx context.Context, node string) error {
	_, err := r.clients[r.f.Nodes[node]].RenameObject(ctx, &s3.RenameObjectInput{Bucket: &r.bucket, Key: aws.String("new"), RenameSource: aws.String("none")})
	return err
}

// untagged checks that the gateway args[0] refuses bucket tags and renames, with a message that
// contains the remaining words of args.
func (r *faultRun) untagged(args []string) error {
	return errors.Join(r.expectRefusal(args, r.tag), r.expectRefusal(args, r.rename))
}

func (r *faultRun) expectRefusal(args []string, do func(ctx context.Context, node string) error) error {
	harness.Eventually(r.t, time.Minute, "a refusal with its reason", func() error {
		err := do(r.t.Context(), args[0])
		if st, _ := harness.Status(err); st != http.StatusServiceUnavailable || !strings.Contains(err.Error(), strings.Join(args[1:], " ")) {
			return fmt.Errorf("not refused for that reason: %w", err)
		}
		return nil
	})
	return nil
}

// putWithChecksum stores an object in the bucket "summed", with a checksum algorithm that the first
// release does not support.
func (r *faultRun) putWithChecksum(ctx context.Context, node string) error {
	c, bucket := r.clients[r.f.Nodes[node]], "summed"
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
	if err == nil {
		_, err = c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("k"), Body: strings.NewReader("v"),
			ChecksumAlgorithm: types.ChecksumAlgorithmSha512})
	}
	return err
}

// putPublic stores an object with a public-read ACL in the bucket "summed".
func (r *faultRun) putPublic(ctx context.Context, node string) error {
	_, err := r.clients[r.f.Nodes[node]].PutObject(ctx, &s3.PutObjectInput{Bucket: aws.String("summed"), Key: aws.String("open"),
		Body: strings.NewReader("v"), ACL: types.ObjectCannedACLPublicRead})
	return err
}

// enableVersioning enables versioning on the bucket "summed".
func (r *faultRun) enableVersioning(ctx context.Context, node string) error {
	_, err := r.clients[r.f.Nodes[node]].PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{Bucket: aws.String("summed"),
		VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled}})
	return err
}

func (r *faultRun) summed(args []string) error {
	return r.retry(r.t.Context(), r.f.Nodes[args[0]], func(ctx context.Context, _ *s3.Client) error {
		return errors.Join(r.putWithChecksum(ctx, args[0]), r.putPublic(ctx, args[0]), r.enableVersioning(ctx, args[0]))
	})
}

func (r *faultRun) unsummed(args []string) error {
	if err := errors.Join(r.expectRefusal(args, r.putWithChecksum), r.expectRefusal(args, r.putPublic), r.expectRefusal(args, r.enableVersioning)); err != nil {
		return err
	}
	return r.expectRefusal(args, func(ctx context.Context, node string) error {
		_, err := r.clients[r.f.Nodes[node]].CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: aws.String("summed"), Key: aws.String("k"),
			ChecksumAlgorithm: types.ChecksumAlgorithmXxhash3})
		return err
	})
}

// serves checks that a gateway can create another bucket, and write and read an object in it.
func (r *faultRun) serves(args []string) error {
	return r.each(args, func(n *harness.Node) {
		other := "other"
		_, err := r.clients[n].CreateBucket(r.t.Context(), &s3.CreateBucketInput{Bucket: &other})
		if err == nil {
			err = harness.PutKey(r.t.Context(), r.clients[n], other, "k", []byte("v"))
		}
		if err == nil {
			_, err = r.clients[n].GetObject(r.t.Context(), &s3.GetObjectInput{Bucket: &other, Key: aws.String("k")})
		}
		if err != nil {
			r.t.Errorf("another bucket at %s: %v", n.Name, err)
		}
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

// unopened checks that a gateway does not serve the encrypted objects of putEncrypted.
func (r *faultRun) unopened(args []string) error {
	return r.each(args, func(n *harness.Node) {
		for _, key := range []string{"20", "100000"} {
			out, err := r.clients[n].GetObject(r.t.Context(), &s3.GetObjectInput{Bucket: aws.String("sealed"), Key: &key})
			if err == nil {
				out.Body.Close()
				r.t.Errorf("%s sent the sealed object %s", n.Name, key)
			}
		}
	})
}
