package console

import (
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/base64"
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"

	"minikv/gateway/api/adminapi"
	"minikv/gateway/s3"
	"minikv/gateway/server/request"
	"minikv/internal/memlimit"
	"minikv/internal/object"
)

const (
	downloadPath = "download"
	// compressorBytes is the memory for compressing a ticket.
	compressorBytes = 1 << 20
	// inflationMax is the highest ratio by which DEFLATE compresses.
	inflationMax = 1032
	// ticketURLMax is the length of the longest ticket that is put into a URL. It keeps the request
	// line within the 8 KiB that proxies allow.
	ticketURLMax  = 6 << 10
	labelBytesMax = 4 << 10 // see ticket.labelBytes
)

// selectionMax returns the maximum size in bytes of a request for the objects/zip operation. A
// download copies it many times, so it follows the memory limit.
func selectionMax() int64 { return memlimit.Cap(4<<20, 128) }

// A ticket describes one download. Images, media players and links cannot send the proof header, so
// the page first requests a URL that contains a signed ticket. That URL works only together with
// the cookie of the same session, and the API still authorizes each request for it.
type ticket struct {
	Bucket    string `json:"bucket,omitempty"`
	Key       string `json:"key,omitempty"`
	VersionID string `json:"version_id,omitempty"`
	Mode      string `json:"mode,omitempty"` // "show" or "save"; only for a single object

	Zip *struct {
		Keys     []string `json:"keys,omitempty"`
		Prefixes []string `json:"prefixes,omitempty"`
		Base     string   `json:"base,omitempty"`
		Name     string   `json:"name,omitempty"`
	} `json:"zip,omitempty"`
	Backup *struct {
		Name string `json:"name"`
	} `json:"backup,omitempty"`
}

// signedTicket is a ticket together with the content type that the server has chosen for it.
type signedTicket struct {
	ticket
	ShowAs string `json:"show_as,omitempty"` // a content type from previewTypes, or empty
	// ETag gives each content of a key its own URL, because a browser reuses the images of a page.
	ETag string `json:"etag,omitempty"`
}

type ticketResponse struct {
	URL  string `json:"url"`
	Type string `json:"type,omitempty"` // image, video, audio or pdf
	// Form holds the fields to POST to URL, if the ticket is too long to be part of the URL.
	Form map[string]string `json:"form,omitempty"`
}

// labelBytes returns the size of the fields that stay in memory during a download, except the key.
func (t *ticket) labelBytes() int {
	n := len(t.Bucket) + len(t.VersionID) + len(t.Mode)
	if t.Zip != nil {
		n += len(t.Zip.Name)
	}
	if t.Backup != nil {
		n += len(t.Backup.Name)
	}
	return n
}

func (t *ticket) validate() error {
	// A ticket is for exactly one of three downloads: one object, a zip archive or a backup.
	one := t.Key != "" || t.Mode != "" || t.VersionID != ""
	switch {
	case t.labelBytes() > labelBytesMax:
		return badRequest("The names and the version ID have more than %d bytes.", labelBytesMax)
	case t.Backup != nil && t.Zip == nil && !one && t.Bucket == "":
		return nil
	case t.Backup != nil || one == (t.Zip != nil):
		return badRequest("A ticket needs exactly one of key, zip and backup.")
	case t.Zip != nil && len(t.Zip.Keys)+len(t.Zip.Prefixes) == 0:
		return badRequest("zip needs keys or prefixes.")
	case one && t.Mode != "show" && t.Mode != "save":
		return badRequest("mode is %q; allowed: show or save.", t.Mode)
	}
	if _, _, alias := object.CutAlias(t.Bucket); !alias {
		if _, err := s3.CheckBucket(t.Bucket); err != nil {
			return err
		}
	}
	if !one {
		return nil
	}
	_, err := s3.CheckKey(t.Key)
	return err
}

func (c *call) issueTicket() error {
	c.Operation = "console-ticket"
	u, err := c.authenticate(c.HTTP.Context())
	if err != nil {
		return err
	}
	c.Account = u.found.Account
	body, err := c.readBody(selectionMax(), compressorBytes)
	if err != nil {
		return err
	}
	var t signedTicket
	if err := decodeJSON(body, &t.ticket); err != nil {
		return err
	}
	if err := t.validate(); err != nil {
		return err
	}
	var response ticketResponse
	if t.Key != "" {
		stored, err := c.headObject(u, &t.ticket)
		if err != nil {
			return err
		}
		storedType := stored.Get("Content-Type")
		t.ETag = headerValue(stored, "ETag")
		if t.Mode == "show" {
			if t.ShowAs, response.Type = previewType(storedType, t.Key); t.ShowAs == "" {
				return badRequest("An object of type %q cannot be shown as an image, video, audio or PDF. Download it instead.", storedType)
			}
		}
	}
	text := t.encode()
	query := url.Values{"session": {u.binding.String()}, "signature": {u.sign("ticket", text)}}
	if len(text) > ticketURLMax {
		response.Form = map[string]string{"ticket": text}
	} else {
		query.Set("ticket", text)
	}
	response.URL = downloadPath + "?" + query.Encode()
	return c.sendJSON(http.StatusOK, response)
}

func marshal(v any) []byte {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // cannot fail, because callers pass only strings and lists of strings
	return out.Bytes()
}

func (t *signedTicket) encode() string {
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, flate.DefaultCompression) // fails only for an invalid level
	_, _ = w.Write(marshal(t))                              // writes to a bytes.Buffer cannot fail
	_ = w.Close()
	return base64URL.EncodeToString(out.Bytes())
}

var errMalformedTicket = badRequest("The ticket is malformed.")

// decodeTicket decodes and validates a ticket. A valid signature does not make a ticket
// trustworthy, because users know their secret keys and can sign their own tickets.
func decodeTicket(text string) (*signedTicket, error) {
	compressed := base64.NewDecoder(base64URL, strings.NewReader(text))
	plain, err := io.ReadAll(io.LimitReader(flate.NewReader(compressed), 2*selectionMax()))
	if err != nil {
		return nil, errMalformedTicket
	}
	if err := request.CheckElements(plain); err != nil {
		return nil, err
	}
	t := new(signedTicket)
	err = json.Unmarshal(plain, t)
	if listed, _ := previewType(t.ShowAs, ""); err != nil || listed != t.ShowAs {
		return nil, errMalformedTicket
	}
	return t, t.validate()
}

// objectRequest returns the S3 request for the object of a ticket.
func (c *call) objectRequest(u *user, t *ticket) (*http.Request, error) {
	query := ""
	if t.VersionID != "" {
		query = "versionId=" + url.QueryEscape(t.VersionID)
	}
	r, err := c.apiRequest(u, objectPath(t.Bucket, t.Key), query)
	if err == nil {
		setBody(r, nil)
	}
	return r, err
}

func setBody(r *http.Request, body []byte) {
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.ContentLength = int64(len(body))
	r.TransferEncoding = nil
	r.Header.Set("Content-Length", strconv.Itoa(len(body)))
	r.Header.Del("Content-Type")
}

// headObject returns the headers of a ticket's object. Checking the object in advance
// also lets the page show an error, which it could not see once the browser has begun the download.
func (c *call) headObject(u *user, t *ticket) (http.Header, error) {
	r, err := c.objectRequest(u, t)
	if err != nil {
		return nil, err
	}
	r.Method = http.MethodHead
	head := &headResponse{header: http.Header{}}
	if err := c.serveS3(head, r); err != nil {
		return nil, err
	}
	if head.status == http.StatusOK {
		return head.header, nil
	}
	f := failure{status: head.status}
	f.Code = headerValue(head.header, "x-minio-error-code")
	f.Message, _ = strconv.Unquote(headerValue(head.header, "x-minio-error-desc"))
	return nil, &f
}

// headerValue is like Header.Get, for a name that is not stored in its canonical form.
func headerValue(h http.Header, name string) string { return strings.Join(h[name], ", ") }

// headResponse is an http.ResponseWriter that records a response without a body.
type headResponse struct {
	header http.Header
	status int
}

func (h *headResponse) Header() http.Header         { return h.header }
func (h *headResponse) WriteHeader(status int)      { h.status = status }
func (h *headResponse) Write(p []byte) (int, error) { return len(p), nil }

// download verifies a ticket and serves the object, ZIP archive or backup that it describes.
func (c *call) download() error {
	method, query := c.HTTP.Method, c.HTTP.URL.Query()
	if method != http.MethodGet && method != http.MethodHead && method != http.MethodPost {
		return c.methodNotAllowed(http.MethodGet, http.MethodHead, http.MethodPost)
	}
	var ok bool
	if c.binding, ok = parseBinding(query.Get("session")); !ok {
		return errNotSignedIn
	}
	u, err := c.authenticate(c.HTTP.Context())
	if err != nil {
		return err
	}
	if u.found != nil {
		c.Account = u.found.Account
	}
	c.s.pipeline.Attach(&c.Request, c.exchange)
	defer c.ReleaseMemory()
	text, err := c.readTicket(query)
	if err != nil {
		return err
	}
	if method == http.MethodPost {
		method = http.MethodGet
	}
	if !u.verifySignature("ticket", text, query.Get("signature")) {
		return fail(http.StatusForbidden, "AccessDenied", "The download link is damaged or belongs to another session. Start the download again in the console.")
	}
	t, err := decodeTicket(text)
	switch {
	case err != nil:
		return err
	case t.Key != "":
		return c.downloadObject(u, t, method)
	case method == http.MethodHead:
		return c.methodNotAllowed(http.MethodGet, http.MethodPost)
	case t.Backup != nil:
		return c.downloadFromAdmin(u, "backup", nil, cmp.Or(t.Backup.Name, "minikv.backup"))
	}
	z := t.Zip
	body := marshal(map[string]any{"bucket": t.Bucket, "keys": z.Keys, "prefixes": z.Prefixes, "base": z.Base})
	return c.downloadFromAdmin(u, "objects/zip", body, cmp.Or(z.Name, t.Bucket+".zip"))
}

// readTicket returns the encoded ticket of a download, and reserves the memory for decoding it.
func (c *call) readTicket(query url.Values) (string, error) {
	limit := 2 * selectionMax()
	if c.HTTP.Method != http.MethodPost {
		text := query.Get("ticket")
		return text, c.Reserve(request.DecodedBytes(min(inflationMax*int64(len(text)), limit)))
	}
	body, err := c.readBody(limit, request.DecodedBytes(limit))
	return strings.TrimPrefix(string(body), "ticket="), err // base64url text needs no form decoding
}

func (c *call) downloadObject(u *user, t *signedTicket, method string) error {
	c.ReleaseMemory()
	r, err := c.objectRequest(u, &t.ticket)
	if err != nil {
		return err
	}
	r.Method = method
	return c.serveS3(c.apiResponse(func(h http.Header) {
		// Send an SVG as an attachment, so that opening its URL cannot run its scripts. An <img> element
		// still displays it.
		inline := t.ShowAs != "" && t.ShowAs != svgType
		setPresentation(h, cmp.Or(t.ShowAs, "application/octet-stream"), disposition(inline, path.Base(t.Key)))
		if t.ShowAs == pdfType { // browsers do not start their PDF viewer in a sandbox
			h.Set("Content-Security-Policy", "frame-ancestors 'self'")
		}
	}), r)
}

func (c *call) downloadFromAdmin(u *user, operation string, body []byte, name string) error {
	r, err := c.apiRequest(u, adminapi.Prefix+operation, "")
	if err != nil {
		return err
	}
	r.Method = http.MethodPost
	setBody(r, body)
	unread := bytes.NewReader(body)
	r.Body = io.NopCloser(unread)
	c.s.cfg.Admin.ServeHTTP(c.apiResponse(func(h http.Header) {
		unread.Reset(nil) // the download may take hours, and no longer needs the selection
		c.ReleaseMemory()
		h.Set("Content-Disposition", disposition(false, name))
	}), r)
	return nil
}

func disposition(inline bool, filename string) string {
	kind := "attachment"
	if inline {
		kind = "inline"
	}
	if strings.Contains(filename, "%") { // Browsers would decode it in the plain form.
		return kind + "; filename*=utf-8''" + strings.ReplaceAll(url.QueryEscape(filename), "+", "%20")
	}
	return mime.FormatMediaType(kind, map[string]string{"filename": filename})
}
