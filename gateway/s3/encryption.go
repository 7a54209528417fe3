package s3

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
)

// Names of the server-side encryption algorithms in headers and bucket configuration.
const (
	AES256 = "AES256"
	KMS    = "aws:kms"
	// KMSTwice is dual-layer encryption (DSSE-KMS), which is not implemented.
	KMSTwice = "aws:kms:dsse"
)

// Names of the server-side encryption headers. For the source of a copy, the SSE-C headers begin
// with OfSource instead of "x-amz-".
const (
	HeaderEncryption = "x-amz-server-side-encryption"
	HeaderMaster     = HeaderEncryption + "-aws-kms-key-id"
	headerContext    = HeaderEncryption + "-context"
	HeaderBucketKey  = HeaderEncryption + "-bucket-key-enabled"

	HeaderCustomerAlgorithm = HeaderEncryption + "-customer-algorithm"
	headerCustomerKey       = HeaderEncryption + "-customer-key"
	HeaderCustomerMD5       = headerCustomerKey + "-MD5"

	// OfSource replaces "x-amz-" in the names of headers that apply to the source of a copy.
	OfSource = "x-amz-copy-source-"
)

const (
	customerKeyLen = 32
	contextMax     = 2 << 10
)

// Encryption is the server-side encryption that a client requests for an object. The zero value
// selects the bucket's default.
type Encryption struct {
	Algorithm string // AES256 or KMS; empty for SSE-C or the bucket's default
	// Master is the KMS key as the client names it. If it is empty, the store's default KMS key is
	// used.
	Master    string
	Context   string // the KMS encryption context, as JSON with sorted keys
	BucketKey bool
	Customer  *CustomerKey // the SSE-C key, or nil if the client sent none

	// HasBucketKey is true if the request has the bucket key header. Otherwise the bucket's default
	// applies.
	HasBucketKey bool
}

// CustomerKey is an encryption key that the client provides (SSE-C).
type CustomerKey struct {
	Key []byte
	MD5 string // base64 MD5 of the key, which the response echoes
}

// encryptionUse describes how an operation uses the encryption headers.
type encryptionUse uint8

const (
	encryptionUnused encryptionUse = iota // No encryption header applies to the operation.
	encryptionCreate                      // The operation creates an object and accepts all encryption headers.
	encryptionRead                        // The operation reads an object and accepts only the SSE-C headers.
	// encryptionUpload operations continue a multipart upload. Only the SSE-C headers apply to them.
	// The other encryption headers were fixed when the upload began, but are accepted because MinIO's
	// clients repeat them.
	encryptionUpload
)

var encryptionUses = map[string]encryptionUse{
	"PutObject": encryptionCreate, "PostObject": encryptionCreate, "CopyObject": encryptionCreate, "CreateMultipartUpload": encryptionCreate,
	"GetObject": encryptionRead, "HeadObject": encryptionRead, "GetObjectAttributes": encryptionRead,
	"UploadPart": encryptionUpload, "UploadPartCopy": encryptionUpload, "CompleteMultipartUpload": encryptionUpload, "ListParts": encryptionUpload,
	"AbortMultipartUpload": encryptionUpload,
}

// IgnoresEncryption reports whether the operation neither reads nor creates an object, so that
// encryption headers can have no meaning for it.
func (o *Operation) IgnoresEncryption() bool {
	return encryptionUses[o.Name] == encryptionUnused && o.Name != "RenameObject"
}

// checkEncryption refuses an encryption header that does not apply to the operation.
func checkEncryption(op *Operation, name, value string) error {
	kind := encryptionUses[op.Name]
	name = strings.ToLower(name)
	switch customer := strings.HasPrefix(name, headerCustomerKey) || name == HeaderCustomerAlgorithm; {
	case strings.HasPrefix(name, OfSource) && (op.Name == "CopyObject" || op.Name == "UploadPartCopy"):
		return nil
	case kind == encryptionCreate, kind == encryptionUpload, customer && kind == encryptionRead:
		return nil
	case op.IgnoresEncryption() && name != HeaderEncryption: // AWS refuses that one.
		return nil
	}
	return InvalidArgument(name, value, name+" header is not supported for this operation.")
}

// isEncryption reports whether name is a server-side encryption header, for the object itself or
// for the source of a copy.
func isEncryption(name string) bool {
	beginsWith := func(prefix string) bool { return strings.EqualFold(name[:min(len(name), len(prefix))], prefix) }
	return beginsWith(HeaderEncryption) || beginsWith(OfSource+"server-side-encryption")
}

// prefixedHeader returns name with "x-amz-" replaced by prefix, or name itself if prefix is empty.
func prefixedHeader(prefix, name string) string {
	if prefix == "" {
		return name
	}
	return prefix + strings.TrimPrefix(name, "x-amz-")
}

// ParseEncryption parses the encryption headers of a request that creates an object. secure reports
// whether the connection may carry an SSE-C key, which normally requires TLS.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/serv-side-encryption.html
func ParseEncryption(h http.Header, secure func() bool) (e Encryption, err error) {
	e.Algorithm, e.Master = headerValue(h, HeaderEncryption), headerValue(h, HeaderMaster)
	text, flag := headerValue(h, headerContext), headerValue(h, HeaderBucketKey)
	if e.Customer, err = ParseCustomerKey(h, "", secure); err != nil {
		return e, err
	}
	// SSE-C excludes the other methods, and only SSE-KMS takes a key ID or a context.
	switch {
	case e.Customer != nil && e.Algorithm != "":
		return e, InvalidArgument(HeaderEncryption, e.Algorithm, "Server Side Encryption with Customer provided key is incompatible with the encryption method specified")
	case e.Algorithm == KMSTwice:
		return e, NotImplementedHeader(HeaderEncryption)
	case e.Algorithm != "" && e.Algorithm != AES256 && e.Algorithm != KMS:
		return e, InvalidArgument(HeaderEncryption, e.Algorithm, "The encryption method specified is not supported")
	case e.Algorithm != KMS && e.Master != "":
		return e, InvalidArgument(HeaderMaster, e.Master, "Server Side Encryption with AWS KMS managed key requires HTTP header "+HeaderEncryption+" : "+KMS)
	case e.Algorithm != KMS && text != "":
		return e, InvalidArgument(headerContext, text, "An encryption context requires HTTP header "+HeaderEncryption+" : "+KMS)
	case flag != "" && checkBool(HeaderBucketKey, flag) != nil:
		return e, checkBool(HeaderBucketKey, flag)
	}
	e.BucketKey, e.HasBucketKey = strings.EqualFold(flag, "true"), flag != ""
	if text != "" {
		if e.Context, err = parseEncryptionContext(text); err != nil {
			return e, InvalidArgument(headerContext, text, err.Error())
		}
	}
	return e, nil
}

// contextError describes an invalid KMS encryption context. Its text is sent to the client.
type contextError string

func (e contextError) Error() string { return string(e) }

// parseEncryptionContext decodes a KMS encryption context, which is a base64-encoded JSON object of
// strings. It returns the JSON in canonical form.
func parseEncryptionContext(text string) (string, error) {
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return "", contextError("The encryption context is not base64 encoded.")
	}
	var pairs map[string]string
	if len(raw) > contextMax || json.Unmarshal(raw, &pairs) != nil || pairs == nil {
		return "", contextError("The encryption context must be a JSON object of strings, of at most 2 KiB.")
	}
	out, err := json.Marshal(pairs) // Marshal sorts the keys.
	return string(out), err
}

// ParseCustomerKey parses the SSE-C headers, and returns nil if there are none. prefix is empty for
// the key of the object itself, or OfSource for the key of a copy's source.
//
// Source:
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/ServerSideEncryptionCustomerKeys.html
func ParseCustomerKey(h http.Header, prefix string, secure func() bool) (*CustomerKey, error) {
	algorithm := headerValue(h, prefixedHeader(prefix, HeaderCustomerAlgorithm))
	key := headerValue(h, prefixedHeader(prefix, headerCustomerKey))
	sum := headerValue(h, prefixedHeader(prefix, HeaderCustomerMD5))
	if algorithm == "" && key == "" && sum == "" {
		return nil, nil
	}
	// The error omits the header's value, so that it never contains the SSE-C key.
	bad := func(name, message string) error { return InvalidArgument(prefixedHeader(prefix, name), "", message) }
	raw, err := base64.StdEncoding.DecodeString(key)
	switch {
	case !secure():
		return nil, bad(headerCustomerKey, "Requests specifying Server Side Encryption with Customer provided keys must be made over a secure connection.")
	case algorithm == "":
		return nil, bad(HeaderCustomerAlgorithm, "Requests specifying Server Side Encryption with Customer provided keys must provide a valid encryption algorithm.")
	case algorithm != AES256:
		return nil, NewError(CodeInvalidEncryptionAlgorithmError, "").
			With("ArgumentName", prefixedHeader(prefix, HeaderCustomerAlgorithm)).With("ArgumentValue", algorithm)
	case key == "":
		return nil, bad(headerCustomerKey, "Requests specifying Server Side Encryption with Customer provided keys must provide an appropriate secret key.")
	case err != nil || len(raw) != customerKeyLen:
		return nil, bad(headerCustomerKey, "The secret key was invalid for the specified algorithm.")
	case sum == "":
		return nil, bad(HeaderCustomerMD5, "Requests specifying Server Side Encryption with Customer provided keys must provide the client calculated MD5 of the secret key.")
	}
	if want, err := base64.StdEncoding.DecodeString(sum); err != nil || !slices.Equal(want, md5Of(raw)) {
		return nil, bad(HeaderCustomerMD5, "The calculated MD5 hash of the key did not match the hash that was provided.")
	}
	return &CustomerKey{raw, sum}, nil
}

func md5Of(b []byte) []byte {
	sum := md5.Sum(b)
	return sum[:]
}
