//go:build e2e && long

package miniofolder

import (
	"encoding/xml"
	"fmt"
	"hash/crc32"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// answers is what a server says about all its data.
type answers struct {
	keys   map[string][]version // by "BUCKET/KEY", newest first
	others map[string]string    // listings, settings and reads without a version id, by request
}

// listed is an entry of a listing.
type listed struct {
	XMLName           xml.Name
	Key, Prefix, ETag string
	ID                string `xml:"VersionId"`
	LastModified      time.Time
	Size              int64
	IsLatest          bool
}

func (l listed) isMarker() bool { return l.XMLName.Local == "DeleteMarker" }

// version has the properties of a version by name, so that a difference is easy to read.
type version map[string]string

// newVersion keeps whole seconds, because the listings of minikv have no more, like those of AWS.
func newVersion(id string, marker bool, modified time.Time, etag string, size int64) version {
	v := version{"id": id, "modified": modified.UTC().Truncate(time.Second).String()}
	if !marker {
		v["etag"], v["size"] = strings.Trim(etag, `"`), fmt.Sprint(size)
	}
	return v
}

var comparedHeaders = regexp.MustCompile(`^(Content-(Type|Encoding|Language|Disposition)|Cache-Control|Expires|` +
	`X-Amz-(Meta-.*|Storage-Class|Object-Lock-.*|Checksum-(Crc|Sha).*|Server-Side-Encryption(-Aws-Kms-Key-Id)?))$`)

func (v version) addHeaders(h http.Header) {
	for name := range h {
		value := h.Get(name)
		if date, err := time.Parse(time.RFC3339, value); err == nil {
			value = date.UTC().String()
		}
		// Not every release returns these, so requireCompositeChecksum checks them.
		composite := strings.HasPrefix(name, "X-Amz-Checksum-") && strings.Contains(value, "-")
		if comparedHeaders.MatchString(name) && !composite && value != "" && value != "STANDARD" {
			v[name] = value
			if strings.HasSuffix(name, "Key-Id") {
				v[name] = "present" // Each server has its own form of ARN.
			}
		}
	}
}

// addRanges adds the hashes of ranges across the boundaries of packages, blocks and parts.
func (v version) addRanges(size int64, read func(offset, length int64) []byte) {
	for _, offset := range []int64{64<<10 - 3, 1<<20 - 3, harness.PartMin - 3, size - size/10 - 1} {
		if offset > 0 && offset < size {
			v[fmt.Sprint("range ", offset)] = hashOf(read(offset, min(size-offset, 70_000)))
		}
	}
}

func hashOf(data []byte) string {
	return fmt.Sprintf("%d bytes %08x", len(data), crc32.ChecksumIEEE(data))
}

// list returns all pages of a listing of versions, or of one with list-type=2.
func (c client) list(target string) (all []listed) {
	c.t.Helper()
	unescape := func(s string) string {
		s, err := url.QueryUnescape(s)
		require.NoError(c.t, err)
		return s
	}
	for next := ""; ; {
		var page struct {
			IsTruncated                          bool
			NextKeyMarker, NextContinuationToken string
			NextID                               string   `xml:"NextVersionIdMarker"`
			Entries                              []listed `xml:",any"`
		}
		c.decode(c.must("GET", target+"&encoding-type=url"+next, nil), &page)
		for _, e := range page.Entries {
			if e.Key = unescape(e.Key + e.Prefix); e.Key != "" {
				all = append(all, e)
			}
		}
		if !page.IsTruncated {
			slices.SortStableFunc(all, func(a, b listed) int { return strings.Compare(a.Key, b.Key) })
			return all
		}
		next = "&key-marker=" + escape(unescape(page.NextKeyMarker))
		if page.NextID != "" {
			next += "&version-id-marker=" + page.NextID
		}
		if page.NextContinuationToken != "" {
			next = "&continuation-token=" + escape(page.NextContinuationToken)
		}
	}
}

func (c client) buckets() []string {
	var all struct {
		Names []string `xml:"Buckets>Bucket>Name"`
	}
	c.decode(c.must("GET", "", nil), &all)
	return slices.DeleteFunc(all.Names, func(name string) bool { return name == "minikv" }) // of the REST API
}

func (c client) tags(target string) string {
	var set struct {
		Tags []struct{ Key, Value string } `xml:"TagSet>Tag"`
	}
	c.decode(c.must("GET", target+"&tagging", nil), &set)
	tags := url.Values{}
	for _, tag := range set.Tags {
		tags.Add(tag.Key, tag.Value)
	}
	return tags.Encode()
}

func (c client) version(path string, e listed) version {
	v, target := newVersion(e.ID, e.isMarker(), e.LastModified, e.ETag, e.Size), path+"?versionId="+e.ID
	if e.isMarker() {
		return v
	}
	r := c.must("GET", target, nil, "X-Amz-Checksum-Mode: ENABLED")
	assert.Equal(c.t, e.ETag, r.header.Get("ETag"), target)
	v["data"], v["tags"] = hashOf(r.body), c.tags(target)
	v.addHeaders(r.header)
	v.addRanges(e.Size, func(offset, length int64) []byte {
		return c.must("GET", target, nil, fmt.Sprintf("Range: bytes=%d-%d", offset, offset+length-1)).body
	})
	if strings.Contains(e.ETag, "-") && e.Size > 0 {
		v["first part"] = c.must("HEAD", target+"&partNumber=1", nil).header.Get("Content-Length")
	}
	return v
}

// xmlValue matches an element that has only text.
var xmlValue = regexp.MustCompile(`<\w+>[^<]+`)

// record asks MinIO for everything.
func (c client) record() answers { return c.recordInPages(1000) }

func (c client) recordInPages(size int) answers {
	a, limit := answers{map[string][]version{}, map[string]string{}}, fmt.Sprint("&max-keys=", size)
	for _, bucket := range c.buckets() {
		a.others[bucket] = "exists"
		for _, e := range c.list(bucket + "?versions" + limit) {
			path := bucket + "/" + e.Key
			assert.Equal(c.t, a.keys[path] == nil, e.IsLatest, "%q %s", path, e.ID)
			a.keys[path] = append(a.keys[path], c.version(path, e))
			if e.IsLatest {
				r := c.send("HEAD", path, nil)
				a.others[path] = fmt.Sprint(r.status)
				// For an encrypted key with a final slash, MinIO's HEAD shows the sealed ETag.
				if r.status == http.StatusOK && !strings.HasSuffix(path, "/") {
					a.others[path] = r.versionID() + r.header.Get("ETag") + r.header.Get("Last-Modified")
				}
			}
		}
		for _, query := range []string{"?list-type=2", "?list-type=2&delimiter=%2F&prefix=dir%2F", "?versions&delimiter=%2F"} {
			for _, e := range c.list(bucket + query + limit) {
				a.others[bucket+query] += fmt.Sprintln(e.Key, newVersion(e.ID, e.isMarker(), e.LastModified, e.ETag, e.Size))
			}
		}
		for _, setting := range []string{"?versioning", "?object-lock", "?lifecycle", "?tagging"} {
			if r := c.send("GET", bucket+setting, nil); r.status != http.StatusNotFound {
				a.others[bucket+setting] = fmt.Sprint(slices.Sorted(slices.Values(xmlValue.FindAllString(string(r.body), -1))))
			}
		}
	}
	return a
}

// requireFrom requires the same answers from minikv, whose listings it reads in small pages.
func (a answers) requireFrom(t *testing.T, n *harness.Node) {
	t.Helper()
	got := rootClient(t, n).recordInPages(7)
	assertSame(t, a.keys, got.keys)
	assertSame(t, a.others, got.others)
	if t.Failed() {
		t.FailNow()
	}
}

// assertSame reports the first few entries that differ.
func assertSame[V any](t *testing.T, want, got map[string]V) {
	t.Helper()
	both, differences := maps.Clone(want), 0
	maps.Copy(both, got)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if differences < 8 && !assert.Equal(t, want[name], got[name], "%q, with -folder.seed %d", name, *seed) {
			differences++
		}
	}
}
