// Package minioapi implements MinIO's health checks and its admin API, with which `mc admin`
// manages users, groups, policies, access keys and bucket configuration. The API's encryption and
// archive formats are in internal/minio/minioadmin.
//
// [Admin], [Health] and [Metrics] provide the entries for the S3 port's table of protocols. Start
// reading at call.Handle in admin.go, which dispatches the admin calls.
package minioapi

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/identity"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/request"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/lazyregexp"
	"minikv/internal/minio/keystream"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/sigv4"
)

const (
	minioPrefix  = "/minio/admin/"
	minioVersion = minioPrefix + "v3/"
	minioKeysMax = 64 // size of the verifier's cache of signing keys
)

// Admin returns the entry for the admin API in the S3 port's table of protocols. now may be nil.
func Admin(keys sigv4.Keys, now func() time.Time) s3port.Protocol {
	verifier := sigv4.NewVerifier(sigv4.Options{Keys: keys, Clock: now, CachedKeysMax: minioKeysMax})
	return s3port.Protocol{Matches: isAdmin, New: func() s3port.Handler { return &call{verifier: verifier} }}
}

// isAdmin reports whether r is a request to the admin API. Most clients sign those with an empty
// region. With a region, the same path can address a bucket named minio, which takes precedence.
func isAdmin(p *s3port.Port, r *http.Request) bool {
	const scope = "/" + sigv4.ServiceS3 + "/aws4_request"
	if !strings.HasPrefix(r.RequestURI, minioPrefix) || !strings.Contains(r.Header.Get("Authorization"), scope) {
		return false
	}
	if target, err := p.Target(r); err != nil || target.VirtualHost {
		return false
	}
	if strings.Contains(r.Header.Get("Authorization"), "/"+scope) {
		return true
	}
	_, err := p.Objects.Bucket(r.Context(), objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: "minio"})
	return errs.Is(err, errs.NoSuchBucket)
}

var otherVersion = lazyregexp.New(`^` + minioPrefix + `(v[0-9]+)/`)

// checkVersion refuses a call of another version of the API. After this status, clients of a later
// version repeat the call as version 3.
func checkVersion(path string) error {
	m := otherVersion.FindStringSubmatch(path)
	if m == nil || strings.HasPrefix(path, minioVersion) {
		return nil
	}
	return &s3.Error{
		Code: "XMinioAdminVersionMismatch", Status: http.StatusUpgradeRequired,
		Message: "This server has version v3 of the admin API, not " + m[1] + ".",
	}
}

// call is one request to the admin API.
type call struct {
	s3port.Call
	verifier *sigv4.Verifier // accepts signatures for any region, or none

	// bucket and key are set only while a key is imported.
	bucket object.Bucket
	key    object.Key

	// The following fields provide a bucket's tags to policy conditions while the tags are imported.
	tagsPending bool     // true until the tags have been parsed
	tags        []s3.Tag // the parsed tags
}

// minioCall describes the wire format of an admin call that gateway/identity executes. Bodies with
// secrets are encrypted with the caller's secret key.
type minioCall struct {
	encryptedRequest  bool
	encryptedResponse bool
	noContent         bool // The response is a 204 without a body.
	get               bool // The call uses GET.
}

var minioCalls = map[string]minioCall{
	"add-user":                    {encryptedRequest: true},
	"remove-user":                 {},
	"set-user-status":             {},
	"user-info":                   {get: true},
	"list-users":                  {get: true, encryptedResponse: true},
	"update-group-members":        {},
	"set-group-status":            {},
	"group":                       {get: true},
	"groups":                      {get: true},
	"add-canned-policy":           {},
	"remove-canned-policy":        {},
	"info-canned-policy":          {get: true},
	"list-canned-policies":        {get: true},
	"set-user-or-group-policy":    {},
	"idp/builtin/policy/attach":   {encryptedRequest: true, encryptedResponse: true},
	"idp/builtin/policy/detach":   {encryptedRequest: true, encryptedResponse: true},
	"add-service-account":         {encryptedRequest: true, encryptedResponse: true},
	"update-service-account":      {encryptedRequest: true, noContent: true},
	"delete-service-account":      {noContent: true},
	"info-service-account":        {get: true, encryptedResponse: true},
	"info-access-key":             {get: true, encryptedResponse: true},
	"list-service-accounts":       {get: true, encryptedResponse: true},
	"list-access-keys-bulk":       {get: true, encryptedResponse: true},
	"idp/builtin/policy-entities": {get: true, encryptedResponse: true},
	"get-bucket-quota":            {get: true},
	"set-bucket-quota":            {},
	"datausageinfo":               {get: true},
	"info":                        {get: true},
	"storageinfo":                 {get: true},
	"accountinfo":                 {get: true},

	"idp/ldap/policy/attach":         {encryptedRequest: true, encryptedResponse: true},
	"idp/ldap/policy/detach":         {encryptedRequest: true, encryptedResponse: true},
	"idp/ldap/policy-entities":       {get: true, encryptedResponse: true},
	"idp/ldap/add-service-account":   {encryptedRequest: true, encryptedResponse: true},
	"idp/ldap/list-access-keys-bulk": {get: true, encryptedResponse: true},
}

// liveCalls are the calls that respond with a stream.
var liveCalls = []string{"trace", "log"}

// Calls returns the names of all calls that are implemented.
func Calls() []string {
	names := slices.AppendSeq(append(slices.Clone(liveCalls), setConfigCall, keystream.Call), maps.Keys(minioCalls))
	return slices.AppendSeq(slices.AppendSeq(names, maps.Keys(transferCalls)), maps.Keys(remoteCalls))
}

// Handle implements request.Handler.
func (c *call) Handle() error {
	c.Operation, c.Headers = "MinIOAdmin", c.HTTP.Header
	path, query, _ := strings.Cut(c.HTTP.RequestURI, "?")
	if err := checkVersion(path); err != nil {
		return err
	}
	name := strings.TrimPrefix(path, minioVersion)
	// These calls may have large bodies, so they authenticate and read the request themselves.
	if a, ok := transferCalls[name]; ok {
		return c.serveTransferCall(name, query, a)
	}
	if name == keystream.Call {
		return c.serveImportKey(query)
	}
	body, err := c.ReadShortBody()
	if err != nil {
		return err
	}
	if err := c.authenticate(body); err != nil {
		return err
	}
	if slices.Contains(liveCalls, name) {
		return c.serveLiveCall(name, query)
	}
	if err := c.LimitRate(); err != nil {
		return err
	}
	if remoteCalls[name] != "" {
		return c.serveRemoteCall(name, query, body)
	}
	if name == setConfigCall {
		c.Operation = "MinIOAdmin:" + name
		return c.setConfig(body)
	}
	return c.serveIdentityCall(name, query, body)
}

// authenticate verifies the signature, which covers the body unless the client has chosen
// otherwise.
func (c *call) authenticate(body []byte) error {
	if c.Get("X-Amz-Content-Sha256") == sigv4.UnsignedPayload {
		return c.RequireSignature(c.verifier, sigv4.ServiceS3)
	}
	return c.RequireSignedBody(c.verifier, sigv4.ServiceS3, body)
}

// serveIdentityCall passes a call in minioCalls to the identity service. Some calls encrypt their
// request or response with the caller's secret key.
func (c *call) serveIdentityCall(name, query string, body []byte) (err error) {
	spec, known := minioCalls[name]
	if !known {
		return notImplemented(name)
	}
	c.Operation = "MinIOAdmin:" + name
	if spec.get != (c.HTTP.Method == http.MethodGet) {
		return s3.NewError(s3.CodeMethodNotAllowed, "")
	}
	var key *minioadmin.Key
	if spec.encryptedRequest {
		body, key, err = minioadmin.Open(c.HTTP.Context(), c.Found.Secret, nil, body)
		if errors.Is(err, minioadmin.ErrSealed) {
			return s3.NewError(s3.CodeInvalidRequest, "Cannot read the request: "+err.Error()+".")
		}
		if err != nil {
			return err
		}
	}
	if name == "add-canned-policy" { // The body is the bare policy, so wrap it in a JSON object.
		if !json.Valid(body) {
			return s3.NewError(s3.CodeMalformedPolicy, "The policy is not valid JSON.")
		}
		body = append(append([]byte(`{"policy":`), body...), '}')
	}
	params, err := url.ParseQuery(query)
	if err != nil {
		return s3.NewError(s3.CodeInvalidArgument, "Cannot parse the query string.")
	}
	if err := c.ReserveForAction(identity.MinIO, name); err != nil {
		return err
	}
	ask := c.IdentityAsk(c.conditionKey, func(q any) error { return identity.FillMinIO(params, body, q) })
	answer, err := c.Port.Identities.Do(c.HTTP.Context(), identity.MinIO, name, ask)
	if err != nil {
		return request.IdentityError(err)
	}
	if info, ok := answer.(interface{ SetTargets([]string) }); ok {
		info.SetTargets(c.Port.Notify.MinIOARNs())
	}
	if spec.encryptedResponse && key == nil {
		if key, err = minioadmin.NewKey(c.HTTP.Context(), c.Found.Secret); err != nil {
			return err
		}
	}
	return c.sendMinIO(spec, key, answer)
}

func (c *call) sendMinIO(spec minioCall, key *minioadmin.Key, answer any) error {
	switch {
	case spec.noContent:
		c.SendEmpty(http.StatusNoContent)
		return nil
	case answer == nil:
		c.SendEmpty(http.StatusOK)
		return nil
	}
	text, err := json.Marshal(answer)
	if err == nil && spec.encryptedResponse {
		text, err = key.Seal(text)
	}
	if err != nil {
		return err
	}
	c.SendAs(s3port.JSON, http.StatusOK, text)
	return nil
}

// Fail implements request.Handler.
func (c *call) Fail(err error) { c.FailAs(err, errorFormat) }

var errorFormat = s3port.ErrorFormat{ContentType: s3port.JSON, Append: appendError}

func appendError(dst []byte, e *s3.Error, path, id, _ string) []byte {
	// Marshaling a struct of strings cannot fail.
	text, _ := json.Marshal(struct{ Code, Message, Resource, RequestId string }{string(e.Code), e.Message, path, id})
	return append(dst, text...)
}
