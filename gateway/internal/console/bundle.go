package console

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
)

// pagePolicy is the Content-Security-Policy of the page. Scripts are allowed by nonce only, since
// 'self' would include the objects that the REST port serves.
const pagePolicy = "default-src 'none'; base-uri 'none'; frame-ancestors 'none'; " +
	"script-src 'nonce-{{nonce}}' 'strict-dynamic'; style-src 'self' 'nonce-{{nonce}}'; img-src 'self' data:; " +
	"media-src 'self'; font-src 'self'; frame-src 'self'; worker-src 'self'; form-action 'self'; connect-src 'self'"

const noncePlaceholder = "{{nonce}}"

// fileTypes are the types of the bundle's files. Package mime would depend on the machine.
var fileTypes = map[string]string{
	".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".txt": "text/plain; charset=utf-8",
	".svg": "image/svg+xml", ".png": "image/png", ".woff2": "font/woff2", ".json": "application/json", ".map": "application/json",
}

// bundle holds the compressed files of the page. Its size is limited by that of the embedded files.
type bundle struct {
	compressed sync.Map // from a file's name to a func() []byte
}

// gzip compresses a file when it is first requested.
func (b *bundle) gzip(name string, content []byte) []byte {
	compress, _ := b.compressed.LoadOrStore(name, sync.OnceValue(func() []byte {
		var out bytes.Buffer
		w, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // the level is valid
		_, _ = w.Write(content)                                 // a buffer takes everything
		_ = w.Close()
		return out.Bytes()
	}))
	return compress.(func() []byte)()
}

func (c *call) serveFile() error {
	c.Quiet = true
	if c.path == "" || c.path == "index.html" {
		return c.servePage()
	}
	contentType := fileTypes[path.Ext(c.path)]
	content, err := fs.ReadFile(bundleFiles(), c.path)
	if err != nil || contentType == "" {
		return errNotFound
	}
	h := c.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'unsafe-inline'") // for workers and icons
	h.Set("Cache-Control", "no-cache")
	if strings.HasPrefix(c.path, "assets/") && !bundleChanges { // their names have a hash of their content
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	h.Set("Vary", "Accept-Encoding")
	if contentType != "font/woff2" && contentType != "image/png" && !bundleChanges && acceptsGzip(c.HTTP) {
		h.Set("Content-Encoding", "gzip")
		content = c.s.files.gzip(c.path, content)
	}
	c.send(http.StatusOK, contentType, content)
	return nil
}

func (c *call) servePage() error {
	page, err := fs.ReadFile(bundleFiles(), "index.html")
	if err != nil {
		return err
	}
	nonce := rand.Text()
	h := c.Header()
	h.Set("Content-Security-Policy", strings.ReplaceAll(pagePolicy, noncePlaceholder, nonce))
	h.Set("Referrer-Policy", "same-origin") // see pageURL
	c.send(http.StatusOK, "text/html; charset=utf-8", bytes.ReplaceAll(page, []byte(noncePlaceholder), []byte(nonce)))
	return nil
}

func acceptsGzip(r *http.Request) bool {
	for entry := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if coding, weight, _ := strings.Cut(strings.ReplaceAll(entry, " ", ""), ";q="); coding == "gzip" {
			q, err := strconv.ParseFloat(weight, 64)
			return err != nil || q > 0
		}
	}
	return false
}
