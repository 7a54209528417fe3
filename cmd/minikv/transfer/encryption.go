package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"minikv/internal/client/s3client"
	"minikv/internal/minio/minioadmin"
)

// Encryption describes the server-side encryption of an object. The zero value means that the
// object is not encrypted.
type Encryption struct {
	Algorithm string `json:"algorithm,omitempty"` // AES256 or aws:kms
	Key       string `json:"key,omitempty"`       // name of the KMS key; empty for the server's default key
}

const (
	algorithmS3  = "AES256"
	algorithmKMS = "aws:kms"
)

func (e Encryption) kms() bool { return strings.HasPrefix(e.Algorithm, algorithmKMS) }

// These are the paths of minikv's admin calls for KMS keys.
const (
	kmsKeyPath    = "minikv-kms-key" // describes a key, or creates one of MinIO
	createKeyPath = "minikv-create-kms-key"
)

// keyName returns the name of the KMS key that an ARN, alias or ID refers to. Keys are matched by
// name, because ARNs and IDs differ between servers.
func (s *S3) keyName(ctx context.Context, key string) string {
	name := bareKey(key)
	if name == "" || s.product() != productMinikv {
		return name
	}
	if known, ok := s.keyNames.Load(name); ok {
		return known.(string)
	}
	var found struct{ KeyMetadata struct{ Name string } }
	err := s.admin(ctx, minioadmin.Call{Method: http.MethodGet, Path: kmsKeyPath, Query: url.Values{"id": {name}}}, &found)
	id, name := name, cmp.Or(found.KeyMetadata.Name, name)
	// Also cache a key that the server cannot describe, such as a Vault key, whose ID is its name.
	if err == nil || adminUnavailable(err) {
		s.keyNames.Store(id, name)
	}
	return name
}

// bareKey strips the ARN prefix and "key/" or "alias/" from a reference to a KMS key. It returns ""
// for AWS's default key, aws/s3.
func bareKey(key string) string {
	if strings.HasPrefix(key, "arn:") {
		key = key[strings.LastIndexByte(key, ':')+1:]
	}
	if key = strings.TrimPrefix(strings.TrimPrefix(key, "key/"), "alias/"); key == "aws/s3" {
		return ""
	}
	return key
}

// encryptionChoice is the target's closest match for an encryption that the source uses.
type encryptionChoice struct {
	Encryption       // zero if the target cannot encrypt
	refusal    error // why the target refused the preferred encryption, if it did
}

// encryptionFor finds out how the target can encrypt an object. It prefers the KMS key of the same
// name, which it creates if it can, and falls back to the target's default key. It tests each
// candidate by starting and aborting a multipart upload to key, and caches the result for the whole
// bucket. A read-only run assumes that the target supports want.
func (r *run) encryptionFor(ctx context.Context, p *pair, key string, want Encryption) (encryptionChoice, error) {
	to, ok := r.to.(*S3)
	p.encryptionsMu.Lock()
	defer p.encryptionsMu.Unlock()
	if known, found := p.encryptions[want]; found {
		return known, nil
	}
	if !ok || want.Algorithm == "" || r.readOnly() {
		return encryptionChoice{Encryption: want}, nil
	}
	choices := []Encryption{{Algorithm: algorithmS3}, {Algorithm: algorithmKMS}}
	if want.kms() {
		choices = []Encryption{{Algorithm: algorithmKMS}, {Algorithm: algorithmS3}}
	}
	if want.Key != "" {
		choices = append([]Encryption{{algorithmKMS, want.Key}}, choices...)
	}
	var found encryptionChoice
	for _, choice := range choices {
		err := to.tryEncryption(ctx, p.to, key, choice)
		hasNewKey := s3client.Code(err) == "KMS.NotFoundException" && choice.Key != "" && r.createsKey(ctx, to, choice.Key)
		if hasNewKey || Status(err) == http.StatusBadRequest { // One such error is too little to decide for a bucket.
			err = to.tryEncryption(ctx, p.to, key, choice)
		}
		if err == nil {
			found.Encryption = choice
			break
		}
		if !isRefusal(err) && !errors.Is(err, errEncryptionIgnored) {
			return encryptionChoice{}, err
		}
		if found.refusal == nil {
			found.refusal = err
		}
	}
	// If the target also refuses an unencrypted upload, the refusal says nothing about other keys.
	if found.Algorithm == "" && isRefusal(to.tryEncryption(ctx, p.to, key, Encryption{})) {
		return found, nil
	}
	if p.encryptions == nil {
		p.encryptions = map[Encryption]encryptionChoice{}
	}
	p.encryptions[want] = found
	return found, nil
}

// createsKey creates a KMS key that a minikv store lacks, and reports whether it has.
func (r *run) createsKey(ctx context.Context, to *S3, name string) bool {
	if to.product() != productMinikv {
		return false
	}
	call := minioadmin.Call{Method: http.MethodPut, Path: createKeyPath, Query: url.Values{"id": {name}}}
	if from, ok := r.from.(*S3); ok && from.product() == productMinIO {
		call.Path = kmsKeyPath // As on MinIO, the key needs no permission.
	}
	err := to.admin(ctx, call, nil)
	return err == nil || Status(err) == http.StatusConflict // The transfer of another bucket may have created it.
}

func (s *S3) tryEncryption(ctx context.Context, bucket, key string, e Encryption) error {
	out, err := s.client.SDK.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
		Bucket: &bucket, Key: &key, ServerSideEncryption: types.ServerSideEncryption(e.Algorithm), SSEKMSKeyId: s.keyID(e),
	}, s.client.At(ctx, bucket))
	if err != nil {
		return err
	}
	id := aws.ToString(out.UploadId)
	defer s.abandon(ctx, bucket, key, &pendingUpload{Upload: id})
	if out.ServerSideEncryption != "" || e.Algorithm == "" {
		return nil
	}
	// Some servers confirm the encryption only for a part.
	encrypts, err := s.bucket(bucket).Encrypts(ctx, s3client.Upload{Key: key, Tries: s3client.AttemptsMax}, id)
	if err == nil && !encrypts {
		return errEncryptionIgnored
	}
	return err
}

var errEncryptionIgnored = errors.New("it accepts the request to encrypt, but ignores it")

// keyID returns the KMS key of e in the form that the server expects, or nil for the default key.
// AWS accepts only UUIDs and aliases.
func (s *S3) keyID(e Encryption) *string {
	if s.client.IsAWS() && e.Key != "" && strings.Count(e.Key, "-") != 4 {
		return aws.String("alias/" + e.Key)
	}
	return optionalString(e.Key)
}

// These errors say why an object is left out.
var (
	errCannotEncrypt = errors.New("it is encrypted at the source, and the target cannot encrypt it; --accept-loss encryption copies it unencrypted")
	errLacksKey      = errors.New("the target lacks its KMS key; --accept-loss kms-key encrypts it with another key")
)

func (r *run) encryptionObstacle(ctx context.Context, p *pair, o *Object) string {
	if got, err := r.encryptionFor(ctx, p, o.Key, o.Encryption); err == nil && got.Algorithm == "" {
		return "the target cannot encrypt: " + Plain(got.refusal)
	}
	return ""
}

func (r *run) keyObstacle(ctx context.Context, p *pair, o *Object) string {
	got, err := r.encryptionFor(ctx, p, o.Key, o.Encryption)
	if err != nil || got.Key == o.Encryption.Key {
		return ""
	}
	return r.missingKey(o.Encryption.Key, got)
}

func (r *run) missingKey(name string, got encryptionChoice) string {
	reason := fmt.Sprintf("the target cannot use the KMS key %s: %s", name, Plain(got.refusal))
	if got.Algorithm != "" && r.accepts(propertyKMSKey) {
		reason += "; it encrypts with its own key instead"
	}
	if to, ok := r.to.(*S3); ok && to.product() == productMinikv {
		reason += fmt.Sprintf("; to use a key of that name, run minikv kms add %s and repeat this command", name)
	}
	return reason
}

// adaptEncryption replaces the KMS key in a bucket's default encryption with a key that the target
// has.
func (r *run) adaptEncryption(ctx context.Context, p *pair, text string) (adapted, lost string) {
	doc := parseXML(text)
	by := doc.child("Rule").child("ApplyServerSideEncryptionByDefault")
	want := Encryption{Algorithm: by.child("SSEAlgorithm").Text, Key: bareKey(by.child("KMSMasterKeyID").Text)}
	if from, ok := r.from.(*S3); ok {
		want.Key = from.keyName(ctx, want.Key)
	}
	if !want.kms() {
		return text, ""
	}
	got, err := r.encryptionFor(ctx, p, p.prefix+"minikv-import-probe", want)
	if err != nil || got.Algorithm == "" {
		// Keep the source's encryption. Writing the setting then fails too, and reports the reason.
		got.Encryption = want
	}
	by.Children = []*element{newElement("SSEAlgorithm", got.Algorithm)}
	if got.Key != "" {
		by.Children = append(by.Children, newElement("KMSMasterKeyID", got.Key))
	}
	if got.Key != want.Key {
		lost = r.missingKey(want.Key, got)
	}
	return doc.document(), lost
}
