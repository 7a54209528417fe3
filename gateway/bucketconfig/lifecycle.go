package bucketconfig

import (
	"strconv"

	"minikv/gateway/s3"
	"minikv/internal/meta/lifecycle"
)

// Lifecycle is a bucket's lifecycle configuration: the rules that expire objects, change their
// storage class and abort uploads.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutBucketLifecycleConfiguration.html
type Lifecycle struct{ *lifecycle.Rules }

// These constants are the name and the values of the header that sets the default minimum object
// size for transitions. The two values differ only for archive classes, which minikv lacks. The
// value is stored anyway, because clients poll until they read back what they wrote.
const (
	minimumSizeHeader  = "x-amz-transition-default-minimum-object-size"
	minimumSizeDefault = "all_storage_classes_128K"
	minimumSizeVaries  = "varies_by_storage_class"
)

// Headed is implemented by a Document that has one setting in an HTTP header instead of in the
// body. WithHeader returns a copy with the setting from a request, and Header returns the header
// for the response.
type Headed interface {
	WithHeader(get func(name string) string) (Document, error)
	Header() (name, value string)
}

// WithHeader implements Headed.
func (l Lifecycle) WithHeader(get func(string) string) (Document, error) {
	rules := *l.Rules
	rules.Smallest = get(minimumSizeHeader)
	if !validMinimumSize(rules.Smallest) {
		return nil, s3.Errorf(s3.CodeInvalidRequest, "%s is %q; allowed are %s and %s.",
			minimumSizeHeader, rules.Smallest, minimumSizeDefault, minimumSizeVaries)
	}
	return Lifecycle{&rules}, nil
}

func validMinimumSize(s string) bool {
	return s == "" || s == minimumSizeDefault || s == minimumSizeVaries
}

// Header implements Headed.
func (l Lifecycle) Header() (name, value string) {
	if l.Smallest == "" {
		return minimumSizeHeader, minimumSizeDefault
	}
	return minimumSizeHeader, l.Smallest
}

// AppendXML implements Document.
func (l Lifecycle) AppendXML(dst []byte) []byte {
	dst = s3.AppendRoot(dst, "LifecycleConfiguration")
	for i := range l.Rules.Rules {
		dst = appendRule(dst, &l.Rules.Rules[i])
	}
	dst = appendNonEmpty(dst, "TransitionDefaultMinimumObjectSize", l.Smallest)
	return s3.AppendClose(dst, "LifecycleConfiguration")
}

func appendRule(dst []byte, r *lifecycle.Rule) []byte {
	dst = s3.AppendOpen(dst, "Rule")
	dst = appendNonEmpty(dst, "ID", r.ID)
	dst = appendPrefix(dst, r.Prefix)
	if r.Filter != nil {
		dst = appendFilter(dst, "Filter", r.Filter)
	}
	dst = s3.AppendElement(dst, "Status", r.Status)
	if e := r.Expiration; e != nil {
		dst = s3.AppendOpen(dst, "Expiration")
		dst = appendCount(dst, "Days", e.Days)
		dst = appendNonEmpty(dst, "Date", e.Date)
		if e.Marker != nil {
			dst = s3.AppendElement(dst, "ExpiredObjectDeleteMarker", strconv.FormatBool(*e.Marker))
		}
		dst = s3.AppendClose(dst, "Expiration")
	}
	for _, t := range r.Transitions {
		dst = s3.AppendOpen(dst, "Transition")
		dst = appendNonEmpty(dst, "Date", t.Date)
		if t.Date == "" {
			dst = s3.AppendElement(dst, "Days", strconv.Itoa(t.Days))
		}
		dst = s3.AppendElement(dst, "StorageClass", t.StorageClass)
		dst = s3.AppendClose(dst, "Transition")
	}
	for _, t := range r.NoncurrentTransitions {
		dst = s3.AppendOpen(dst, "NoncurrentVersionTransition")
		dst = s3.AppendElement(dst, "NoncurrentDays", strconv.Itoa(t.Days))
		dst = appendCount(dst, "NewerNoncurrentVersions", t.Newer)
		dst = s3.AppendElement(dst, "StorageClass", t.StorageClass)
		dst = s3.AppendClose(dst, "NoncurrentVersionTransition")
	}
	if n := r.Noncurrent; n != nil {
		dst = s3.AppendOpen(dst, "NoncurrentVersionExpiration")
		dst = appendCount(dst, "NoncurrentDays", n.Days)
		dst = appendCount(dst, "NewerNoncurrentVersions", n.Newer)
		dst = s3.AppendClose(dst, "NoncurrentVersionExpiration")
	}
	if a := r.Abort; a != nil {
		dst = s3.AppendOpen(dst, "AbortIncompleteMultipartUpload")
		dst = appendCount(dst, "DaysAfterInitiation", a.Days)
		dst = s3.AppendClose(dst, "AbortIncompleteMultipartUpload")
	}
	return s3.AppendClose(dst, "Rule")
}

func appendPrefix(dst []byte, p *string) []byte {
	if p == nil {
		return dst
	}
	return s3.AppendElement(dst, "Prefix", *p)
}

func appendFilter(dst []byte, name string, f *lifecycle.Filter) []byte {
	dst = s3.AppendOpen(dst, name)
	dst = appendPrefix(dst, f.Prefix)
	for _, t := range f.Tags {
		dst = s3.AppendOpen(dst, "Tag")
		dst = s3.AppendElement(dst, "Key", t.Key)
		dst = s3.AppendElement(dst, "Value", t.Value)
		dst = s3.AppendClose(dst, "Tag")
	}
	for _, size := range []struct {
		name string
		n    *int64
	}{{"ObjectSizeGreaterThan", f.Above}, {"ObjectSizeLessThan", f.Below}} {
		if size.n != nil {
			dst = s3.AppendElement(dst, size.name, strconv.FormatInt(*size.n, 10))
		}
	}
	if f.And != nil {
		dst = appendFilter(dst, "And", f.And)
	}
	return s3.AppendClose(dst, name)
}

func appendCount(dst []byte, name string, n int) []byte {
	if n == 0 {
		return dst
	}
	return s3.AppendElement(dst, name, strconv.Itoa(n))
}
