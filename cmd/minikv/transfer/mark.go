package transfer

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"maps"
	"net/url"
	"strconv"
	"strings"
)

// Names of the metadata that a copy has in addition to its own.
const (
	markName = "minikv-import"
	timeName = "mtime" // as rclone has it: seconds since 1970
)

// metadataMax is what S3 takes, in bytes of names and values.
const metadataMax = 2048

// A mark is the value of markName: "ETAG KEY FIELDS". ETAG is that of the source, and KEY a hash of
// the key, because a client's copy of the object carries the mark along. FIELDS is a query string
// with the fields below and, under its code, a digest of each property as it was written. Marks
// written by earlier versions have no FIELDS, so their source is unknown.
const (
	fieldSource  = "S" // see sourceID
	fieldVersion = "V" // digest of the version id at the source
	fieldSize    = "N"
	fieldETag    = "E" // digest of the ETag that the copy gets; absent if that cannot be predicted
	fieldNonce   = "U" // differs for each copy
)

// noETag stands for the ETag of a file that has none.
const noETag = "-"

// provenance is a parsed mark. The zero value means that the object was not copied to this key.
type provenance struct {
	text, etag string
	fields     url.Values
}

func (m provenance) source() string { return m.fields.Get(fieldSource) }

// digest is a short hash of a value, or "" for "". 48 bits make an accidental match negligible.
func digest(value string) string {
	if value == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(value))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

// markPrefix returns the first two parts of a mark.
func markPrefix(e Entry) string {
	sum := sha256.Sum256([]byte(e.Key))
	return e.ETag + " " + hex.EncodeToString(sum[:8])
}

func markOf(o *Object) provenance {
	text := o.Metadata[markName]
	etag, _, _ := strings.Cut(text, " ")
	rest, ok := strings.CutPrefix(text, markPrefix(Entry{Key: o.Key, ETag: etag}))
	fields, err := url.ParseQuery(strings.TrimSpace(rest))
	if !ok || err != nil {
		return provenance{}
	}
	if etag == noETag {
		etag = ""
	}
	return provenance{text, etag, fields}
}

// markedMetadata returns the metadata to write: the object's own, its time and its mark, as far as
// they fit. It also stores the mark in o.mark.
func markedMetadata(o *Object) map[string]string {
	m, size := map[string]string{}, 0
	maps.Copy(m, o.Metadata)
	delete(m, markName)
	for name, value := range m {
		size += len(name) + len(value)
	}
	add := func(name, value string) {
		if m[name] == "" && size+len(name)+len(value) <= metadataMax {
			m[name] = value
			size += len(name) + len(value)
		}
	}
	if !o.Modified.IsZero() {
		add(timeName, strconv.FormatFloat(float64(o.Modified.UnixMilli())/1000, 'f', -1, 64))
	}
	written, fields := *o, url.Values{}
	written.Metadata = m
	set := func(name, value string) {
		if value != "" {
			fields.Set(name, value)
		}
	}
	set(fieldSource, o.source)
	set(fieldNonce, o.nonce)
	set(fieldVersion, digest(o.Version))
	set(fieldSize, strconv.FormatInt(o.Size, 10))
	if !o.Odd {
		set(fieldETag, digest(o.ETag))
	}
	for _, prop := range properties {
		if of := prop.object; of != nil && of.value != nil {
			set(of.code, digest(of.value(&written)))
		}
	}
	etag := o.listedETag
	if etag == "" {
		etag = noETag
	}
	o.mark = markPrefix(Entry{Key: o.Key, ETag: etag}) + " " + fields.Encode()
	add(markName, o.mark)
	return m
}

// sourceID identifies a bucket of a store in marks and records.
func sourceID(s Store, bucket string) string {
	if f, ok := s.(*Folder); ok {
		return digest(f.absolutePath(bucket))
	}
	address := strings.ToLower(s.String())
	if server, ok := s.(*S3); ok && server.client.IsAWS() { // each region's address reaches the same bucket
		address = "amazonaws.com"
	}
	address = strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://")
	address = strings.TrimSuffix(strings.TrimSuffix(address, ":443"), ":80")
	return digest(address + "/" + bucket)
}

// isIntactCopy reports that an object of the target still has the bytes that a transfer wrote. A
// client may have replaced them and kept the metadata.
func (r *run) isIntactCopy(p *pair, dst *Object) bool {
	m := markOf(dst)
	switch {
	case m.text == "" || dst.ETag == "":
		return false
	case m.source() == "":
		return m.etag == dst.ETag
	case m.fields.Get(fieldSize) != strconv.FormatInt(dst.Size, 10):
		return false
	case m.fields.Get(fieldETag) == digest(dst.ETag):
		return true
	}
	if etag, known := p.record.recall(dst.Key, m.text, factETag); known {
		return etag == digest(dst.ETag)
	}
	to, ok := r.to.(*S3)
	return !m.fields.Has(fieldETag) || dst.Odd || ok && to.product() != productMinikv
}

// isReplaceableCopy reports that an object of the target is an intact copy that this run may
// replace.
func (r *run) isReplaceableCopy(p *pair, dst *Object) bool {
	source := markOf(dst).source()
	return r.isIntactCopy(p, dst) && (source == p.source || source == "" || dst.file != "")
}

// isDeletableCopy reports that an object of the target was copied from this source, and that no
// client has written it since.
func (r *run) isDeletableCopy(p *pair, dst *Object) bool {
	m := markOf(dst)
	for _, prop := range properties {
		of := prop.object
		if of != nil && of.value != nil && of.write == nil && !of.optional && m.fields.Get(of.code) != digest(of.value(dst)) {
			return false
		}
	}
	return m.source() != "" && m.source() == p.source && r.isIntactCopy(p, dst)
}
