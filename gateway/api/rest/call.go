package rest

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"

	"minikv/gateway/api/adminapi"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/request"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/sigv4"
)

// call is the state of one request to the REST port. It implements request.Handler.
type call struct {
	request.Request
	s      *Server
	handle handlerFunc
	w      *response
	req    *sigv4.Request    // the parsed request, and the only source of path and query
	key    object.Key        // set by the object routes
	bucket object.Bucket     // the bucket in the request; empty for the API's own bucket
	query  map[string]string // the query parameters, set by params
	// body is the request body. Once the request is authenticated, reading it also verifies the
	// payload's signature or hash.
	body *requestBody
	size int64 // the length of body; -1 if unknown

	accessed []access // for the access log, if the bucket has one
}

func (c *call) ctx() context.Context { return c.HTTP.Context() }

// bind returns an http.Handler that runs h through the request pipeline, under the given operation
// name.
func (s *Server) bind(operation string, h handlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := &call{s: s, handle: h, size: r.ContentLength}
		control := http.NewResponseController(w)
		c.w = &response{Call: &c.Call, body: &c.Request, idle: s.cfg.IdleTimeout, control: control, terms: &c.Terms}
		c.body = &requestBody{call: &c.Call, src: r.Body, idle: s.cfg.IdleTimeout, control: control}
		c.Operation, c.Headers = operation, r.Header
		// Health checks arrive every few seconds, even while the store opens, and would flood the log.
		c.Quiet = operation == "live" || operation == "ready"
		c.Probe = operation == "metrics"
		defer c.body.release()
		s.pipeline.Serve(c, w, r)
	})
}

// checkSpareConnection handles a request on a spare connection, one beyond the port's connection
// limit. It closes the connection after the response, and refuses all operations except health
// checks and metrics.
func (c *call) checkSpareConnection(operation string) error {
	if !httpserver.Spare(c.ctx()) {
		return nil
	}
	c.w.Header()["Connection"] = []string{"close"}
	if spareOperations[operation] {
		return nil
	}
	return newError(http.StatusServiceUnavailable, "SlowDown", "The port has reached its connection limit; only health checks and metrics are served.")
}

// Handle implements request.Handler.
func (c *call) Handle() error {
	h := c.Header()
	h["x-amz-request-id"] = []string{c.ID}
	h["Server"] = []string{"minikv"}
	h["X-Content-Type-Options"] = []string{"nosniff"}
	if err := c.checkSpareConnection(c.Operation); err != nil {
		return err
	}
	if r := httpserver.Refused(c.HTTP); r != nil {
		return refusedHead(r)
	}
	if err := c.checkOrigin(); err != nil {
		return err
	}
	req, err := sigv4.NewRequest(c.HTTP)
	if err != nil {
		return err
	}
	c.req = req
	if !c.s.started.Load() && !c.servedBeforeOpen() {
		return newError(http.StatusServiceUnavailable, "ServiceUnavailable", c.startingMessage())
	}
	if err := checkAmzHeaders(c.HTTP.Method, c.HTTP.Header); err != nil {
		if c.meantForS3() {
			return c.s.wrongPort()
		}
		return err
	}
	return c.handle(c)
}

// servedBeforeOpen reports whether the request can be served before the store is open.
func (c *call) servedBeforeOpen() bool {
	if c.req.Path == "/health/live" || c.req.Path == "/metrics" {
		return true
	}
	return c.s.admin.Load() != nil && strings.HasPrefix(c.req.Path, adminapi.Prefix)
}

// startingMessage returns the error message for a request that arrives before Open. Only root and
// loopback clients see what the server is waiting for, because that text names other nodes.
func (c *call) startingMessage() string {
	showDetails := c.s.cfg.Waiting != nil && (c.IsLocal() || c.requireRoot() == nil)
	if !showDetails {
		return "Starting."
	}
	if lacks := c.s.cfg.Waiting(); len(lacks) > 0 {
		return "Starting, and waiting for the cluster: " + strings.Join(lacks, "; ") + "."
	}
	return "Starting."
}

// onObjects reports whether the operation reads or writes the bucket.
func (c *call) onObjects() bool {
	_, ok := c.s.actions[c.Operation]
	return ok
}

// Names implements request.Handler.
func (c *call) Names() (bucket, key string) {
	if !c.onObjects() {
		return "", ""
	}
	return string(c.bucketName()), string(c.key)
}

func (c *call) bucketName() object.Bucket { return cmp.Or(c.bucket, c.s.cfg.Bucket) }

// Describe implements request.Handler.
func (c *call) Describe(r audit.Record) audit.Record {
	r.Action, r.Version = string(c.s.actions[r.Operation]), c.query[versionParam]
	if r.Operation == "admin" && c.req != nil {
		if spec, known := ops.Find(strings.TrimPrefix(c.req.Path, adminapi.Prefix)); known {
			r.Action = "admin:" + spec.Name
		}
	}
	return r
}

// withKey returns a handler that sets c.key to the part of the path after prefix (R2), and then
// calls h. With the prefix "/", it refuses keys whose first segment is reserved, even if the
// segment is percent-encoded.
func withKey(prefix string, h handlerFunc) handlerFunc {
	return func(c *call) error {
		name := strings.TrimPrefix(c.req.Path, prefix)
		if prefix == "/" {
			if first, _, _ := strings.Cut(name, "/"); reserved[first] {
				return newError(http.StatusNotFound, "ReservedPath",
					"There is nothing at this path. A key that begins with \""+first+"\" is reached at /kv/{key}.")
			}
		}
		key, err := object.ParseKey(name)
		if err != nil {
			return keyError(name, err)
		}
		c.key = key
		return h(c)
	}
}

// ask returns the authorization request for the caller to perform action on key, or on the bucket
// if key is empty.
func (c *call) ask(action iam.Action, key object.Key) objects.Ask {
	c.Terms.Pays = c.HTTP.Header.Get("X-Amz-Request-Payer") == "requester"
	conditionValues := func(name string) []string {
		switch name {
		case "s3:prefix":
			if prefix, ok := c.query["prefix"]; ok {
				return []string{prefix}
			}
			return nil
		case "s3:if-match":
			if revision := c.query[ifRevisionParam]; revision != "" && c.HTTP.Header["If-Match"] == nil {
				return []string{revision}
			}
		case "s3:max-keys":
			return c.maxKeys()
		case "s3:objectcreationoperation":
			return []string{strconv.FormatBool(action == iam.PutObject)}
		}
		return c.ConditionKey(name)
	}
	return objects.Ask{
		Who: c.Account, Action: action, Bucket: c.bucketName(), Key: key, InRESTBucket: c.bucketName() == c.s.cfg.Bucket,
		Terms: &c.Terms, Accounts: c.s.cfg.Directory, Heard: c.Trail.Object, Facts: conditionValues,
	}
}

// maxKeys returns the value of the condition key s3:max-keys: the limit parameter of a range
// request, or the default limit if the parameter is missing. It returns nil for other operations.
func (c *call) maxKeys() []string {
	if c.Operation != "range" {
		return nil
	}
	n, err := strconv.Atoi(c.query["limit"])
	if err != nil {
		n = rangeLimitDefault
	}
	return []string{strconv.Itoa(n)}
}

// allow authenticates the request, and authorizes the write action on the request's key.
func (c *call) allow(action iam.Action) (objects.Permit, error) {
	if err := c.authenticate(); err != nil {
		return objects.Permit{}, err
	}
	ask := c.ask(action, c.key)
	ask.Version = c.query[versionParam]
	return c.s.cfg.Store.Allow(c.ctx(), ask)
}
