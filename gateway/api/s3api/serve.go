package s3api

import (
	"cmp"
	"net/http"

	"minikv/gateway/auth/iam"
	"minikv/gateway/replication"
	"minikv/gateway/s3"
	"minikv/gateway/server/request"
	"minikv/gateway/server/s3port"
	"minikv/internal/object"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// Protocol returns the protocol of the S3 API. It matches every request, so it must be last in the
// port's table.
func (s *Server) Protocol() s3port.Protocol {
	return s3port.Protocol{New: func() s3port.Handler { return &call{s: s} }}
}

// Handle implements request.Handler. It authenticates the request, finds its bucket and operation,
// validates the names and headers, and calls the operation's handler. Each handler authorizes the
// request itself.
func (c *call) Handle() error {
	c.ignoreBearerToken()
	if err := c.authenticate(); err != nil {
		return err
	}
	c.takeConditionsFromQuery()
	c.adaptMinIOQuery()
	if err := c.locateBucket(c.HTTP.Method); err != nil {
		return err
	}
	c.ignoreBucketSubresources()
	c.applyBucketCORS()
	op, routeErr := c.routeListener(c.routeReplication(s3.Route(c.HTTP.Method, c.target.Level, c.query, c.Headers)))
	c.op = op
	if op != nil {
		c.Operation = op.Name
		c.adaptMinIOHeaders()
	}
	if err := c.LimitRate(); err != nil {
		return err
	}
	if err := c.resolveKeys(); err != nil {
		return err
	}
	if c.Account == iam.Anonymous {
		if c.redirectToConsole() {
			return nil
		}
		if err := c.authorizeAnonymous(routeErr); err != nil {
			return err
		}
	}
	if err := checkV2Coverage(c.Auth, op); err != nil {
		return err
	}
	if err := c.refuseMisroutedMinIOAdmin(); err != nil {
		return err
	}
	if err := c.refuseControlAPI(); err != nil {
		return err
	}
	if err := cmp.Or(c.refuseMinIOReplication(), routeErr); err != nil {
		return err
	}
	if err := c.parseNames(); err != nil {
		return err
	}
	if c.Account == iam.Anonymous {
		c.resolvePlusInRequest()
	}
	if err := s3.CheckHeaders(op, c.Headers); err != nil {
		return err
	}
	if !c.onlyReads() {
		// Refuse unsupported conditions here, so that no handler can ignore one.
		if _, err := s3.ParseWriteConditions(op, c.Headers); err != nil {
			return err
		}
	}
	// A replication source uses a bucket request to check whether it may write. bucketRow refuses the
	// request if it may not.
	if c.target.Level == s3.LevelBucket && len(c.Headers[replication.SourceHeader]) > 0 {
		if _, err := c.bucketRow(); err != nil {
			return err
		}
	}
	switch op.State {
	case s3.NoneAnswer:
		return c.sendUnsetConfiguration()
	case s3.Unchanged:
		return c.acceptUnchangedConfiguration()
	case s3.Document:
		return c.serveDocument()
	}
	if op == listenOperation {
		return c.listen()
	}
	do, ok := operations[op.Name]
	if !ok {
		return s3.Errorf(s3.CodeNotImplemented, "%s is not implemented.", op.Name)
	}
	return do(c)
}

// authenticate parses the request's target and query, and verifies the signature over exactly those
// values (F2).
func (c *call) authenticate() (err error) {
	host := c.Port.Host(c.HTTP)
	if c.Console { // The host name of the web console never names a bucket.
		host = ""
	}
	if c.target, err = s3.ParseTarget(c.HTTP.RequestURI, host, c.Port.Domains); err != nil {
		return err
	}
	r := c.HTTP
	signed, err := sigv4.ParseRequest(r.Method, r.RequestURI, host, r.Header, r.ContentLength, r.TransferEncoding)
	if err != nil {
		return err
	}
	if c.target.VirtualHost {
		signed.HostBucket = c.target.Bucket
	}
	signed.AllowPlusAsSpace = true
	c.query = queryOf(signed.Query)
	c.Headers = r.Header
	if err := c.readForm(signed); err != nil {
		return err
	}
	if c.asksForEvents() {
		err = c.verifyListener(signed)
	} else {
		err = c.verify(signed)
	}
	if err != nil {
		return err
	}
	if signed.PlusIsSpace() {
		c.target.ReadPlusAsSpace()
	}
	if c.Account == nil {
		c.Account = iam.Anonymous
	}
	dropInternal(r.Header)
	c.Headers = mergedHeader(r, c.Auth)
	return nil
}

// redirectToConsole redirects a browser that opens the root URL to the web console, and reports
// whether it did.
func (c *call) redirectToConsole() bool {
	if c.s.consoleURL == nil || c.target.Level != s3.LevelService || !request.IsNavigation(c.HTTP) {
		return false
	}
	c.Set("Location", c.s.consoleURL(c.target.Host))
	c.SendEmpty(http.StatusTemporaryRedirect)
	return true
}

// authorizeAnonymous refuses a request without credentials unless anonymous callers may perform it.
// As on AWS, some errors take precedence over AccessDenied: a wrong method, an invalid name and a
// missing bucket.
func (c *call) authorizeAnonymous(routeErr error) error {
	if e := s3.ErrorOf(routeErr); e != nil && (e.Code == s3.CodeMethodNotAllowed || e.Code == s3.CodePreconditionFailed) {
		return routeErr
	}
	if err := c.parseNames(); err != nil {
		return err
	}
	if c.op == listenOperation {
		return nil // listen refuses all anonymous requests itself.
	}
	if c.op.Name == "PostObject" {
		// postObject authorizes the request after it has converted the form's fields to headers, which
		// policy conditions inspect.
		return nil
	}
	if c.op.Name == "GetObject" || c.op.Name == "HeadObject" {
		if _, err := s3.ParseOverrides(c.query, false); err != nil {
			return err
		}
	}
	if routeErr == nil && iam.ByObject(c.op.Action) {
		// The object's ACL may allow the request, so the handler authorizes it after reading the object.
		return nil
	}
	ask := c.ask()
	if c.target.Level == s3.LevelService || c.op.Name == "CreateBucket" {
		return ask.On(nil)
	}
	_, err := c.s.objects.Bucket(c.HTTP.Context(), ask)
	return err
}

// parseNames validates the request's bucket, key and version ID, and stores them in c.
func (c *call) parseNames() (err error) {
	if isAlias(c.target.Bucket) {
		c.bucket, c.key, err = c.aliasNames()
	} else {
		c.bucket, c.key, err = c.target.Names()
	}
	if err != nil {
		return err
	}
	if c.form != nil && c.op.Name == "PostObject" {
		c.target.Key = c.form.Key // The logs take the key from c.target.
		if c.key, err = s3.CheckKey(c.form.Key); err != nil {
			return err
		}
	}
	version, given := c.query.Lookup("versionId")
	if given && version == "" && c.target.Level == s3.LevelObject {
		return s3.InvalidArgument("versionId", "", "Version id cannot be the empty string")
	}
	c.version = version
	return nil
}

// versionSubresources are the subresources for which a delete marker causes 405 instead of 404,
// even if the request names no version. PutObjectAcl behaves the same way, whereas GetObjectAcl
// returns 404.
var versionSubresources = map[string]bool{"tagging": true, "retention": true, "legal-hold": true}

// requireObject returns S3's error for a missing object or a delete marker, and nil if row is an
// object.
func (c *call) requireObject(row *metapb.ObjectRow) error {
	switch {
	case row == nil && c.version != "":
		return s3.NoSuchVersion(string(c.key), c.version)
	case row == nil:
		return s3.NewError(s3.CodeNoSuchKey, "").With("Key", string(c.key))
	case row.DeleteMarker && (c.version != "" || versionSubresources[c.op.Query] || c.op.Action == iam.PutObjectACL):
		return s3.IsDeleteMarker(c.HTTP.Method, object.VersionID(row)).
			WithHeader("Last-Modified", s3.FormatHTTPTime(row.ModifiedMs))
	case row.DeleteMarker:
		return s3.NewError(s3.CodeNoSuchKey, "").With("Key", string(c.key)).WithHeader("x-amz-delete-marker", "true").
			WithHeader("x-amz-version-id", object.VersionID(row))
	}
	return nil
}

// readXML reads a whole XML body of at most limit bytes and verifies its digests.
func (c *call) readXML(limit int) ([]byte, error) {
	b, err := c.OpenBody(c.op, object.PartBytesMax)
	if err != nil {
		return nil, err
	}
	if c.op.Name == "DeleteObjects" && !c.Console { // Browsers cannot compute MD5, so the web console is exempt.
		if err := b.Sums.NeedDigest(); err != nil {
			return nil, err
		}
	}
	return b.ReadAll(&c.Call, limit)
}
