package bucketconfig

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"

	"minikv/gateway/s3"
)

// CORS is a bucket's cross-origin resource sharing configuration. It has at least one rule, and the
// first matching rule applies.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/ManageCorsUsing.html
type CORS []CORSRule

// CORSRule is one rule of a CORS configuration. Each entry of Origins and Headers may contain one
// '*', which matches any text.
type CORSRule struct {
	ID      string
	Methods []string
	Origins []string
	Headers []string // request headers that a page may send
	Expose  []string // response headers that a page may read
	MaxAge  string   // seconds that browsers may cache a preflight response; "" if unset
}

// corsMethods lists the HTTP methods that a CORS rule may allow.
var corsMethods = []string{"GET", "PUT", "HEAD", "POST", "DELETE"}

// These are AWS's limits for a CORS configuration, except for corsRequestHeadersMax. That constant
// limits the headers in a preflight request, which anybody can send without credentials.
const (
	corsRulesMax          = 100
	corsIDMax             = 255      // in characters
	corsBytesMax          = 64 << 10 // the total size of the rules' XML elements
	corsRequestHeadersMax = 256
)

// defaultExposeHeaders lists the response headers that pages may read when the server's CORS
// setting applies instead of a bucket's rule. Browsers ignore '*' for requests with cookies, so the
// most useful headers are listed by name.
var defaultExposeHeaders = []string{
	"ETag", "Accept-Ranges", "Content-Disposition", "Content-Encoding", "Content-Range", "Date", "Retry-After",
	"x-amz-bucket-region", "x-amz-request-id", "x-amz-version-id", "*",
}

// OpenTo returns a configuration that allows the given origins all S3 methods and request headers.
// It returns nil if origins is empty.
func OpenTo(origins []string) CORS {
	if len(origins) == 0 {
		return nil
	}
	return CORS{{Methods: corsMethods, Origins: origins, Headers: []string{"*"}, Expose: defaultExposeHeaders}}
}

// CORSMethod reports whether a CORS rule may allow the HTTP method.
func CORSMethod(method string) bool { return slices.Contains(corsMethods, method) }

// For returns the first rule that allows the origin, the method and all the request headers, or nil
// if no rule does. The header names must be in lower case.
func (c CORS) For(origin, method string, headers []string) *CORSRule {
	if len(headers) > corsRequestHeadersMax {
		return nil
	}
	for i := range c {
		r := &c[i]
		if r.Origin(origin) != "" && slices.Contains(r.Methods, method) && r.allowsHeaders(headers) {
			return r
		}
	}
	return nil
}

// Origin returns the Access-Control-Allow-Origin value for a request from origin: "*" if the rule
// lists "*", origin itself if another entry matches, and otherwise "".
func (r *CORSRule) Origin(origin string) string {
	if slices.Contains(r.Origins, "*") {
		return "*"
	}
	if slices.ContainsFunc(r.Origins, func(pattern string) bool { return matches(pattern, origin) }) {
		return origin
	}
	return ""
}

func (r *CORSRule) allowsHeaders(headers []string) bool {
	for _, h := range headers {
		if !slices.ContainsFunc(r.Headers, func(pattern string) bool { return matches(strings.ToLower(pattern), h) }) {
			return false
		}
	}
	return true
}

// matches reports whether the whole text matches a pattern that has at most one '*'.
func matches(pattern, text string) bool {
	before, after, any := strings.Cut(pattern, "*")
	if !any {
		return pattern == text
	}
	return len(text) >= len(before)+len(after) && strings.HasPrefix(text, before) && strings.HasSuffix(text, after)
}

// AppendXML implements Document.
func (c CORS) AppendXML(dst []byte) []byte {
	dst = s3.AppendRoot(dst, "CORSConfiguration")
	for i := range c {
		r := &c[i]
		dst = s3.AppendOpen(dst, "CORSRule")
		dst = appendNonEmpty(dst, "ID", r.ID)
		dst = appendList(dst, "AllowedHeader", r.Headers)
		dst = appendList(dst, "AllowedMethod", r.Methods)
		dst = appendList(dst, "AllowedOrigin", r.Origins)
		dst = appendList(dst, "ExposeHeader", r.Expose)
		dst = appendNonEmpty(dst, "MaxAgeSeconds", r.MaxAge)
		dst = s3.AppendClose(dst, "CORSRule")
	}
	return s3.AppendClose(dst, "CORSConfiguration")
}

// appendList appends an XML element for each value, including empty values.
func appendList(dst []byte, name string, values []string) []byte {
	for _, v := range values {
		dst = s3.AppendElement(dst, name, v)
	}
	return dst
}

// appendNonEmpty appends an XML element for each value that is not empty.
func appendNonEmpty(dst []byte, name string, values ...string) []byte {
	for _, v := range values {
		if v != "" {
			dst = s3.AppendElement(dst, name, v)
		}
	}
	return dst
}

func parseCORS(body []byte) (Document, error) {
	var rules CORS
	size := 0
	err := s3.ParseXML(body, "CORSConfiguration", func(x *s3.XMLReader) error {
		return x.Children(func(name string) error {
			if name != "CORSRule" {
				return s3.MalformedXML()
			}
			if len(rules) == corsRulesMax {
				return s3.Errorf(s3.CodeInvalidRequest, "The number of CORS rules should not exceed allowed limit of %d rules.", corsRulesMax)
			}
			r, n, err := parseCORSRule(x)
			rules = append(rules, r)
			if size += n; err == nil && size > corsBytesMax {
				err = s3.Errorf(s3.CodeInvalidRequest, "The CORS rules have more than %d bytes.", corsBytesMax)
			}
			return err
		})
	})
	if err == nil && len(rules) == 0 {
		err = s3.MalformedXML()
	}
	if err != nil {
		return nil, err
	}
	return rules, nil
}

// parseCORSRule parses one CORSRule element, and also returns the size of its child elements in
// bytes.
func parseCORSRule(x *s3.XMLReader) (r CORSRule, size int, err error) {
	err = x.Children(func(name string) error {
		v, err := x.Trimmed()
		if err != nil {
			return err
		}
		size += len(v) + len("<></>") + 2*len(name)
		switch {
		case name == "ID" && r.ID == "":
			r.ID = v
			return checkCORSID(v)
		case name == "MaxAgeSeconds" && r.MaxAge == "":
			n, err := strconv.ParseUint(v, 10, 31)
			if err != nil {
				return s3.MalformedXML()
			}
			r.MaxAge = strconv.FormatUint(n, 10)
			return nil
		case v == "" && name == "AllowedMethod":
			return s3.MalformedXML()
		}
		return r.add(name, v)
	})
	if err == nil && (len(r.Methods) == 0 || len(r.Origins) == 0) {
		err = s3.MalformedXML()
	}
	return r, size, err
}

func checkCORSID(id string) error {
	if utf8.RuneCountInString(id) > corsIDMax {
		return s3.Errorf(s3.CodeInvalidRequest, "The ID of a CORS rule has more than %d characters.", corsIDMax)
	}
	return nil
}

// add validates the value of a repeatable element, such as AllowedOrigin, and appends it to the
// rule.
func (r *CORSRule) add(name, v string) error {
	switch name {
	case "AllowedMethod":
		if !CORSMethod(v) {
			return s3.Errorf(s3.CodeInvalidRequest, "Found unsupported HTTP method in CORS config. Unsupported method is %s", v)
		}
		r.Methods = append(r.Methods, v)
	case "AllowedOrigin", "AllowedHeader":
		if strings.Count(v, "*") > 1 {
			return s3.Errorf(s3.CodeInvalidRequest, "%s %q can not have more than one wildcard.", name, v)
		}
		if name == "AllowedOrigin" {
			r.Origins = append(r.Origins, v)
		} else {
			r.Headers = append(r.Headers, v)
		}
	case "ExposeHeader": // the value is sent in a response header, so it must be valid there
		if strings.Contains(v, "*") {
			return s3.Errorf(s3.CodeInvalidRequest, "ExposeHeader %q has a wildcard, which only AllowedHeader may have.", v)
		}
		if v != "" && !httpguts.ValidHeaderFieldName(v) {
			return s3.Errorf(s3.CodeInvalidRequest, "ExposeHeader %q is not the name of a header.", v)
		}
		r.Expose = append(r.Expose, v)
	default:
		return s3.MalformedXML()
	}
	return nil
}
