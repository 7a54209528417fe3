// Package documents parses, validates and encodes bucket configuration: what clients may send, what
// is stored, and what they read back. Pure.
//
// To add one, write its parser (with s3.ParseXML) and a line in types, and give its operations the
// state s3.Document.
package documents

import (
	"minikv/gateway/iam"
	"minikv/gateway/s3"
	"minikv/internal/errs"
)

// Document is one that was parsed. Not changed by anybody.
type Document interface {
	// AppendXML appends what GET answers. That is also what is stored: parsed again it is the same.
	AppendXML(dst []byte) []byte
}

// Choosy is a Document that not every bucket can have.
type Choosy interface {
	Suits(bucket string) error
}

// Type is a kind of document.
type Type struct {
	Name    string     // in the query of its operations, and in the store
	Create  iam.Action // to make a bucket that has one; "": none is made with it
	Write   iam.Action // to store or remove it
	Missing s3.Code    // what GET answers where there is none; "": see s3.Operation.None
	// Parse checks what a client sends, as AWS does. A nil Document asks for none.
	Parse func(body []byte) (Document, error)
}

// Remove is the action of who removes the document.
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

// TypeOf finds a type by its name; nil: there is none.
func TypeOf(name string) *Type {
	for i := range types {
		if types[i].Name == name {
			return &types[i]
		}
	}
	return nil
}

// Set is the documents of a bucket by the names of their types.
type Set map[string]Document

// Stored adds a document from the store. Those of types that only newer versions know are left out.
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
