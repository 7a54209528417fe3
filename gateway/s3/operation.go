package s3

import "minikv/gateway/iam"

// State says what this store does with an operation.
type State uint8

// The states.
const (
	Supported      State = 1
	NotImplemented State = 2 // 501
	NoneAnswer     State = 3 // answers as AWS does for configuration that was never set; see Operation.None
	Unchanged      State = 4 // takes writes that ask for what holds already, else 501; see Operation.Keeps
	Document       State = 5 // reads, writes or deletes a document of the bucket, which Query names; see gateway/documents
)

func (s State) String() string {
	return [...]string{"", "supported", "not implemented", "none", "unchanged", "document", "", ""}[s&7]
}

// Operation is a line of the operation table.
type Operation struct {
	Name   string // as in the S3 API: "PutObject"
	Method string
	Level  Level
	Query  string // query key that selects it; "" for none
	Value  string // value that Query must have; "" for any
	Query2 string // second query key that it needs; "" for none
	Header string // header that selects it, lower case; "" for none
	State  State
	Action iam.Action // "" where State is NotImplemented
}

// Operations is the operation table. The caller must not change it.
func Operations() []Operation { return operations }

// Writes says whether the operation changes something.
func (o *Operation) Writes() bool {
	return o.Method != "GET" && o.Method != "HEAD" && o.Method != "OPTIONS"
}

// None is the answer of an operation whose State is NoneAnswer, or Document without one, for a
// bucket that exists: an XML body, none when it deletes, or an error. The caller checks first that
// the bucket, and for LevelObject the object, exist.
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

// noneAnswer is an error, or a 200 with a root element.
type noneAnswer struct {
	code    Code
	message string // "": the code's usual one
	root    string // "": no body
	inner   string
}

const noneListed = "<IsTruncated>false</IsTruncated>"

// noneAnswers are AWS's answers for configuration that was never set.
var noneAnswers = map[string]noneAnswer{
	"GetBucketAbac":                      {root: "AbacStatus", inner: "<Status>Disabled</Status>"},
	"GetBucketAccelerateConfiguration":   {root: "AccelerateConfiguration"},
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
