package objectcmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"minikv/internal/client/s3client"
)

const (
	encryptionHeader = "X-Amz-Server-Side-Encryption"
	kmsKeyHeader     = encryptionHeader + "-Aws-Kms-Key-Id"
)

// Encryption chooses how the copies that one command makes in one bucket are encrypted.
type Encryption struct {
	// KeepKey gives a copy the KMS key of its source, unless it goes to another bucket whose default
	// names a key. A move needs that, because the key decides who can read the object. A copy that
	// replaces its source always keeps the key.
	KeepKey bool

	mu        sync.Mutex
	byDefault *encryptionRule // of the target bucket, once it is known
}

// encryptionRule is the encryption of an object, or the default of a bucket.
type encryptionRule struct {
	algorithm string
	key       string // empty for the store's own key
}

func ruleOf(algorithm types.ServerSideEncryption, key *string) encryptionRule {
	if strings.HasSuffix(aws.ToString(key), "aws/s3") {
		key = nil
	}
	return encryptionRule{string(algorithm), aws.ToString(key)}
}

func (r encryptionRule) isKMS() bool { return strings.HasPrefix(r.algorithm, "aws:kms") }

// keepKey adds the headers that KeepKey needs to h.
func (e *Encryption) keepKey(ctx context.Context, client *s3.Client, from, to Path, source encryptionRule, h http.Header) error {
	replacesSource := from.Bucket == to.Bucket && from.Key == to.Key
	if keeps := e.KeepKey || replacesSource; !keeps || !source.isKMS() {
		return nil
	}
	if from.Bucket != to.Bucket || source.key == "" {
		// A caller who may not write with the default may still write with the source's key.
		target, err := e.defaultAt(ctx, client, to)
		if err != nil && s3client.Status(err) != http.StatusForbidden {
			return err
		}
		if target.key != "" {
			return nil
		}
	}
	h.Set(encryptionHeader, source.algorithm)
	if source.key != "" {
		h.Set(kmsKeyHeader, source.key)
	}
	return nil
}

// ForUpload adds the encryption of a copy that passes through this process to h. client is that of
// the target, and from is zero if the source is in another store. An encrypted object stays
// encrypted, as in CopyObject.
func (e *Encryption) ForUpload(ctx context.Context, client *s3.Client, from, to Path, source *s3.GetObjectOutput, h http.Header) error {
	if err := e.keepKey(ctx, client, from, to, ruleOf(source.ServerSideEncryption, source.SSEKMSKeyId), h); err != nil {
		return err
	}
	if source.ServerSideEncryption == "" || h.Get(encryptionHeader) != "" {
		return nil
	}
	target, err := e.defaultAt(ctx, client, to)
	if err != nil {
		return err
	}
	if !target.isKMS() {
		h.Set(encryptionHeader, string(types.ServerSideEncryptionAes256))
	}
	return nil
}

// defaultAt returns the default encryption of a target's bucket.
func (e *Encryption) defaultAt(ctx context.Context, client *s3.Client, to Path) (encryptionRule, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byDefault != nil {
		return *e.byDefault, nil
	}
	rule, err := configuredDefault(ctx, client, to.Bucket)
	if s3client.Status(err) == http.StatusForbidden {
		rule, err = probeDefault(ctx, client, to)
	}
	if err != nil {
		return encryptionRule{}, fmt.Errorf("reading the default encryption of %s: %w", to.Bucket, err)
	}
	e.byDefault = &rule
	return rule, nil
}

func configuredDefault(ctx context.Context, client *s3.Client, bucket string) (encryptionRule, error) {
	out, err := client.GetBucketEncryption(ctx, &s3.GetBucketEncryptionInput{Bucket: &bucket})
	if code := s3client.Code(err); code == "ServerSideEncryptionConfigurationNotFoundError" || code == "NotImplemented" {
		return encryptionRule{}, nil
	}
	if err != nil || out.ServerSideEncryptionConfiguration == nil {
		return encryptionRule{}, err
	}
	for _, rule := range out.ServerSideEncryptionConfiguration.Rules {
		if d := rule.ApplyServerSideEncryptionByDefault; d != nil {
			return ruleOf(d.SSEAlgorithm, d.KMSMasterKeyID), nil
		}
	}
	return encryptionRule{}, nil
}

// probeDefault begins a multipart upload, which tells its encryption to anyone who may write.
func probeDefault(ctx context.Context, client *s3.Client, to Path) (encryptionRule, error) {
	out, err := client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &to.Bucket, Key: &to.Key})
	if err != nil {
		return encryptionRule{}, err
	}
	// The upload has no data, so it may stay if the caller cannot abort it.
	_, _ = client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &to.Bucket, Key: &to.Key, UploadId: out.UploadId})
	return ruleOf(out.ServerSideEncryption, out.SSEKMSKeyId), nil
}

// ExplainKey adds a remedy to the error of a write with the headers h, if its encryption may be
// the cause.
func ExplainKey(err error, h http.Header) error {
	refusal, ok := errors.AsType[smithy.APIError](err)
	if !ok || h.Get(encryptionHeader) == "" {
		return err
	}
	code, message := refusal.ErrorCode(), strings.TrimSuffix(refusal.ErrorMessage(), ".")
	if code == "NotImplemented" {
		return statusError{s3client.Status(err), message + ". The copy of an encrypted object stays encrypted; " +
			"to give that up, use minikv export --accept-loss encryption"}
	}
	if h.Get(kmsKeyHeader) == "" {
		return err
	}
	if code != "AccessDenied" && !strings.Contains(strings.ToUpper(code+message), "KMS") {
		return err
	}
	return statusError{s3client.Status(err), fmt.Sprintf("%s. A move keeps the KMS key %s, unless it goes to a bucket whose "+
		"default encryption names another; to give up the key, use cp and rm", message, h.Get(kmsKeyHeader))}
}
