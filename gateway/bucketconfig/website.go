package bucketconfig

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"minikv/gateway/s3"
)

// Website is a bucket's static website configuration.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_WebsiteConfiguration.html
type Website struct {
	All   *SiteRedirect // if set, redirects all requests, and the other fields are empty
	Index string        // appended to a key that is empty or ends in a slash
	Error string        // the key of the error page, or ""
	Rules []SiteRule
}

// SiteRule is a website routing rule, which redirects the requests that match its condition.
type SiteRule struct {
	Prefix string // the key prefix to match; "" matches every key
	// Status is the HTTP error status that the rule applies to. If it is 0, the rule applies before
	// the object is looked up.
	Status int
	To     SiteRedirect
}

// SiteRedirect is the target of a redirect. An empty field leaves that part of the URL unchanged.
type SiteRedirect struct {
	Host, Protocol string
	Status         int     // the HTTP status of the redirect; 0 means 301
	Prefix         *string // replaces the key prefix that the rule matched
	Key            *string // replaces the whole key
}

// SiteRulesMax is the maximum number of routing rules of a website.
const SiteRulesMax = 50

// AppendXML implements Document.
func (w *Website) AppendXML(dst []byte) []byte {
	dst = s3.AppendRoot(dst, "WebsiteConfiguration")
	if w.All != nil {
		dst = w.All.append(dst, "RedirectAllRequestsTo")
		return s3.AppendClose(dst, "WebsiteConfiguration")
	}
	if w.Error != "" {
		dst = append(s3.AppendElement(append(dst, "<ErrorDocument>"...), "Key", w.Error), "</ErrorDocument>"...)
	}
	dst = append(s3.AppendElement(append(dst, "<IndexDocument>"...), "Suffix", w.Index), "</IndexDocument>"...)
	if len(w.Rules) > 0 {
		dst = append(dst, "<RoutingRules>"...)
		for i := range w.Rules {
			dst = w.Rules[i].append(dst)
		}
		dst = append(dst, "</RoutingRules>"...)
	}
	return s3.AppendClose(dst, "WebsiteConfiguration")
}

func (r *SiteRule) append(dst []byte) []byte {
	dst = append(dst, "<RoutingRule>"...)
	if r.Prefix != "" || r.Status != 0 {
		dst = append(dst, "<Condition>"...)
		if r.Prefix != "" {
			dst = s3.AppendElement(dst, "KeyPrefixEquals", r.Prefix)
		}
		if r.Status != 0 {
			dst = s3.AppendElement(dst, "HttpErrorCodeReturnedEquals", strconv.Itoa(r.Status))
		}
		dst = append(dst, "</Condition>"...)
	}
	return append(r.To.append(dst, "Redirect"), "</RoutingRule>"...)
}

func (r *SiteRedirect) append(dst []byte, name string) []byte {
	dst = s3.AppendOpen(dst, name)
	status := ""
	if r.Status != 0 {
		status = strconv.Itoa(r.Status)
	}
	for _, e := range [][2]string{{"HostName", r.Host}, {"Protocol", r.Protocol}, {"HttpRedirectCode", status}} {
		if e[1] != "" {
			dst = s3.AppendElement(dst, e[0], e[1])
		}
	}
	if r.Prefix != nil {
		dst = s3.AppendElement(dst, "ReplaceKeyPrefixWith", *r.Prefix)
	}
	if r.Key != nil {
		dst = s3.AppendElement(dst, "ReplaceKeyWith", *r.Key)
	}
	return s3.AppendClose(dst, name)
}

func parseWebsite(body []byte) (Document, error) {
	w := new(Website)
	index := false
	err := s3.ParseXML(body, "WebsiteConfiguration", func(x *s3.XMLReader) error {
		return x.Children(func(name string) error {
			switch name {
			case "RedirectAllRequestsTo":
				w.All = new(SiteRedirect)
				return w.All.read(x, false)
			case "IndexDocument":
				index = true
				return x.Only("Suffix", func() (err error) { w.Index, err = x.Text(); return err })
			case "ErrorDocument":
				return x.Only("Key", func() (err error) { w.Error, err = x.Text(); return err })
			case "RoutingRules":
				return x.Children(func(name string) error {
					if name != "RoutingRule" {
						return s3.MalformedXML()
					}
					r, err := readSiteRule(x)
					w.Rules = append(w.Rules, r)
					return err
				})
			}
			return s3.MalformedXML()
		})
	})
	if err != nil {
		return nil, err
	}
	if err := w.check(index); err != nil {
		return nil, err
	}
	return w, nil
}

func (w *Website) check(index bool) error {
	switch {
	case w.All != nil && (index || w.Error != "" || len(w.Rules) > 0):
		return s3.InvalidArgument("RedirectAllRequestsTo", "", "RedirectAllRequestsTo cannot be provided in conjunction with other Routing Rules.")
	case w.All != nil && w.All.Host == "":
		return s3.MalformedXML()
	case w.All != nil:
		return nil
	case !index:
		return s3.InvalidArgument("IndexDocument", "null", "A value for IndexDocument Suffix must be provided if RedirectAllRequestsTo is empty")
	case w.Index == "" || strings.Contains(w.Index, "/"):
		return s3.InvalidArgument("IndexDocument", w.Index, "The IndexDocument Suffix is not well formed")
	case len(w.Rules) > SiteRulesMax:
		return s3.Errorf(s3.CodeInvalidRequest, "%d routing rules provided, the number of routing rules in a website configuration is limited to %d.", len(w.Rules), SiteRulesMax)
	}
	return nil
}

func readSiteRule(x *s3.XMLReader) (r SiteRule, err error) {
	redirect := false
	err = x.Children(func(name string) error {
		switch name {
		case "Condition":
			if err := r.condition(x); err != nil {
				return err
			}
			if r.Prefix == "" && r.Status == 0 {
				return s3.NewError(s3.CodeInvalidRequest, "Condition cannot be empty. To redirect all requests without a condition, the condition element shouldn't be present.")
			}
			return nil
		case "Redirect":
			redirect = true
			return r.To.read(x, true)
		}
		return s3.MalformedXML()
	})
	if err == nil && !redirect {
		err = s3.MalformedXML()
	}
	return r, err
}

func (r *SiteRule) condition(x *s3.XMLReader) error {
	return x.Children(func(name string) (err error) {
		switch name {
		case "KeyPrefixEquals":
			r.Prefix, err = x.Text()
			return err
		case "HttpErrorCodeReturnedEquals":
			r.Status, err = readStatus(x, 400, 599, "The provided HTTP error code (%s) is not valid. Valid codes are 4XX or 5XX.")
			return err
		}
		return s3.MalformedXML()
	})
}

func (r *SiteRedirect) read(x *s3.XMLReader, rule bool) error {
	empty := true
	err := x.Children(func(name string) (err error) {
		empty = false
		// Only a routing rule can set the status or the key. RedirectAllRequestsTo cannot.
		if !rule && name != "HostName" && name != "Protocol" {
			return s3.MalformedXML()
		}
		switch name {
		case "HostName":
			r.Host, err = x.Trimmed()
			if err == nil && !isHost(r.Host) {
				err = s3.InvalidArgument("HostName", r.Host, "The HostName is not a host name")
			}
		case "Protocol":
			r.Protocol, err = x.Trimmed()
			if err == nil && r.Protocol != "http" && r.Protocol != "https" {
				err = s3.NewError(s3.CodeInvalidRequest, "Invalid protocol, protocol can be http or https. If not defined the protocol will be selected automatically.")
			}
		case "HttpRedirectCode":
			r.Status, err = readStatus(x, 301, 399, "The provided HTTP redirect code (%s) is not valid. Valid codes are 3XX except 300.")
		case "ReplaceKeyPrefixWith":
			r.Prefix, err = readText(x)
		case "ReplaceKeyWith":
			r.Key, err = readText(x)
		default:
			return s3.MalformedXML()
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case empty:
		return s3.MalformedXML()
	case r.Prefix != nil && r.Key != nil:
		return s3.NewError(s3.CodeInvalidRequest, "You can only define ReplaceKeyPrefix or ReplaceKey but not both.")
	}
	return nil
}

func readText(x *s3.XMLReader) (*string, error) {
	s, err := x.Text()
	return &s, err
}

func readStatus(x *s3.XMLReader, from, to int, message string) (int, error) {
	s, err := x.Trimmed()
	if err != nil {
		return 0, err
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < from || n > to {
		return 0, s3.Errorf(s3.CodeInvalidRequest, message, s)
	}
	return n, nil
}

// isHost reports whether s has only the characters of a URL's host and optional port.
func isHost(s string) bool {
	return s != "" && strings.IndexFunc(s, func(r rune) bool {
		letter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		digit := '0' <= r && r <= '9'
		return !letter && !digit && !strings.ContainsRune("-._:[]", r)
	}) < 0
}

// Rule returns the first routing rule that matches a key and an HTTP error status, or nil. Pass the
// status 0 before the object has been looked up.
func (w *Website) Rule(key string, status int) *SiteRule {
	for i := range w.Rules {
		if r := &w.Rules[i]; r.Status == status && strings.HasPrefix(key, r.Prefix) {
			return r
		}
	}
	return nil
}

// NewPath returns the URL-escaped path, without the leading slash, to which the rule redirects a
// key. The rule's replacement may contain a fragment or a query, as in "#!/" or "resize?key=",
// which is preserved.
func (r *SiteRule) NewPath(key string) string {
	switch {
	case r.To.Key != nil:
		return EscapeURL(*r.To.Key)
	case r.To.Prefix != nil:
		return EscapeURL(*r.To.Prefix) + EscapeKey(strings.TrimPrefix(key, r.Prefix))
	}
	return EscapeKey(key)
}

// EscapeKey escapes an object key for use as a URL path. It adds no leading slash.
func EscapeKey(key string) string { return (&url.URL{Path: key}).EscapedPath() }

// EscapeURL percent-encodes the bytes that are never valid in a URL, and leaves reserved characters
// such as ? and # unchanged.
func EscapeURL(s string) string {
	var b strings.Builder
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c > '~' || strings.IndexByte("\"<>\\^`{|}", c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
