package s3api

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/object"
	"minikv/sigv4"
)

// Website returns the protocol for static websites, which serves requests to BUCKET.DOMAIN for the
// website domains. Every request is treated as anonymous, even if it has credentials, and errors
// are HTML pages.
func (s *Server) Website() s3port.Protocol {
	return s3port.Protocol{Matches: s.isWebsite, New: func() s3port.Handler { return &websiteCall{call{s: s}} }}
}

func (s *Server) isWebsite(p *s3port.Port, r *http.Request) bool {
	if len(s.sites) == 0 {
		return false
	}
	t, err := s3.ParseTarget(r.RequestURI, p.Host(r), s.sites)
	if err != nil || !t.VirtualHost { // The S3 API refuses an invalid target with the same error.
		return false
	}
	// If an API domain and a website domain both match the host, the longer one wins.
	all, _ := s3.ParseTarget(r.RequestURI, p.Host(r), s.allDomains)
	return all.Bucket == t.Bucket && all.VirtualHost
}

type websiteCall struct{ call }

// Handle implements request.Handler.
func (c *websiteCall) Handle() (err error) {
	if c.target, err = s3.ParseTarget(c.HTTP.RequestURI, c.Port.Host(c.HTTP), c.s.sites); err != nil {
		return err
	}
	c.Headers = c.HTTP.Header
	c.Account, c.Auth = iam.Anonymous, &sigv4.Result{Identity: sigv4.Identity{Type: sigv4.AuthAnonymous}}
	c.op, _ = s3.Route(http.MethodGet, s3.LevelObject, nil, nil)
	if c.HTTP.Method == http.MethodHead {
		c.op, _ = s3.Route(http.MethodHead, s3.LevelObject, nil, nil)
	}
	c.website = true
	c.applyBucketCORS()
	if err := c.LimitRate(); err != nil {
		return err
	}
	if err := c.resolveTarget(); err != nil {
		return err
	}
	return c.servePage()
}

// servePage responds with the object for the request's path, a redirect or the website's error
// document.
func (c *call) servePage() (err error) {
	if c.HTTP.Method != http.MethodGet && c.HTTP.Method != http.MethodHead {
		return s3.NewError(s3.CodeMethodNotAllowed, "").With("Method", c.HTTP.Method).WithHeader("Allow", "GET, HEAD")
	}
	if c.bucket, err = object.ParseBucket(c.target.Bucket); err != nil {
		return s3.NewError(s3.CodeNoSuchBucket, "").With("BucketName", c.target.Bucket)
	}
	ask := objects.Ask{Who: iam.Service, Action: iam.GetBucketWebsite, Bucket: c.bucket, Terms: &c.Terms}
	set, err := c.s.objects.Documents(c.HTTP.Context(), ask)
	if err != nil {
		return err
	}
	// Anonymous visitors cannot pay for requests, so even redirects are refused.
	if c.Terms.RequesterPays {
		return s3.NewError(s3.CodeAccessDenied, "")
	}
	site, ok := set["website"].(*bucketconfig.Website)
	if !ok {
		return s3.NewError(s3.CodeNoSuchWebsiteConfiguration, "").With("BucketName", string(c.bucket))
	}
	asked := c.target.Key
	if site.All != nil {
		c.redirect(site.All, c.withQuery(bucketconfig.EscapeKey(asked)))
		return nil
	}
	if rule := site.Rule(asked, 0); rule != nil {
		c.redirect(&rule.To, c.withQuery(rule.NewPath(asked)))
		return nil
	}
	key := asked
	if key == "" || strings.HasSuffix(key, "/") {
		key += site.Index
	}
	key = c.resolvePlusInKey(key)
	c.target.Key = key // The logs take the key from c.target.
	err = c.sendPage(key, 0)
	if err == nil || c.Status != 0 {
		return err
	}
	// The following lookups are not part of the visitor's request, so keep them out of the audit
	// trail.
	savedTrail := c.Trail
	defer func() { c.Trail = savedTrail }()
	e := c.s3Error(err)
	if e.Status == http.StatusNotModified || e.Status == http.StatusPreconditionFailed || e.Status == http.StatusRequestedRangeNotSatisfiable {
		return err
	}
	if key == asked && (e.Status == http.StatusNotFound || e.Status == http.StatusForbidden) && c.isPublicObject(key+"/"+site.Index) {
		c.sendRedirect(http.StatusFound, c.onThisHost("/"+bucketconfig.EscapeKey(key+"/")))
		return nil
	}
	if rule := site.Rule(asked, e.Status); rule != nil {
		c.redirect(&rule.To, c.withQuery(rule.NewPath(asked)))
		return nil
	}
	if site.Error != "" && e.Status < 500 && c.sendErrorPage(site.Error, e.Status) == nil {
		c.Code, c.Cause = string(e.Code), err
		return nil
	}
	return err
}

// sendErrorPage responds with the error document that the website's configuration names.
func (c *call) sendErrorPage(name string, status int) error {
	key, err := c.s.objects.ResolveKey(c.HTTP.Context(), c.bucket, object.Key(name))
	if err != nil {
		return err
	}
	return c.sendPage(string(key), status)
}

// sendPage responds with the object at key. A nonzero status marks the object as an error document,
// which is sent whole with that status, regardless of ranges and conditions.
func (c *call) sendPage(key string, status int) (err error) {
	if c.key, err = object.ParseKey(key); err != nil {
		return s3.NewError(s3.CodeNoSuchKey, "").With("Key", key)
	}
	r := &objectRead{c: c}
	if status == 0 {
		if r, err = c.parseRead(); err != nil {
			return err
		}
	}
	choose := func(obj *objects.Object) (off, n uint64, err error) {
		off, n, err = r.checkAndSelectRange(obj)
		if err != nil || obj.Row.GetAttributes().GetRedirect() != "" || c.HTTP.Method == http.MethodHead {
			n = 0
		}
		return off, n, err
	}
	req := r.request(c.HTTP.Method == http.MethodGet)
	obj, body, err := c.s.objects.Open(c.HTTP.Context(), c.ask(), req, choose)
	if err != nil {
		return err
	}
	defer body.Close()
	if to := obj.Row.Attributes.GetRedirect(); to != "" {
		switch {
		case !strings.HasPrefix(to, "/"):
		case obj.Bucket.ObjectWriter:
			to = c.onThisHost(to)
		// Buckets created before format level 10 keep their absolute Location, so that their responses do
		// not change.
		default:
			to = c.origin("", "") + to
		}
		c.sendRedirect(http.StatusMovedPermanently, to)
		return nil
	}
	r.setHeaders(obj)
	c.WriteHeader(cmp.Or(status, r.status))
	_, err = body.WriteTo(c)
	return err
}

// isPublicObject reports whether an object exists at key and the caller, who is anonymous, may read
// it.
func (c *call) isPublicObject(key string) bool {
	ask := c.ask()
	var err error
	if ask.Key, err = object.ParseKey(key); err != nil {
		return false
	}
	obj, err := c.s.objects.Stat(c.HTTP.Context(), ask, objects.GetRequest{ReadOptions: payload.ReadOptions{}})
	return err == nil && obj.Row != nil && !obj.Row.DeleteMarker
}

// redirect redirects the browser to an already escaped path, on the host that to names or else on
// the request's host.
func (c *call) redirect(to *bucketconfig.SiteRedirect, path string) {
	c.sendRedirect(cmp.Or(to.Status, http.StatusMovedPermanently), c.origin(to.Protocol, to.Host)+"/"+path)
}

// onThisHost returns the Location for a path on this website. It omits the host, so that the
// redirect also works behind a CDN or proxy, unless a browser would mistake the start of the path
// for a host.
func (c *call) onThisHost(path string) string {
	if strings.HasPrefix(path, "//") || strings.HasPrefix(path, `/\`) {
		return c.origin("", "") + path
	}
	return path
}

// withQuery appends the request's query to the target path of a redirect rule. As on AWS, the
// redirects for folders and objects do not keep the query.
func (c *call) withQuery(path string) string {
	switch {
	case c.target.RawQuery == "":
		return path
	case strings.Contains(path, "?"):
		return path + "&" + bucketconfig.EscapeURL(c.target.RawQuery)
	}
	return path + "?" + bucketconfig.EscapeURL(c.target.RawQuery)
}

// origin returns the scheme and host for an absolute redirect, with the request's own as defaults.
// In a relative redirect, a key that begins with a slash would be read as another host.
func (c *call) origin(protocol, host string) string {
	if protocol == "" {
		protocol = "http"
		if v := c.conditionValues("aws:securetransport"); len(v) == 1 && v[0] == "true" {
			protocol = "https"
		}
	}
	return protocol + "://" + cmp.Or(host, c.target.Host)
}

func (c *call) sendRedirect(status int, location string) {
	c.Set("Location", location)
	c.SendEmpty(status)
}

// Fail implements request.Handler. It sends the error as an HTML page.
func (c *websiteCall) Fail(err error) {
	e := c.s3Error(err)
	if e.Status == http.StatusNotModified {
		c.call.Fail(err)
		return
	}
	c.BeginError(err, e)
	c.EndError()
	title := fmt.Sprintf("%d %s", e.Status, http.StatusText(e.Status))
	body := fmt.Appendf(nil, "<!DOCTYPE html>\n<html><head><title>%s</title></head>\n<body>\n<h1>%[1]s</h1>\n<ul>\n<li>Code: %s</li>\n<li>Message: %s</li>\n",
		title, html.EscapeString(string(e.Code)), html.EscapeString(e.Message))
	for _, f := range e.Fields {
		body = fmt.Appendf(body, "<li>%s: %s</li>\n", html.EscapeString(f.Name), html.EscapeString(f.Value))
	}
	body = fmt.Appendf(body, "<li>RequestId: %s</li>\n</ul>\n</body></html>\n", c.ID)
	c.Header()["X-Content-Type-Options"] = []string{"nosniff"}
	if c.HTTP.Method == http.MethodHead {
		c.Header()["Content-Type"] = htmlType
		c.WriteHeader(e.Status)
		return
	}
	c.SendAs(htmlType, e.Status, body)
}

var htmlType = []string{"text/html; charset=utf-8"}
