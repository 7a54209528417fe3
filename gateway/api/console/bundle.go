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

// pagePolicy is the Content-Security-Policy of the console's page. It allows scripts only by nonce,
// because 'self' would include the stored objects that the REST port serves.
const pagePolicy = "default-src 'none'; base-uri 'none'; frame-ancestors 'none'; " +
	"script-src 'nonce-{{nonce}}' 'strict-dynamic'; style-src 'self' 'nonce-{{nonce}}'; img-src 'self' data:; " +
	"media-src 'self'; font-src 'self'; frame-src 'self'; worker-src 'self'; form-action 'self'; connect-src 'self'"

const noncePlaceholder = "{{nonce}}"

// fileTypes maps the extensions of the bundle's files to content types. Package mime is not used,
// because its results depend on the machine.
var fileTypes = map[string]string{
	".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8", ".txt": "text/plain; charset=utf-8",
	".svg": "image/svg+xml", ".png": "image/png", ".woff2": "font/woff2", ".json": "application/json", ".map": "application/json",
}

// bundle caches the gzip-compressed static files of the console. The cache cannot outgrow the
// embedded files, so it needs no eviction.
type bundle struct {
	compressed sync.Map // maps a file's name to a func() []byte that returns the data
}

// gzip returns the compressed content of a file. Each file is compressed only once, on first use.
func (b *bundle) gzip(name string, content []byte) []byte {
	compress, _ := b.compressed.LoadOrStore(name, sync.OnceValue(func() []byte {
		var out bytes.Buffer
		w, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // fails only for an invalid level
		_, _ = w.Write(content)                                 // writes to a bytes.Buffer cannot fail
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
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'unsafe-inline'") // applies to web workers and SVG icons
	h.Set("Cache-Control", "no-cache")
	if strings.HasPrefix(c.path, "assets/") && !bundleChanges { // the names of assets contain a hash of their content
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
	h.Set("Referrer-Policy", "same-origin") // pageURL needs the Referer header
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
