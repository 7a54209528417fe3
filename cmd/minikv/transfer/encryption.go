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

	"minikv/gateway/minioadmin"
)

// Encryption is how a server encrypts an object. The zero value means that it does not.
type Encryption struct {
	Algorithm string `json:"algorithm,omitempty"` // AES256 or aws:kms
	Key       string `json:"key,omitempty"`       // name of the KMS key; "" for the server's own
}

const (
	algorithmS3  = "AES256"
	algorithmKMS = "aws:kms"
)

func (e Encryption) kms() bool { return strings.HasPrefix(e.Algorithm, algorithmKMS) }

// kmsKeyPath is the admin call by which minikv describes a KMS key.
const kmsKeyPath = "minikv-kms-key"

// keyName returns the name of the KMS key that an ARN, alias or id stands for. Names are all that
// two servers can have in common.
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
	if err == nil || adminUnavailable(err) { // such as a key of a Vault, whose id is its name
		s.keyNames.Store(id, name)
	}
	return name
}

func bareKey(key string) string {
	if strings.HasPrefix(key, "arn:") {
		key = key[strings.LastIndexByte(key, ':')+1:]
	}
	if key = strings.TrimPrefix(strings.TrimPrefix(key, "key/"), "alias/"); key == "aws/s3" {
		return ""
	}
	return key
}

// encryptionChoice is the closest that the target has to an encryption of the source.
type encryptionChoice struct {
	Encryption       // the zero value: the target cannot encrypt
	refusal    error // of the first choice
}

// encryptionFor finds out how the target can encrypt: with the key of the same name, else with its
// own key. It starts and aborts an upload for that. A run that writes nothing assumes the best.
func (r *run) encryptionFor(ctx context.Context, p *pair, want Encryption) (encryptionChoice, error) {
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
		err := to.tryEncryption(ctx, p.to, p.prefix+"minikv-import-probe", choice)
		if err == nil {
			found.Encryption = choice
			break
		}
		if !isRefusal(err) {
			return encryptionChoice{}, err
		}
		if found.refusal == nil {
			found.refusal = err
		}
	}
	if p.encryptions == nil {
		p.encryptions = map[Encryption]encryptionChoice{}
	}
	p.encryptions[want] = found
	return found, nil
}

func (s *S3) tryEncryption(ctx context.Context, bucket, key string, e Encryption) error {
	out, err := s.client.SDK.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
		Bucket: &bucket, Key: &key, ServerSideEncryption: types.ServerSideEncryption(e.Algorithm), SSEKMSKeyId: s.keyID(e),
	}, s.client.At(ctx, bucket))
	if err == nil {
		s.abandon(ctx, bucket, key, &pendingUpload{Upload: aws.ToString(out.UploadId)})
	}
	return err
}

// keyID is how the server wants a key to be named. AWS takes only UUIDs and aliases.
func (s *S3) keyID(e Encryption) *string {
	if s.client.IsAWS() && e.Key != "" && strings.Count(e.Key, "-") != 4 {
		return aws.String("alias/" + e.Key)
	}
	return optionalString(e.Key)
}

var errCannotEncrypt = errors.New("it is encrypted at the source, and the target cannot encrypt it; --accept-loss encryption copies it unencrypted")

func (r *run) encryptionObstacle(ctx context.Context, p *pair, o *Object) string {
	if got, err := r.encryptionFor(ctx, p, o.Encryption); err == nil && got.Algorithm == "" {
		return "the target cannot encrypt: " + Plain(got.refusal)
	}
	return ""
}

func (r *run) keyObstacle(ctx context.Context, p *pair, o *Object) string {
	got, err := r.encryptionFor(ctx, p, o.Encryption)
	if err != nil || got.Key == o.Encryption.Key {
		return ""
	}
	return r.missingKey(o.Encryption.Key, got)
}

func (r *run) missingKey(name string, got encryptionChoice) string {
	reason := fmt.Sprintf("the target cannot use the KMS key %s: %s", name, Plain(got.refusal))
	if got.Algorithm != "" {
		reason += "; it encrypts with its own key instead"
	}
	if to, ok := r.to.(*S3); ok && to.product() == productMinikv {
		reason += fmt.Sprintf("; to use a key of that name, run minikv kms add %s and repeat this command", name)
	}
	return reason
}

// adaptEncryption replaces the key of a bucket's default by one that the target has.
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
	got, err := r.encryptionFor(ctx, p, want)
	if err != nil || got.Algorithm == "" {
		got.Encryption = want // writing the setting fails, too, and gives the reason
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
