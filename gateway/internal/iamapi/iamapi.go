// Package iamapi implements the AWS query protocol of IAM and STS: forms that are posted to "/" and
// signed for one of these services. The actions themselves are in gateway/identity.
package iamapi

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"minikv/gateway/iam"
	"minikv/gateway/identity"
	"minikv/gateway/internal/request"
	"minikv/gateway/internal/s3port"
	"minikv/gateway/oidc"
	"minikv/gateway/s3"
	"minikv/sigv4"
)

// Protocol is the row for the S3 port's table.
var Protocol = s3port.Protocol{Matches: matches, New: func() s3port.Handler { return &call{} }}

const queryFormType = "application/x-www-form-urlencoded"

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
	form, malformed := url.ParseQuery(string(body))
	c.setOperationName(service, form.Get("Action"))
	if service == unsigned {
		return c.runUnsignedAction(form, malformed)
	}
	if err := c.RequireSignedBody(c.Port.Verifier, service, body); err != nil {
		return c.convertUnknownKeyError(err)
	}
	if malformed != nil {
		return s3.NewError(s3.CodeInvalidArgument, "")
	}
	return c.runAction(service, form)
}

// Fail implements request.Handler.
func (c *call) Fail(err error) { c.FailAs(err, s3port.QueryErrors) }

// setOperationName has logs and metrics name the action of a request, whether it succeeds or not.
// An action that does not exist keeps the general name, since clients choose it freely.
func (c *call) setOperationName(service, action string) {
	if service == unsigned {
		service = identity.STS
	}
	if identity.Offers(service, action) {
		c.Operation = action
	}
}

// runUnsignedAction does what needs no signature: a token of somebody else stands in its place.
func (c *call) runUnsignedAction(form url.Values, malformed error) error {
	switch {
	case malformed != nil:
		return s3.NewError(s3.CodeInvalidArgument, "")
	case form.Get("Action") != identity.WithWebIdentity:
		return &s3.Error{Code: "MissingAuthenticationToken", Status: http.StatusForbidden, Message: "Request is missing Authentication Token"}
	}
	c.Account, c.Auth = iam.Anonymous, &sigv4.Result{Identity: sigv4.Identity{Type: sigv4.AuthAnonymous}}
	return c.runAction(identity.STS, form)
}

// convertUnknownKeyError has these services' code for an access key that nobody has.
func (c *call) convertUnknownKeyError(err error) error {
	if e, _ := c.ErrorOf(err); e.Code == s3.CodeInvalidAccessKeyId {
		return &s3.Error{Code: "InvalidClientTokenId", Status: http.StatusForbidden, Message: "The security token included in the request is invalid."}
	}
	return err
}

// namespaces of the answers.
var namespaces = map[string]string{
	identity.STS: "https://sts.amazonaws.com/doc/2011-06-15/",
	identity.IAM: "https://iam.amazonaws.com/doc/2010-05-08/",
}

// runAction does what a form asks of IAM or STS.
func (c *call) runAction(service string, form url.Values) error {
	action := form.Get("Action")
	answer, err := c.Port.Identities.Do(c.HTTP.Context(), service, action, c.IdentityAsk(c.ConditionKey, func(q any) error { return identity.Fill(form, q) }))
	if err != nil {
		return request.IdentityError(err)
	}
	if c.Account == iam.Anonymous { // the token was right: the logs say whose it is
		if t, err := oidc.Parse(strings.TrimSpace(form.Get("WebIdentityToken")), time.Now()); err == nil {
			c.Account = &iam.Account{Stored: iam.NewStored(&iam.Rights{ARN: t.Issuer() + ":" + t.Subject()})}
		}
	}
	c.sendQuery(namespaces[service], action, answer)
	return nil
}

// sendQuery answers as AWS's query APIs do.
func (c *call) sendQuery(namespace, action string, result any) {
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

// unsigned stands for the service of a request that is signed for none.
const unsigned = "unsigned"

// queryService is the service that a request is signed for, if it is one with this kind of API.
func queryService(r *http.Request) string {
	if r.Method != http.MethodPost {
		return ""
	}
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	if !strings.EqualFold(strings.TrimSpace(kind), queryFormType) {
		return ""
	}
	if len(r.Header["Authorization"]) == 0 && r.URL.RawQuery == "" {
		return unsigned
	}
	for _, service := range []string{sigv4.ServiceSTS, sigv4.ServiceIAM} {
		if strings.Contains(r.Header.Get("Authorization"), "/"+service+"/aws4_request") {
			return service
		}
	}
	return ""
}
