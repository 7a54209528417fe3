// Package iamapi implements the AWS query protocol of IAM and STS, in which clients send parameters
// to "/", in a form or in the query string. The actions themselves are in gateway/identity.
// [Protocol] connects the package to the S3 port, and call.Handle serves a request.
package iamapi

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/auth/oidc"
	"minikv/gateway/identity"
	"minikv/gateway/s3"
	"minikv/gateway/server/request"
	"minikv/gateway/server/s3port"
	"minikv/sigv4"
)

// Protocol is the entry for IAM and STS in the S3 port's table of protocols.
var Protocol = s3port.Protocol{Matches: matches, New: func() s3port.Handler { return &call{} }}

func matches(p *s3port.Port, r *http.Request) bool {
	if queryService(r) == "" {
		return false
	}
	target, err := p.Target(r)
	return err == nil && target.Level == s3.LevelService
}

// call is one request to IAM or STS.
type call struct{ s3port.Call }

// Handle implements request.Handler.
func (c *call) Handle() error {
	c.Operation = "AWSQuery"
	service := queryService(c.HTTP)
	body, err := c.ReadShortBody()
	if err != nil {
		return err
	}
	parameters := string(body)
	if query := c.HTTP.URL.RawQuery; query != "" {
		parameters += "&" + query
	}
	if err := checkParameterCount(parameters); err != nil {
		return err
	}
	form, malformed := parseParameters(parameters, c.HTTP.URL.Query())
	c.setOperationName(service, form.Get("Action"))
	if service == unsigned {
		return c.runUnsignedAction(form, malformed)
	}
	if err := c.RequireSignedBody(c.Port.Verifier, service, body); err != nil {
		return c.convertUnknownKeyError(err)
	}
	if malformed != nil {
		return malformed
	}
	return c.runAction(service, form)
}

// Fail implements request.Handler.
func (c *call) Fail(err error) {
	if identity.Offers(identity.STS, c.Operation) {
		c.FailAs(err, stsErrors)
		return
	}
	c.FailAs(err, s3port.QueryErrors)
}

// stsErrors is s3port.QueryErrors with the namespace of STS, without which minio-go cannot read an
// error.
var stsErrors = s3port.ErrorFormat{ContentType: s3port.XML, Append: func(dst []byte, e *s3.Error, resource, requestID, hostID string) []byte {
	plain := string(s3.AppendErrorResponse(nil, e, resource, requestID, hostID))
	return append(dst, strings.Replace(plain, "<ErrorResponse>", `<ErrorResponse xmlns="`+namespaces[identity.STS]+`">`, 1)...)
}}

// setOperationName makes the request's action its operation name in logs and metrics, whether or
// not the request succeeds. An unknown action keeps the generic name, because clients can send
// arbitrary strings.
func (c *call) setOperationName(service, action string) {
	if service == unsigned {
		service = identity.STS
	}
	if identity.Offers(service, action) {
		c.Operation = action
	}
}

// runUnsignedAction handles a request without a signature. Only the actions that a token or a
// password authenticates are allowed.
func (c *call) runUnsignedAction(form url.Values, malformed error) error {
	switch {
	case malformed != nil:
		return malformed
	case form.Get("Action") != identity.WithWebIdentity && form.Get("Action") != identity.WithLDAPIdentity:
		return &s3.Error{Code: "MissingAuthenticationToken", Status: http.StatusForbidden, Message: "Request is missing Authentication Token"}
	}
	c.Account, c.Auth = iam.Anonymous, &sigv4.Result{Identity: sigv4.Identity{Type: sigv4.AuthAnonymous}}
	return c.runAction(identity.STS, form)
}

// convertUnknownKeyError replaces S3's InvalidAccessKeyId with InvalidClientTokenId, which IAM and
// STS return for an unknown access key.
func (c *call) convertUnknownKeyError(err error) error {
	if e, _ := c.ErrorOf(err); e.Code == s3.CodeInvalidAccessKeyId {
		return &s3.Error{Code: "InvalidClientTokenId", Status: http.StatusForbidden, Message: "The security token included in the request is invalid."}
	}
	return err
}

// namespaces holds the XML namespace of each service's responses.
var namespaces = map[string]string{
	identity.STS: "https://sts.amazonaws.com/doc/2011-06-15/",
	identity.IAM: "https://iam.amazonaws.com/doc/2010-05-08/",
}

// runAction executes the IAM or STS action in form and sends the response.
func (c *call) runAction(service string, form url.Values) error {
	action := form.Get("Action")
	if err := c.ReserveForAction(service, action); err != nil {
		return err
	}
	ask := c.IdentityAsk(c.ConditionKey, func(q any) error { return identity.Fill(form, q) })
	answer, err := c.Port.Identities.Do(c.HTTP.Context(), service, action, ask)
	if err != nil {
		return request.IdentityError(err)
	}
	// The password or token was valid, so record its owner as the caller for the logs.
	if session, ok := answer.(*identity.LDAPSession); ok && c.Account == iam.Anonymous {
		c.Account = &iam.Account{Stored: iam.NewStored(&iam.Rights{ARN: session.Arn})}
	} else if c.Account == iam.Anonymous {
		if t, err := oidc.Parse(strings.TrimSpace(form.Get("WebIdentityToken")), time.Now()); err == nil {
			c.Account = &iam.Account{Stored: iam.NewStored(&iam.Rights{ARN: t.Issuer() + ":" + t.Subject()})}
		}
	}
	c.sendQuery(namespaces[service], action, answer)
	return nil
}

// sendQuery sends result in the XML envelope of AWS's query APIs.
func (c *call) sendQuery(namespace, action string, result any) {
	if c.HTTP.Method == http.MethodGet { // The result can hold credentials.
		c.Set("Cache-Control", "no-store")
	}
	c.SendXML(func(dst []byte) []byte {
		dst = append(dst, "<"+action+`Response xmlns="`+namespace+`">`...)
		if result != nil {
			dst = s3.AppendOpen(dst, action+"Result")
			dst = s3.AppendClose(identity.AppendXML(dst, result), action+"Result")
		}
		dst = s3.AppendElement(s3.AppendOpen(dst, "ResponseMetadata"), "RequestId", c.ID)
		return append(dst, "</ResponseMetadata></"+action+"Response>"...)
	})
}
