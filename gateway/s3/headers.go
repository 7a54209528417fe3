package s3

import (
	"net/http"
	"net/textproto"
	"slices"
	"strings"
)

// headerRule says what is done with a request header: nil accepts any value, here or
// elsewhere in the package.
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

// headerConfirm says that its author knows whom a new policy closes the bucket to. Nothing is
// decided by it: a policy binds all but the root of the owner's account, who can always
// change it, as on AWS.
const headerConfirm = "x-amz-confirm-remove-self-bucket-access"

// headerRules has a rule for every x-amz-* request header of the supported operations that is not
// evaluated by another function of the package. Prefix rules end in '*'.
var headerRules = map[string]headerRule{
	"x-amz-acl":                         checkACL,
	"x-amz-bucket-namespace":            acceptOnly("global"),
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
	headerRenameSource + "*":            reject,                        // but for RenameObject
	"x-amz-object-annotation-directive": acceptOnly("COPY", "EXCLUDE"), // there are none
	"x-amz-optional-object-attributes":  checkOptionalAttributes,
}

// singleValued are the headers of which only the first value is looked at, by canonical name.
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

// CheckHeaders refuses headers that ask for what this store does not do: locks, redirects,
// archives, ... 501 NotImplemented naming the header; 400 InvalidStorageClass for an unknown
// class, InvalidArgument for an unknown ACL, or for a header that has one value and is given twice
// with different ones. Headers with an empty value are as good as absent. Operations take no
// notice of headers that are not theirs in AWS; here they are refused for all operations alike,
// which is safer and simpler.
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
		if rule == nil || aclOperations[op.Name] && isACL(name) || lockOperations[op.Name] && isLock(name) || op.Name == "RenameObject" && strings.EqualFold(name[:min(len(name), len(headerRenameSource))], headerRenameSource) {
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

// isACL says whether a header x-amz-* is that of an ACL.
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

// ruleOf finds the rule of a header, in canonical or any other letter case.
func ruleOf(name string) headerRule {
	if c := name[0]; 'a' <= c && c <= 'z' { // not from net/http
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

// exactRules are by canonical name.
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

// acceptOnly accepts these values, letter case ignored.
func acceptOnly(accepted ...string) headerRule {
	return func(name, value string) error {
		if slices.ContainsFunc(accepted, func(a string) bool { return strings.EqualFold(value, a) }) {
			return nil
		}
		return NotImplementedHeader(name)
	}
}

// checkACL is for operations to which an ACL says nothing: those are taken that say no
// more than what holds.
func checkACL(name, value string) error {
	switch grants, known := cannedACLs[value]; {
	case known && ownersOnly(grants):
		return nil
	case known || value == "aws-exec-read":
		return NotImplementedHeader(name)
	}
	return InvalidArgument(name, value, "")
}

// checkOptionalAttributes: RestoreStatus is for archived objects, of which there are none; what
// else may come is not listed.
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

// IsOwnership says whether s is an ObjectOwnership.
func IsOwnership(s string) bool {
	return s == "ObjectWriter" || s == "BucketOwnerPreferred" || s == "BucketOwnerEnforced"
}
