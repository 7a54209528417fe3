// Package condkeys supplies the values of policy condition keys, such as aws:SourceIp. [Request]
// derives them from an HTTP request of any API, and [Simulation] supplies them for policy
// simulations. Start reading at [Request.Value].
package condkeys

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/internal/policy"
	"minikv/sigv4"
)

// Request is an HTTP request together with its caller and the result of its authentication.
type Request struct {
	*http.Request
	Who     *iam.Account
	At      time.Time
	Proxies []netip.Prefix // trusted proxies, whose X-Forwarded-* headers are believed
	Auth    *sigv4.Result  // nil if no signature was checked, as with HTTP Basic
	// Said holds the effective request headers, including those that were sent as query parameters or
	// form fields.
	Said http.Header
}

// Value returns the request's values for a condition key, spelled as policy.KeyName returns it. It
// returns nil if the key has no value.
func (r *Request) Value(key string) []string {
	switch key {
	case "aws:sourceip":
		if address, known := r.clientAddress(); known {
			return singleValue(address)
		}
		return nil
	case "aws:securetransport":
		return singleValue(strconv.FormatBool(r.Secure()))
	case "aws:currenttime":
		return singleValue(r.At.UTC().Format(time.RFC3339))
	case "aws:epochtime":
		return singleValue(strconv.FormatInt(r.At.Unix(), 10))
	case "aws:referer":
		return r.Header["Referer"]
	case "aws:useragent":
		return r.Header["User-Agent"]
	case "aws:viaawsservice", "aws:principalisawsservice":
		return singleValue("false")
	case "aws:principalarn":
		if x := r.Who.Rights(); x != nil && x.Role != "" { // all sessions of a role have the role's ARN
			return singleValue(x.Role)
		}
	case "aws:tokenissuetime":
		if x := r.Who.Rights(); x != nil && x.Session {
			return singleValue(x.Issued.UTC().Format(time.RFC3339))
		}
		return nil
	case "aws:multifactorauthpresent": // absent for long-term access keys, as on AWS
		if x := r.Who.Rights(); x != nil && x.Session {
			return singleValue("false")
		}
		return nil
	case "s3:tlsversion":
		if r.TLS != nil {
			return singleValue(strings.TrimPrefix(tls.VersionName(r.TLS.Version), "TLS "))
		}
		return nil
	}
	if x := r.Who.Rights(); x != nil && x.Said[key] != nil {
		return x.Said[key]
	}
	if name, ok := strings.CutPrefix(key, "s3:"); ok {
		return r.s3Value(name)
	}
	return r.callerValue(key)
}

func (r *Request) s3Value(name string) []string {
	signed := r.Auth != nil && r.Auth.AccessKey != ""
	switch name {
	case "authtype":
		if signed {
			return singleValue(authTypes[r.Auth.Type])
		}
	case "signatureversion":
		switch {
		case signed && r.Auth.Scope == (sigv4.Scope{}):
			return singleValue("AWS")
		case signed:
			return singleValue("AWS4-HMAC-SHA256")
		}
	case "signatureage": // in milliseconds
		if signed {
			return singleValue(strconv.FormatInt(max(0, r.At.Sub(r.Auth.Time).Milliseconds()), 10))
		}
	case "if-none-match": // only "*" guarantees that a write does not replace an object
		if slices.Contains(r.headerValue(name), "*") {
			return singleValue("*")
		}
	case "if-match":
		return r.headerValue(name)
	case "x-amz-content-sha256":
		switch {
		case r.Auth != nil && r.Auth.Type == sigv4.AuthPostForm: // form uploads ignore this field
		case signed && r.Auth.Payload.Line != "": // a presigned URL has a value even without the header
			return singleValue(r.Auth.Payload.Line)
		default:
			return r.headerValue(name)
		}
	default:
		if strings.HasPrefix(name, "x-amz-") {
			return r.headerValue(name)
		}
	}
	return nil
}

var authTypes = map[sigv4.AuthType]string{
	sigv4.AuthHeaderV4: "REST-HEADER", sigv4.AuthPresignedV4: "REST-QUERY-STRING", sigv4.AuthPresignedV2: "REST-QUERY-STRING",
	sigv4.AuthHeaderV2: "REST-HEADER", sigv4.AuthPostForm: "POST",
}

// headerValue returns the value of a header, given in lower case, as the handlers read it: all
// lines of an x-amz-grant-* header, and the first line of any other header. It returns nil for an
// empty value.
func (r *Request) headerValue(name string) []string {
	lines := r.Said.Values(name)
	if !strings.HasPrefix(name, "x-amz-grant-") {
		lines = lines[:min(len(lines), 1)]
	}
	return singleValue(strings.Trim(strings.Join(lines, ","), ", \t"))
}

// DescribesCaller reports whether the value of a condition key depends only on the caller.
func DescribesCaller(key string) bool {
	switch key {
	case "aws:userid", "aws:username", iam.SelfServiceKey:
		return true
	}
	return strings.HasPrefix(key, "aws:principal") || strings.HasPrefix(key, "ldap:")
}

// callerValue returns the values of a condition key that describes the caller. A configured user
// counts as the root of its own account, but also has an aws:username, which is its access key.
func (r *Request) callerValue(key string) []string {
	if r.Who == nil || r.Who == iam.Anonymous {
		return anonymousValue(key)
	}
	x := r.Who.Rights() // nil for a configured user
	switch key {
	case "aws:principaltype":
		switch {
		case x == nil || x.Root:
			return singleValue("Account")
		case x.Role != "":
			return singleValue("AssumedRole")
		}
		return singleValue("User")
	case "aws:principalaccount":
		return singleValue(r.Who.AccountID)
	case "aws:userid":
		return singleValue(r.Who.UserID())
	case "aws:principalarn":
		return singleValue(r.Who.ARN())
	case "aws:username":
		if x != nil {
			return singleValue(x.Name)
		}
		return singleValue(r.Who.AccessKey)
	}
	var values []string
	if asked, ok := strings.CutPrefix(key, "aws:principaltag/"); ok && x != nil {
		for name, value := range x.Tags {
			values = policy.AppendTag(values, asked, name, value)
		}
	}
	return values
}

// anonymousValue is callerValue for a request without credentials.
func anonymousValue(key string) []string {
	switch key {
	case "aws:principaltype":
		return singleValue("Anonymous")
	case "aws:principalaccount", "aws:userid":
		return singleValue(policy.AnonymousID)
	}
	return nil
}

func singleValue(s string) []string {
	if s == "" {
		return nil
	}
	return []string{s}
}

// Address returns the client's IP address for logs and rate limits. If a trusted proxy sent a
// malformed X-Forwarded-For, it returns the address of that proxy.
func (r *Request) Address() string {
	address, _ := r.clientAddress()
	return address
}

// clientAddress returns the client's IP address. Behind trusted proxies, that is the last entry of
// X-Forwarded-For that is not a trusted proxy. If that entry is malformed, it returns the proxy's
// address and known is false: policies must not see that address, or the client would appear to be
// in the proxy's network.
func (r *Request) clientAddress() (address string, known bool) {
	address = r.RemoteAddr
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}
	lines := r.Header["X-Forwarded-For"]
	if len(lines) == 0 || !r.isTrustedProxy(address) {
		return address, true
	}
	for _, entry := range slices.Backward(strings.Split(strings.Join(lines, ","), ",")) {
		hop, ok := parseHop(strings.TrimSpace(entry))
		if !ok {
			return address, false
		}
		if address = hop.Unmap().String(); !r.isTrustedProxy(address) {
			break
		}
	}
	return address, true
}

// parseHop reads an entry of X-Forwarded-For: ADDRESS, ADDRESS:PORT, [ADDRESS] or [ADDRESS]:PORT.
func parseHop(entry string) (netip.Addr, bool) {
	if withPort, err := netip.ParseAddrPort(entry); err == nil {
		return withPort.Addr(), true
	}
	if strings.HasPrefix(entry, "[") && strings.HasSuffix(entry, "]") {
		entry = entry[1 : len(entry)-1]
	}
	a, err := netip.ParseAddr(entry)
	return a, err == nil
}

func (r *Request) isTrustedProxy(host string) bool {
	a, err := netip.ParseAddr(host)
	if err != nil {
		return false
	}
	for _, p := range r.Proxies {
		if p.Contains(a.Unmap().WithZone("")) {
			return true
		}
	}
	return false
}

// Secure reports whether the client used TLS, either to this server or to a trusted proxy.
func (r *Request) Secure() bool {
	if r.TLS != nil {
		return true
	}
	peer, _, err := net.SplitHostPort(r.RemoteAddr)
	proto := r.Header["X-Forwarded-Proto"]
	return err == nil && r.isTrustedProxy(peer) && len(proto) == 1 && strings.EqualFold(proto[0], "https")
}
