package s3api

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"strings"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/gateway/internal/s3port"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/sigv4"
)

// Website is the protocol of static websites: of requests to BUCKET.DOMAIN for one of the website
// domains. Everybody is anonymous there, whatever is sent along, and errors are HTML pages.
func (s *Server) Website() s3port.Protocol {
	return s3port.Protocol{Matches: s.isWebsite, New: func() s3port.Handler { return &websiteCall{call{s: s}} }}
}

func (s *Server) isWebsite(p *s3port.Port, r *http.Request) bool {
	if len(s.sites) == 0 {
		return false
	}
	t, err := s3.ParseTarget(r.RequestURI, p.Host(r), s.sites)
	if err != nil || !t.VirtualHost { // the API refuses a bad target with the same words
		return false
	}
	// Of a domain below another one the longer counts.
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
	return c.servePage()
}

// servePage answers with the page of the request's path, or sends the browser elsewhere.
func (c *call) servePage() (err error) {
	if c.HTTP.Method != http.MethodGet && c.HTTP.Method != http.MethodHead {
		return s3.NewError(s3.CodeMethodNotAllowed, "").With("Method", c.HTTP.Method).WithHeader("Allow", "GET, HEAD")
	}
	if c.bucket, err = object.ParseBucket(c.target.Bucket); err != nil {
		return s3.NewError(s3.CodeNoSuchBucket, "").With("BucketName", c.target.Bucket)
	}
	set, err := c.s.objects.Documents(c.HTTP.Context(), objects.Ask{Who: iam.Service, Action: iam.GetBucketWebsite, Bucket: c.bucket, Terms: &c.Terms})
	if err != nil {
		return err
	}
	if c.Terms.RequesterPays { // no visitor can, not for a redirect either
		return s3.NewError(s3.CodeAccessDenied, "")
	}
	site, ok := set["website"].(*documents.Website)
	if !ok {
		return s3.NewError(s3.CodeNoSuchWebsiteConfiguration, "").With("BucketName", string(c.bucket))
	}
	asked := c.target.Key
	if site.All != nil {
		c.redirect(site.All, c.withQuery(documents.EscapeKey(asked)))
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
	c.target.Key = key // for the logs
	err = c.sendPage(key, 0)
	if err == nil || c.Status != 0 {
		return err
	}
	savedTrail := c.Trail // what else is looked for is not what the visitor asked for
	defer func() { c.Trail = savedTrail }()
	e := c.s3Error(err)
	if e.Status == http.StatusNotModified || e.Status == http.StatusPreconditionFailed || e.Status == http.StatusRequestedRangeNotSatisfiable {
		return err
	}
	if key == asked && (e.Status == http.StatusNotFound || e.Status == http.StatusForbidden) && c.isPublicObject(key+"/"+site.Index) {
		c.sendRedirect(http.StatusFound, c.onThisHost("/"+documents.EscapeKey(key+"/")))
		return nil
	}
	if rule := site.Rule(asked, e.Status); rule != nil {
		c.redirect(&rule.To, c.withQuery(rule.NewPath(asked)))
		return nil
	}
	if site.Error != "" && e.Status < 500 && c.sendPage(site.Error, e.Status) == nil {
		c.Code, c.Cause = string(e.Code), err
		return nil
	}
	return err
}

// sendPage answers with an object. With a status the answer is an error's: all of the object, and
// no condition counts.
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
		default: // objects in buckets from before format level 10 keep their response headers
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

// isPublicObject says whether everybody may read such an object.
func (c *call) isPublicObject(key string) bool {
	ask := c.ask()
	var err error
	if ask.Key, err = object.ParseKey(key); err != nil {
		return false
	}
	obj, err := c.s.objects.Stat(c.HTTP.Context(), ask, objects.GetRequest{ReadOptions: payload.ReadOptions{}})
	return err == nil && obj.Row != nil && !obj.Row.DeleteMarker
}

// redirect sends the browser to an escaped path, on this host or the one that the redirect names.
func (c *call) redirect(to *documents.SiteRedirect, path string) {
	c.sendRedirect(cmp.Or(to.Status, http.StatusMovedPermanently), c.origin(to.Protocol, to.Host)+"/"+path)
}

// onThisHost is the Location of a path of this website. It has no host, so that it is also right
// behind a CDN or proxy, unless browsers would take the beginning of the path for a host.
func (c *call) onThisHost(path string) string {
	if strings.HasPrefix(path, "//") || strings.HasPrefix(path, `/\`) {
		return c.origin("", "") + path
	}
	return path
}

// withQuery appends the request's query to where a rule leads. Redirects of folders and
// objects lose it, as on AWS.
func (c *call) withQuery(path string) string {
	switch {
	case c.target.RawQuery == "":
		return path
	case strings.Contains(path, "?"):
		return path + "&" + documents.EscapeURL(c.target.RawQuery)
	}
	return path + "?" + documents.EscapeURL(c.target.RawQuery)
}

// origin begins an absolute URL: after a relative one, a key that begins with a slash
// would name another host.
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

// Fail implements request.Handler: it answers with an error as a page.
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
