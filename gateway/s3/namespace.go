package s3

import (
	"strings"

	"minikv/internal/lazyregexp"
)

// HeaderNamespace names the namespace of a new bucket. AccountRegional is its value for the names
// that end in -ACCOUNT-REGION-an, which only that account can create.
const (
	HeaderNamespace = "X-Amz-Bucket-Namespace"
	AccountRegional = "account-regional"
)

// checkNamespace accepts only the exact spelling of AccountRegional, which policies compare.
func checkNamespace(name, value string) error {
	if value == AccountRegional || strings.EqualFold(value, "global") {
		return nil
	}
	return InvalidArgument(name, value, "The bucket namespace must be global or "+AccountRegional+".")
}

// CheckRegionalName returns InvalidBucketNamespace unless a name is in the namespace of an account
// and a region.
func CheckRegionalName(bucket, accountID, region string) error {
	suffix := "-" + accountID + "-" + region + "-an"
	if strings.HasSuffix(bucket, suffix) {
		return nil
	}
	return Errorf(CodeInvalidBucketNamespace, "The name of a bucket in your account regional namespace must end in %s.", suffix).
		With("BucketName", bucket)
}

var regionalName = lazyregexp.New(`^.*-(\d{12})-[a-z0-9-]+-an$`)

// NamespaceAccount returns the ID of the account in whose regional namespace a name is, or "".
func NamespaceAccount(bucket string) string {
	if m := regionalName.FindStringSubmatch(bucket); m != nil {
		return m[1]
	}
	return ""
}
