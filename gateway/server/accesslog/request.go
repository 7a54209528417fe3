package accesslog

import (
	"crypto/tls"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/server/httpserver"
	"minikv/sigv4"
)

// Request is a finished HTTP request, with the details that its log entry is built from.
type Request struct {
	*http.Request
	Call    *httpserver.Call
	Who     *iam.Account  // the caller; nil if authentication did not succeed
	Auth    *sigv4.Result // nil for HTTP Basic, or if authentication did not succeed
	Terms   *objects.Terms
	Proxies []netip.Prefix
}

// Entry returns a log entry with the fields that all protocols fill in the same way. The caller
// must add the bucket, the key, the region and the operation.
func (r *Request) Entry() Entry {
	asked := condkeys.Request{Request: r.Request, Proxies: r.Proxies}
	e := Entry{
		Owner: r.Terms.Owner, At: time.Now().Add(-r.Call.Took),
		Address: asked.Address(), Requester: requester(r.Who), RequestID: r.Call.ID,
		Request: r.Method + " " + withoutSecrets(r.RequestURI) + " " + r.Proto,
		Status:  r.Call.Status, Code: r.Call.Code, Sent: r.Call.Out, Size: -1, Took: r.Call.Took,
		Referer: withoutSecrets(r.Referer()), Agent: r.UserAgent(), Host: r.Host, ByACL: r.Terms.ByACL,
	}
	if r.Auth != nil && r.Auth.AccessKey != "" {
		e.Signature, e.Auth = "SigV4", "AuthHeader"
		if r.Auth.Scope == (sigv4.Scope{}) {
			e.Signature = "SigV2"
		}
		if r.Auth.Type == sigv4.AuthPresignedV4 || r.Auth.Type == sigv4.AuthPresignedV2 {
			e.Auth = "QueryString"
		}
	}
	if r.TLS != nil {
		e.Cipher = tls.CipherSuiteName(r.TLS.CipherSuite)
		e.TLS = strings.Replace(tls.VersionName(r.TLS.Version), " ", "v", 1)
	}
	return e
}

// requester returns the log's Requester field: the canonical ID for an account's root, the ARN for
// a user or session, and "" for an anonymous client.
func requester(a *iam.Account) string {
	switch x := a.Rights(); {
	case a == nil || a == iam.Anonymous:
		return ""
	case x == nil || x.Root:
		return a.CanonicalID
	}
	return a.ARN()
}

// secretParams are the query parameters whose values must not be logged: the signature and session
// token of a presigned URL, which would let others repeat the request, SSE-C keys, and passwords
// and tokens of IAM and STS requests that were sent to a bucket. They are also removed from the
// Referer, because a page that was opened with a presigned URL sends that URL there.
var secretParams = map[string]bool{
	"x-amz-signature": true, "x-amz-security-token": true, "signature": true,
	"ldappassword": true, "webidentitytoken": true, "webidentityaccesstoken": true, "token": true,
	"password": true, "oldpassword": true, "newpassword": true,
	"x-amz-server-side-encryption-customer-key":             true,
	"x-amz-copy-source-server-side-encryption-customer-key": true,
}

func withoutSecrets(uri string) string {
	path, query, ok := strings.Cut(uri, "?")
	if !ok {
		return uri
	}
	params := strings.Split(query, "&")
	for i, p := range params {
		name, _, _ := strings.Cut(p, "=")
		if plain, err := url.QueryUnescape(name); err == nil && secretParams[strings.ToLower(plain)] {
			params[i] = name + "=-"
		}
	}
	return path + "?" + strings.Join(params, "&")
}
