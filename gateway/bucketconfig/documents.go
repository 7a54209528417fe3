// Package bucketconfig parses, validates and encodes bucket configurations, such as the policy,
// CORS rules and lifecycle rules. It does no I/O.
//
// A [Document] is one parsed configuration, a [Type] describes one kind of document, and a [Set]
// holds all documents of a bucket. Start reading at the table types in documents.go.
//
// To add a kind of document, write its parser (with s3.ParseXML), add a row to types, and give its
// S3 operations the state s3.Document.
package bucketconfig

import (
	"minikv/gateway/auth/iam"
	"minikv/gateway/s3"
	"minikv/internal/errs"
)

// Document is a parsed bucket configuration. It is shared between requests and must not be
// modified.
type Document interface {
	// AppendXML appends the document's encoding, which is both the body of the GET response and the
	// stored form. Parsing it yields the same document.
	AppendXML(dst []byte) []byte
}

// Choosy is implemented by a Document that is valid only for some buckets. Suits returns an error
// if the document is not valid for the named bucket.
type Choosy interface {
	Suits(bucket string) error
}

// Type describes one kind of bucket configuration: its name, its IAM actions and its parser.
type Type struct {
	Name   string     // the S3 subresource, such as "cors", and the name in the metadata
	Create iam.Action // needed to create a bucket with this document; "" if that is impossible
	Write  iam.Action // needed to store the document; see also Remove
	// Missing is the error code of a GET if the bucket has no such document. If it is empty,
	// s3.Operation.None supplies the response.
	Missing s3.Code
	// Parse parses and validates a request body, as AWS does. A nil Document without an error means
	// that the document is to be removed.
	Parse func(body []byte) (Document, error)
}

// Remove returns the action that is needed to remove the document.
func (t *Type) Remove() iam.Action {
	switch t.Write {
	case iam.PutBucketPolicy:
		return iam.DeleteBucketPolicy
	case iam.PutBucketWebsite:
		return iam.DeleteBucketWebsite
	}
	return t.Write
}

var types = []Type{
	{"cors", "s3:PutBucketCORS", "s3:PutBucketCORS", s3.CodeNoSuchCORSConfiguration, parseCORS},
	{"website", iam.PutBucketWebsite, iam.PutBucketWebsite, s3.CodeNoSuchWebsiteConfiguration, parseWebsite},
	{"policy", iam.PutBucketPolicy, iam.PutBucketPolicy, s3.CodeNoSuchBucketPolicy, parsePolicy},
	{"tagging", iam.TagResource, "s3:PutBucketTagging", s3.CodeNoSuchTagSet, parseTagging},
	{OwnershipName, iam.PutBucketOwnershipControls, iam.PutBucketOwnershipControls, s3.CodeOwnershipControlsNotFoundError, parseOwnership},
	{"publicAccessBlock", "", "s3:PutBucketPublicAccessBlock", s3.CodeNoSuchPublicAccessBlockConfiguration, parsePublicAccessBlock},
	{"acl", iam.PutBucketACL, iam.PutBucketACL, "", parseACL},
	{"lifecycle", "", "s3:PutLifecycleConfiguration", s3.CodeNoSuchLifecycleConfiguration, parseLifecycle},
	{"logging", "", "s3:PutBucketLogging", "", parseLogging},
	{"requestPayment", "", "s3:PutBucketRequestPayment", "", parseRequestPayment},
	{EncryptionName, "", "s3:PutEncryptionConfiguration", s3.CodeServerSideEncryptionConfigurationNotFoundError, parseEncryption},
	{"accelerate", "", "s3:PutAccelerateConfiguration", "", parseAccelerate},
	{"replication", "", "s3:PutReplicationConfiguration", s3.CodeReplicationConfigurationNotFoundError, parseReplication},
	{NotificationName, "", "s3:PutBucketNotification", "", parseNotification},
	{ImportRecordName, "", iam.PutBucketPolicy, "", parseImportRecord},
}

// TypeOf returns the document type with the given name, or nil if there is none.
func TypeOf(name string) *Type {
	for i := range types {
		if types[i].Name == name {
			return &types[i]
		}
	}
	return nil
}

// Set holds the documents of a bucket, by type name.
type Set map[string]Document

// Stored parses a document that was read from the metadata and adds it to the set. It ignores
// unknown types, which a newer release may have written.
func (s Set) Stored(name string, text []byte) error {
	t := TypeOf(name)
	if t == nil {
		return nil
	}
	d, err := t.Parse(text)
	if err != nil || d == nil {
		return errs.E("documents.Stored", errs.Corrupt, "cannot parse the bucket configuration %q: %v", name, err)
	}
	s[name] = d
	return nil
}
