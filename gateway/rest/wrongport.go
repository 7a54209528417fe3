package rest

import (
	"net/http"
	"strings"

	"minikv/gateway/s3"
	"minikv/sigv4"
)

// sdkAgents are parts of the User-Agent, in lower case, of who speaks S3 and nothing else.
var sdkAgents = []string{
	"aws-sdk-", "aws-cli/", "boto/", "boto3/", "botocore/", "crts3nativeclient/", "minio (",
}

// toolAgents begin the User-Agent, in lower case, of programs that read plain URLs too, but sign
// only for S3.
var toolAgents = []string{
	"rclone/", "s3fs/", "pgbackrest/", "object_store/", "duckdb/", "cyberduck/", "juicefs", "jets3t/", "goofys/", "s5cmd/",
}

// sdkHeaders are sent by SDKs only: an id with each attempt of a call, and their name where a
// browser has its own.
var sdkHeaders = []string{"Amz-Sdk-Invocation-Id", "Aws-Sdk-Invocation-Id", "Amz-Sdk-Request", "X-Amz-User-Agent"}

// meantForS3 says that a request was meant for the S3 port: it comes from a client of S3, or is
// signed and asks for what this API does not have.
func (c *call) meantForS3() bool {
	if p := c.req.Path; strings.HasPrefix(p, "/kv/") || p == "/range" || p == "/batch" { // no buckets
		return false
	}
	h := c.HTTP.Header
	for _, name := range sdkHeaders {
		if len(h[name]) > 0 {
			return true
		}
	}
	agent := strings.ToLower(h.Get("User-Agent"))
	for _, a := range sdkAgents {
		if strings.Contains(agent, a) {
			return true
		}
	}
	switch sigv4.Classify(c.req) {
	case sigv4.AuthHeaderV2, sigv4.AuthPresignedV2:
		return true
	case sigv4.AuthHeaderV4, sigv4.AuthPresignedV4:
	default:
		return false
	}
	for _, a := range toolAgents {
		if strings.HasPrefix(agent, a) {
			return true
		}
	}
	for _, p := range c.req.Query {
		if s3.HasParameter(p.Name) {
			return true
		}
	}
	return c.req.Path == "/"
}

// rejectS3Clients refuses clients of S3 that were given this port, in S3's words. Else their
// objects would be stored as keys "bucket/key" of the bound bucket, and an answer that is no XML
// looks to some like an empty store.
func rejectS3Clients(h handlerFunc) handlerFunc {
	return func(c *call) error {
		if c.meantForS3() {
			return c.s.wrongPort()
		}
		return h(c)
	}
}

func (s *Server) wrongPort() error {
	where := "on another port: see the setting s3 (9000 by default)."
	if s.cfg.S3Port != "" {
		where = "at port " + s.cfg.S3Port + "."
	}
	e := newError(http.StatusBadRequest, string(s3.CodeInvalidRequest), "This is the port of the REST API. S3 is served "+where)
	e.xml = true
	return e
}

// failXML answers an error as S3 does.
func (c *call) failXML(e *Error) {
	c.w.Header()["Content-Type"] = []string{"application/xml"}
	c.w.WriteHeader(e.status)
	if c.HTTP.Method != http.MethodHead {
		_, _ = c.w.Write(s3.AppendError(nil, s3.NewError(s3.Code(e.Code), e.Message), "", e.RequestID, "")) // who hangs up needs no error
	}
}
