package rest

import (
	"net/http"
	"strings"

	"minikv/gateway/s3"
	"minikv/internal/ops"
	"minikv/sigv4"
)

// sdkAgents are lower-case substrings of the User-Agent of clients that speak only S3.
var sdkAgents = []string{
	"aws-sdk-", "aws-cli/", "boto/", "boto3/", "botocore/", "crts3nativeclient/", "minio (",
}

// toolAgents are lower-case prefixes of the User-Agent of tools that can also fetch plain URLs, but
// sign requests only for S3.
var toolAgents = []string{
	"rclone/", "s3fs/", "pgbackrest/", "object_store/", "duckdb/", "cyberduck/", "juicefs", "jets3t/", "goofys/", "s5cmd/",
}

// sdkHeaders are headers that only AWS SDKs send: the IDs that accompany each attempt of a call,
// and the SDK's name when a browser controls User-Agent.
var sdkHeaders = []string{"Amz-Sdk-Invocation-Id", "Aws-Sdk-Invocation-Id", "Amz-Sdk-Request", "X-Amz-User-Agent"}

// meantForS3 reports whether a request was meant for the S3 port: it comes from an S3 client, or it
// is signed and uses a feature that only S3 has.
func (c *call) meantForS3() bool {
	if p := c.req.Path; strings.HasPrefix(p, "/kv/") || p == "/range" || p == "/batch" { // these paths cannot be S3 buckets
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

// rejectS3Clients wraps h so that S3 clients that connect to the REST port by mistake get an S3
// error in XML. Otherwise their objects would be stored under "bucket/key" in the REST API's
// bucket, and some clients would take a JSON response for an empty listing.
func rejectS3Clients(h handlerFunc) handlerFunc {
	return func(c *call) error {
		if c.meantForS3() {
			return c.s.wrongPort()
		}
		return h(c)
	}
}

// nameS3Port lets the command line find the S3 API from the address of the REST API.
func (c *call) nameS3Port() {
	if port := c.s.cfg.S3Port; port != "" {
		c.w.Header().Set(ops.S3PortHeader, port)
	}
	if public := c.s.cfg.S3URL; public != "" {
		c.w.Header().Set(ops.S3URLHeader, public)
	}
	if id := c.s.cfg.StoreID; id != nil {
		c.w.Header().Set(ops.StoreHeader, id())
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

// failXML writes an error response in S3's XML format.
func (c *call) failXML(e *Error) {
	c.nameS3Port()
	c.w.Header()["Content-Type"] = []string{"application/xml"}
	c.w.WriteHeader(e.status)
	if c.HTTP.Method != http.MethodHead {
		_, _ = c.w.Write(s3.AppendError(nil, s3.NewError(s3.Code(e.Code), e.Message), "", e.RequestID, "")) // fails only if the client has disconnected
	}
}
