package s3client

import (
	"bytes"
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"time"

	smithytime "github.com/aws/smithy-go/time"

	"minikv/internal/lazyregexp"
)

// Properties reads and writes the subresources (such as tags and retention) of one object or of the
// bucket. A server omits a property from its response to HEAD if the credentials may not read it,
// so only the subresource shows reliably that a property is not set.
type Properties struct {
	bucket *Bucket
	of     Entry
	header http.Header
}

// Properties returns the accessor for the subresources of an object. The Entry needs the object's
// key and ETag, and its version unless it is the current one. The zero Entry stands for the bucket.
// The headers h are sent with each write.
func (b *Bucket) Properties(of Entry, h http.Header) Properties { return Properties{b, of, h} }

// alternativeRoot matches the root element names that other servers use instead of the names that
// AWS uses.
var alternativeRoot = lazyregexp.New(`(Configuration|Output|Result|Response|Retention|LegalHold)$`)

// Read returns the text of a subresource, or nil if it is not set. It returns ErrUnsupported if the
// server does not implement the subresource. That includes servers that ignore the query parameter
// and send the object or a listing.
//
// Some servers say so for a bucket's subresource only with a general status 400, which can hide a
// setting that exists. Refused then reports it as a Setting.
func (p Properties) Read(ctx context.Context, name string) ([]byte, error) {
	f, known := feature{objectProperty, name}, &p.bucket.known
	if p.of.Key == "" {
		f.kind = Setting
	}
	text, err := p.get(ctx, name)
	if p.isVagueRefusal(err) {
		text, err = p.get(ctx, name)
	}
	switch code := Code(err); {
	case err == nil:
		known.learn(f, true)
		return text, nil
	case code == "NoSuchKey" && p.of.Key != "", code == "NoSuchVersion", code == "NoSuchBucket":
	case Status(err) == http.StatusNotFound, code == "NoSuchObjectLockConfiguration", code == "InvalidBucketObjectLockConfiguration",
		code == "InvalidRequest" && p.of.Key != "": // returned if the bucket has no object lock
		return nil, nil
	case known.has(f) && Status(err) != http.StatusMethodNotAllowed: // It has been read before.
	case p.isVagueRefusal(err):
		known.learn(f, false)
		err = ErrUnsupported
	case unsupported(err):
		err = ErrUnsupported
	}
	return nil, err
}

func (p Properties) isVagueRefusal(err error) bool {
	code := Code(err)
	return p.of.Key == "" && (code == "InvalidArgument" || code == "InvalidRequest" || code == "InvalidURI")
}

func (p Properties) get(ctx context.Context, name string) (text []byte, err error) {
	q := Request{Method: http.MethodGet, Key: p.of.Key, Query: VersionQuery(name, p.of.Version)}
	err = p.bucket.roundTrip(ctx, q, func(resp *http.Response) (err error) {
		if etag := PlainETag(resp.Header.Get("Etag")); etag != "" && etag == p.of.ETag {
			return ErrUnsupported
		}
		if text, err = readBody(resp); p.of.Key == "" && objectsRoot.MatchString(rootOf(text)) {
			return ErrUnsupported
		}
		return err
	})
	return text, err
}

// Decode reads an XML subresource and decodes it into the value into. root is the name of its root
// element on AWS. Decode leaves into unchanged if the subresource is not set.
func (p Properties) Decode(ctx context.Context, name, root string, into any) error {
	text, err := p.Read(ctx, name)
	if err != nil || len(bytes.TrimSpace(text)) == 0 {
		return err
	}
	found := rootOf(text)
	knownRoot := found == root || alternativeRoot.MatchString(found)
	if !knownRoot || xml.Unmarshal(text, into) != nil {
		return p.bucket.Client.Garbled("a "+root+" document", text)
	}
	return nil
}

func (p Properties) write(ctx context.Context, name, root string, document any, h http.Header) error {
	var body bytes.Buffer
	start := xml.StartElement{Name: xml.Name{Space: "http://s3.amazonaws.com/doc/2006-03-01/", Local: root}}
	if err := xml.NewEncoder(&body).EncodeElement(document, start); err != nil {
		return err
	}
	return p.change(ctx, Request{Method: http.MethodPut, Header: h, Body: body.String()}, name)
}

// change writes or deletes a subresource. The error wraps ErrUnsupported if the server does not
// implement that.
func (p Properties) change(ctx context.Context, q Request, name string) error {
	q.Key, q.Query = p.of.Key, VersionQuery(name, p.of.Version)
	q.Header = mergeHeaders(p.header, q.Header)
	_, err := p.bucket.Change(ctx, q)
	return markUnsupported(err)
}

// Tag is a tag of an object.
type Tag struct{ Key, Value string }

type tagging struct {
	Tags []Tag `xml:"TagSet>Tag"`
}

// Tags reads the tags.
func (p Properties) Tags(ctx context.Context) ([]Tag, error) {
	var doc tagging
	err := p.Decode(ctx, "tagging", "Tagging", &doc)
	return doc.Tags, err
}

// SetTags replaces the tags.
func (p Properties) SetTags(ctx context.Context, tags []Tag) error {
	if len(tags) > 0 {
		return p.write(ctx, "tagging", "Tagging", tagging{tags}, nil)
	}
	return p.change(ctx, Request{Method: http.MethodDelete}, "tagging")
}

// Retention is the retention period of a version. The zero value means that the version has none.
type Retention struct {
	Mode  string // GOVERNANCE or COMPLIANCE
	Until time.Time
}

type retention struct {
	Mode            string `xml:",omitempty"`
	RetainUntilDate string `xml:",omitempty"`
}

// Retention reads the retention period.
func (p Properties) Retention(ctx context.Context) (Retention, error) {
	var doc retention
	if err := p.Decode(ctx, "retention", "Retention", &doc); err != nil || doc.Mode == "" {
		return Retention{}, err
	}
	until, err := smithytime.ParseDateTime(doc.RetainUntilDate)
	knownMode := doc.Mode == "GOVERNANCE" || doc.Mode == "COMPLIANCE"
	if err != nil || !knownMode {
		return Retention{}, p.bucket.Client.Garbled("a retention period", fmt.Append(nil, doc))
	}
	return Retention{doc.Mode, until}, nil
}

// SetRetention replaces the retention period. bypass must be true to weaken a retention in
// GOVERNANCE mode.
func (p Properties) SetRetention(ctx context.Context, r Retention, bypass bool) error {
	doc, h := retention{Mode: r.Mode}, http.Header{}
	if r.Mode != "" {
		doc.RetainUntilDate = smithytime.FormatDateTime(r.Until)
	}
	if bypass {
		h.Set("X-Amz-Bypass-Governance-Retention", "true")
	}
	return p.write(ctx, "retention", "Retention", doc, h)
}

type legalHold struct{ Status string }

// LegalHold reports whether the version has a legal hold.
func (p Properties) LegalHold(ctx context.Context) (bool, error) {
	var doc legalHold
	err := p.Decode(ctx, "legal-hold", "LegalHold", &doc)
	return doc.Status == "ON", err
}

// SetLegalHold places or lifts the legal hold.
func (p Properties) SetLegalHold(ctx context.Context, on bool) error {
	return p.write(ctx, "legal-hold", "LegalHold", legalHold{map[bool]string{true: "ON", false: "OFF"}[on]}, nil)
}
