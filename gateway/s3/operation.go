package s3

import "minikv/gateway/auth/iam"

// State describes how this store supports an S3 operation.
type State uint8

// The values of State.
const (
	// The operation has its own handler.
	Supported      State = 1
	NotImplemented State = 2 // The operation fails with 501.
	// NoneAnswer operations respond as AWS does for a configuration that was never set. See
	// [Operation.None].
	NoneAnswer State = 3
	// Unchanged operations accept only a configuration that is already in effect, and refuse any other
	// with 501. See [Operation.Keeps].
	Unchanged State = 4
	// Document operations read, write or delete the bucket document that Operation.Query names. See
	// package gateway/bucketconfig.
	Document State = 5
)

func (s State) String() string {
	return [...]string{"", "supported", "not implemented", "none", "unchanged", "document", "", ""}[s&7]
}

// Operation is a row of the table of S3 operations. Method, Level, Query, Value, Query2 and Header
// select the requests that belong to it.
type Operation struct {
	Name   string // the name in the S3 API, such as "PutObject"
	Method string
	Level  Level
	Query  string // required query key, or empty
	Value  string // required value of Query, or empty for any value
	Query2 string // second required query key, or empty
	Header string // required header, in lowercase, or empty
	State  State
	Action iam.Action // the IAM action to authorize; empty if State is NotImplemented
}

// Operations returns the table of S3 operations. The caller must not modify it.
func Operations() []Operation { return operations }

// Writes reports whether the operation's method is one that modifies data, that is, not GET, HEAD
// or OPTIONS.
func (o *Operation) Writes() bool {
	return o.Method != "GET" && o.Method != "HEAD" && o.Method != "OPTIONS"
}

// None returns the fixed response for a configuration that was never set: an XML body, a nil body
// for a successful delete, or an error. It applies to operations with State NoneAnswer, and to some
// Document operations when the bucket lacks the document. The caller must first check that the
// bucket exists and, for LevelObject, that the object exists.
func (o *Operation) None() (body []byte, err error) {
	n, ok := noneAnswers[o.Name]
	if !ok {
		return nil, notImplemented(o.Name)
	}
	if n.code != "" {
		return nil, NewError(n.code, n.message)
	}
	if n.root == "" {
		return nil, nil
	}
	body = AppendRoot(nil, n.root)
	body = append(body, n.inner...)
	return AppendClose(body, n.root), nil
}

// noneAnswer is the fixed response for a configuration that was never set. It is an error if code
// is set, and a success otherwise.
type noneAnswer struct {
	code    Code
	message string // empty for the code's default message
	root    string // root element of the XML body, or empty for no body
	inner   string
}

const noneListed = "<IsTruncated>false</IsTruncated>"

// noneAnswers holds AWS's responses for configurations that were never set, by operation name.
var noneAnswers = map[string]noneAnswer{
	"GetBucketAbac":                      {root: "AbacStatus", inner: "<Status>Disabled</Status>"},
	"GetBucketAccelerateConfiguration":   {root: "AccelerateConfiguration"},
	"GetBucketDefaultStorageClass":       {root: "DefaultStorageClassConfiguration", inner: "<DefaultStorageClass>STANDARD</DefaultStorageClass>"},
	"GetBucketLogging":                   {root: "BucketLoggingStatus"},
	"GetBucketNotificationConfiguration": {root: "NotificationConfiguration"},
	"GetBucketRequestPayment":            {root: "RequestPaymentConfiguration", inner: "<Payer>BucketOwner</Payer>"},

	"ListBucketAnalyticsConfigurations":          {root: "ListBucketAnalyticsConfigurationResult", inner: noneListed},
	"ListBucketInventoryConfigurations":          {root: "ListInventoryConfigurationsResult", inner: noneListed},
	"ListBucketMetricsConfigurations":            {root: "ListMetricsConfigurationsResult", inner: noneListed},
	"ListBucketIntelligentTieringConfigurations": {root: "ListBucketIntelligentTieringConfigurationsOutput", inner: noneListed},

	"GetBucketAnalyticsConfiguration":             {code: CodeNoSuchConfiguration},
	"GetBucketInventoryConfiguration":             {code: CodeNoSuchConfiguration},
	"GetBucketMetricsConfiguration":               {code: CodeNoSuchConfiguration},
	"GetBucketIntelligentTieringConfiguration":    {code: CodeNoSuchConfiguration},
	"DeleteBucketAnalyticsConfiguration":          {code: CodeNoSuchConfiguration},
	"DeleteBucketInventoryConfiguration":          {code: CodeNoSuchConfiguration},
	"DeleteBucketMetricsConfiguration":            {code: CodeNoSuchConfiguration},
	"DeleteBucketIntelligentTieringConfiguration": {code: CodeNoSuchConfiguration},

	"DeleteBucketMetadataConfiguration":      {},
	"DeleteBucketMetadataTableConfiguration": {},

	"ListObjectAnnotations": {root: "ListObjectAnnotationsOutput", inner: "<AnnotationCount>0</AnnotationCount><Annotations></Annotations>"},
	"GetObjectAnnotation":   {code: CodeNoSuchAnnotation},

	"RestoreObject": {code: CodeInvalidObjectState, message: "Restore is not allowed for the object's current storage class"},

	"GetBucketMetadataConfiguration":      {code: CodeMetadataConfigurationNotFound},
	"GetBucketMetadataTableConfiguration": {code: CodeMetadataConfigurationNotFound},
}

func notImplemented(what string) *Error {
	if what == "" {
		return NewError(CodeNotImplemented, "")
	}
	return Errorf(CodeNotImplemented, "%s is not implemented.", what)
}
