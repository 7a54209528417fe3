package s3

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
)

// Names of algorithms in headers and documents.
const (
	AES256 = "AES256"
	KMS    = "aws:kms"
	// KMSTwice seals an object twice, which is not implemented.
	KMSTwice = "aws:kms:dsse"
)

// Headers of encryption. Those of a customer's key have another beginning for a copy's source.
const (
	HeaderEncryption = "x-amz-server-side-encryption"
	HeaderMaster     = HeaderEncryption + "-aws-kms-key-id"
	headerContext    = HeaderEncryption + "-context"
	HeaderBucketKey  = HeaderEncryption + "-bucket-key-enabled"

	HeaderCustomerAlgorithm = HeaderEncryption + "-customer-algorithm"
	headerCustomerKey       = HeaderEncryption + "-customer-key"
	HeaderCustomerMD5       = headerCustomerKey + "-MD5"

	// OfSource begins the names of the headers that are of a copy's source, in the place of x-amz-.
	OfSource = "x-amz-copy-source-"
)

const (
	customerKeyLen = 32
	contextMax     = 2 << 10
)

// Encryption is how a client wants an object to be sealed. The zero value: as the bucket has it.
type Encryption struct {
	Algorithm string // AES256, KMS, or "": see Customer
	Master    string // of KMS, as the client names it; "": the store's own
	Context   string // of KMS: JSON, its names sorted
	BucketKey bool
	Customer  *CustomerKey // nil: the client brings none

	HasBucketKey bool // the request has the header; else the bucket's default applies
}

// CustomerKey is one that the client brings.
type CustomerKey struct {
	Key []byte
	MD5 string // as it is told back
}

// encryptionUse says what an operation makes of the headers of encryption.
type encryptionUse uint8

const (
	encryptionUnused encryptionUse = iota // they are not for it
	encryptionCreate                      // it makes an object
	encryptionRead                        // it reads one: a customer's key counts
	encryptionUpload                      // so it does here; other headers were said when the upload began, and MinIO's clients repeat them
)

var encryptionUses = map[string]encryptionUse{
	"PutObject": encryptionCreate, "PostObject": encryptionCreate, "CopyObject": encryptionCreate, "CreateMultipartUpload": encryptionCreate,
	"GetObject": encryptionRead, "HeadObject": encryptionRead, "GetObjectAttributes": encryptionRead,
	"UploadPart": encryptionUpload, "UploadPartCopy": encryptionUpload, "CompleteMultipartUpload": encryptionUpload, "ListParts": encryptionUpload,
}

// checkEncryption refuses headers of encryption where they mean nothing.
func checkEncryption(op *Operation, name, value string) error {
	kind := encryptionUses[op.Name]
	name = strings.ToLower(name)
	switch customer := strings.HasPrefix(name, headerCustomerKey) || name == HeaderCustomerAlgorithm; {
	case strings.HasPrefix(name, OfSource) && (op.Name == "CopyObject" || op.Name == "UploadPartCopy"):
		return nil
	case kind == encryptionCreate, kind == encryptionUpload, customer && kind == encryptionRead:
		return nil
	}
	return InvalidArgument(name, value, name+" header is not supported for this operation.")
}

// isEncryption says whether a header x-amz-* is one of encryption.
func isEncryption(name string) bool {
	name = strings.ToLower(name)
	return strings.HasPrefix(name, HeaderEncryption) || strings.HasPrefix(name, prefixedHeader(OfSource, HeaderEncryption))
}

// prefixedHeader is the name of a header, or of the same one of a copy's source.
func prefixedHeader(prefix, name string) string {
	if prefix == "" {
		return name
	}
	return prefix + strings.TrimPrefix(name, "x-amz-")
}

// ParseEncryption reads how a new object is to be sealed. secure says whether the
// request came by TLS.
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/serv-side-encryption.html
func ParseEncryption(h http.Header, secure func() bool) (e Encryption, err error) {
	e.Algorithm, e.Master = headerValue(h, HeaderEncryption), headerValue(h, HeaderMaster)
	text, flag := headerValue(h, headerContext), headerValue(h, HeaderBucketKey)
	if e.Customer, err = ParseCustomerKey(h, "", secure); err != nil {
		return e, err
	}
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

// contextError is text for clients.
type contextError string

func (e contextError) Error() string { return string(e) }

// parseEncryptionContext is Base64 of an object of JSON with texts, written in one way.
func parseEncryptionContext(text string) (string, error) {
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return "", contextError("The encryption context is not base64 encoded.")
	}
	var pairs map[string]string
	if len(raw) > contextMax || json.Unmarshal(raw, &pairs) != nil || pairs == nil {
		return "", contextError("The encryption context must be a JSON object of strings, of at most 2 KiB.")
	}
	out, err := json.Marshal(pairs) // sorted
	return string(out), err
}

// ParseCustomerKey reads the key that the client brings, of the object itself or (OfSource) of a
// copy's source; nil: none.
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/ServerSideEncryptionCustomerKeys.html
func ParseCustomerKey(h http.Header, prefix string, secure func() bool) (*CustomerKey, error) {
	algorithm, key, sum := headerValue(h, prefixedHeader(prefix, HeaderCustomerAlgorithm)), headerValue(h, prefixedHeader(prefix, headerCustomerKey)), headerValue(h, prefixedHeader(prefix, HeaderCustomerMD5))
	if algorithm == "" && key == "" && sum == "" {
		return nil, nil
	}
	bad := func(name, message string) error { return InvalidArgument(prefixedHeader(prefix, name), "", message) } // never the key itself
	raw, err := base64.StdEncoding.DecodeString(key)
	switch {
	case !secure():
		return nil, bad(headerCustomerKey, "Requests specifying Server Side Encryption with Customer provided keys must be made over a secure connection.")
	case algorithm == "":
		return nil, bad(HeaderCustomerAlgorithm, "Requests specifying Server Side Encryption with Customer provided keys must provide a valid encryption algorithm.")
	case algorithm != AES256:
		return nil, NewError(CodeInvalidEncryptionAlgorithmError, "").With("ArgumentName", prefixedHeader(prefix, HeaderCustomerAlgorithm)).With("ArgumentValue", algorithm)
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
