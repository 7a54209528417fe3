package s3

import (
	"net/http"
	"net/textproto"
	"slices"
	"strings"
)

// A headerRule validates the value of a request header. A header without a rule is accepted by
// CheckHeaders, although another function may evaluate it.
type headerRule func(name, value string) error

// reject refuses any value with 501.
func reject(name, _ string) error { return NotImplementedHeader(name) }

// rejectExtraction refuses MinIO's request to unpack a tar file. If the file were stored instead,
// the client would believe that its objects exist.
func rejectExtraction(name, value string) error {
	if strings.EqualFold(value, "true") {
		return NotImplementedHeader(name)
	}
	return nil
}

// headerConfirm is the header with which a client confirms that a new bucket policy may lock it
// out. The value has no effect. As on AWS, a policy binds everyone except the root of the owner's
// account, who can always change it.
const headerConfirm = "x-amz-confirm-remove-self-bucket-access"

// headerRules has a rule for every x-amz-* request header of the supported operations that no other
// function of the package evaluates. A name that ends in '*' is a prefix.
var headerRules = map[string]headerRule{
	"x-amz-acl":                         checkACL,
	"x-amz-bucket-namespace":            checkNamespace,
	"x-amz-bucket-object-lock-enabled":  checkBool,
	"x-amz-grant-*":                     reject,
	headerConfirm:                       checkBool,
	"x-amz-if-match-initiated-time":     reject,
	"x-amz-meta-snowball-auto-extract":  rejectExtraction,
	"x-amz-mfa":                         reject,
	"x-amz-object-lock-*":               reject,
	"x-amz-object-ownership":            checkOwnership,
	headerStorageClass:                  checkStorageClass,
	headerRedirect:                      checkRedirect,
	"x-amz-write-offset-bytes":          reject,
	headerRenameSource + "*":            reject,                        // CheckHeaders exempts RenameObject.
	"x-amz-object-annotation-directive": acceptOnly("COPY", "EXCLUDE"), // Objects have no annotations to copy.
	"x-amz-optional-object-attributes":  checkOptionalAttributes,
}

// singleValued holds the canonical names of the headers of which only the first value is evaluated.
var singleValued = func() map[string]bool {
	m := make(map[string]bool)
	for _, name := range []string{
		headerCopySource, headerCopySourceRange, "x-amz-copy-source-if-modified-since", "x-amz-copy-source-if-unmodified-since",
		"x-amz-metadata-directive", "x-amz-tagging-directive", "x-amz-tagging", HeaderChecksumAlgorithm, HeaderSDKChecksumAlgorithm,
		HeaderChecksumType, HeaderChecksumMode, HeaderObjectSize, headerMatchModified, headerMatchSize, "x-amz-max-parts",
		"x-amz-part-number-marker", "range", "if-range", "if-modified-since", "if-unmodified-since",
		headerStorageClass, "x-amz-object-ownership", "x-amz-acl",
		headerRenameSource, headerClientToken, HeaderEncryption, HeaderMaster, headerContext, headerCustomerKey, HeaderCustomerMD5,
		headerRenameSource + "-if-modified-since", headerRenameSource + "-if-unmodified-since",
	} {
		m[textproto.CanonicalMIMEHeaderKey(name)] = true
	}
	return m
}()

// CheckHeaders refuses headers that are invalid or that request a feature which the operation does
// not support. It returns:
//   - 501 NotImplemented, with the header's name, for an unsupported feature
//   - 400 InvalidStorageClass for an unknown storage class
//   - 400 InvalidArgument for an unknown canned ACL, or a single-valued header that is repeated
//     with different values
//
// A header with an empty value is treated as absent. As on AWS, ACL and lock headers have no effect
// on operations to which they do not apply: SDKs repeat them on each request of an upload.
func CheckHeaders(op *Operation, h http.Header) error {
	for name, values := range h {
		if len(values) > 1 && differ(values) && singleValued[textproto.CanonicalMIMEHeaderKey(name)] {
			return InvalidArgument(strings.ToLower(name), strings.Join(values, ","), "The header is given more than once.")
		}
		if len(name) < 6 || !strings.EqualFold(name[:6], "x-amz-") {
			continue
		}
		rule := ruleOf(name)
		if isEncryption(name) {
			rule = func(name, value string) error { return checkEncryption(op, name, value) }
		}
		if rule == nil || isExempt(op, name, h) {
			continue
		}
		for _, v := range values {
			if v == "" {
				continue
			}
			if err := rule(strings.ToLower(name), strings.Trim(v, " \t")); err != nil {
				return err
			}
		}
	}
	return nil
}

var otherLockOperations = []string{"CreateBucket", "PutObjectLockConfiguration", "PutObjectRetention", "PutObjectLegalHold"}

// isExempt reports whether op parses or ignores a header, so that its general rule does not apply.
// RenameObject ignores no ACL or lock, because a client would expect them on the renamed object.
// The same holds for a lock on the operations that take theirs from elsewhere.
func isExempt(op *Operation, name string, h http.Header) bool {
	if isLock(name) && slices.Contains(otherLockOperations, op.Name) {
		return h.Get(name) == "OFF"
	}
	if op.Name != "RenameObject" {
		return isACL(name) || isLock(name)
	}
	prefix := name[:min(len(name), len(headerRenameSource))]
	return strings.EqualFold(prefix, headerRenameSource)
}

// isACL reports whether name, which must begin with "x-amz-", is x-amz-acl or an x-amz-grant-*
// header.
func isACL(name string) bool {
	name = strings.ToLower(name[len("x-amz-"):])
	return name == "acl" || strings.HasPrefix(name, "grant-")
}

func differ(values []string) bool {
	for _, v := range values {
		if v != values[0] {
			return true
		}
	}
	return false
}

// ruleOf returns the rule for a header name in canonical or lowercase form, or nil if there is
// none.
func ruleOf(name string) headerRule {
	if c := name[0]; 'a' <= c && c <= 'z' { // The name was not canonicalized by net/http.
		name = textproto.CanonicalMIMEHeaderKey(name)
	}
	if r, ok := exactRules[name]; ok {
		return r
	}
	for _, p := range prefixRules {
		if len(name) >= len(p.prefix) && strings.EqualFold(name[:len(p.prefix)], p.prefix) {
			return p.rule
		}
	}
	return nil
}

type prefixRule struct {
	prefix string
	rule   headerRule
}

// exactRules and prefixRules are headerRules, split for lookup. The keys of exactRules are
// canonical header names.
var exactRules, prefixRules = func() (map[string]headerRule, []prefixRule) {
	exact := make(map[string]headerRule)
	var prefixes []prefixRule
	for name, rule := range headerRules {
		if p, ok := strings.CutSuffix(name, "*"); ok {
			prefixes = append(prefixes, prefixRule{p, rule})
		} else {
			exact[textproto.CanonicalMIMEHeaderKey(name)] = rule
		}
	}
	return exact, prefixes
}()

func checkBool(name, value string) error {
	if strings.EqualFold(value, "true") || strings.EqualFold(value, "false") {
		return nil
	}
	return InvalidArgument(name, value, "")
}

// acceptOnly returns a rule that accepts the given values, ignoring case, and refuses all others
// with 501.
func acceptOnly(accepted ...string) headerRule {
	return func(name, value string) error {
		if slices.ContainsFunc(accepted, func(a string) bool { return strings.EqualFold(value, a) }) {
			return nil
		}
		return NotImplementedHeader(name)
	}
}

// checkACL validates x-amz-acl for RenameObject, which sets no ACL. It accepts only the canned
// ACLs that grant access to no one but the owners.
func checkACL(name, value string) error {
	switch grants, known := cannedACLs[value]; {
	case known && ownersOnly(grants):
		return nil
	case known || value == "aws-exec-read":
		return NotImplementedHeader(name)
	}
	return InvalidArgument(name, value, "")
}

// checkOptionalAttributes accepts only RestoreStatus in x-amz-optional-object-attributes. That
// attribute applies to archived objects, which do not exist here, so it has no effect.
func checkOptionalAttributes(name, value string) error {
	for _, a := range strings.Split(value, ",") {
		if strings.Trim(a, " \t") != "RestoreStatus" {
			return InvalidArgument(name, value, "Invalid attribute name specified.")
		}
	}
	return nil
}

func checkOwnership(name, value string) error {
	if IsOwnership(value) {
		return nil
	}
	return InvalidArgument(name, value, "Invalid x-amz-object-ownership header: "+value)
}

// IsOwnership reports whether s is a valid ObjectOwnership value.
func IsOwnership(s string) bool {
	return s == "ObjectWriter" || s == "BucketOwnerPreferred" || s == "BucketOwnerEnforced"
}
