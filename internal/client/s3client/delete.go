package s3client

import (
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"unicode"
)

// DeleteManyMax is S3's limit on the keys in one DeleteObjects request.
const DeleteManyMax = 1000

// Deletion names a version to delete, or the current object if Version is empty.
type Deletion struct {
	Key, Version string
	// Seen, unless nil, has the ETag, size and time that the object must still have. Some servers
	// ignore these conditions without an error.
	Seen *Entry
}

// DeleteOne deletes with DeleteObject.
func (b *Bucket) DeleteOne(ctx context.Context, d Deletion) error {
	if d.Seen == nil {
		_, err := b.Delete(ctx, d.Key, d.Version, Condition{}, nil)
		return err
	}
	_, err := b.Delete(ctx, d.Key, d.Version, Condition{ETag: d.Seen.ETag}, http.Header{
		"X-Amz-If-Match-Last-Modified-Time": {d.Seen.Modified.UTC().Format(http.TimeFormat)},
		"X-Amz-If-Match-Size":               {fmt.Sprint(d.Seen.Size)},
	})
	return err
}

// versionName and deleteItem are elements of a DeleteObjects request and its response.
type (
	versionName struct {
		Key     string
		Version string `xml:"VersionId,omitempty"`
	}
	deleteItem struct {
		versionName
		ETag     string `xml:",omitempty"`
		Modified string `xml:"LastModifiedTime,omitempty"`
		Size     *int64
	}
)

var deleteResultRoot = regexp.MustCompile(`^DeleteResult$`)

// DeleteMany carries out up to DeleteManyMax deletions with one request. Keys that XML may not keep
// intact get requests of their own. The result has the outcome of each deletion, which is nil only
// if the server has confirmed it. An error means that the shared request has failed.
func (b *Bucket) DeleteMany(ctx context.Context, all []Deletion) (outcomes []error, _ error) {
	var items []deleteItem
	for _, d := range all {
		if fitsXML(d.Key) {
			items = append(items, d.item())
		}
	}
	answered, err := b.deleteObjects(ctx, items)
	if err != nil {
		return nil, err
	}
	for _, d := range all {
		outcome, found := answered[versionName{d.Key, d.Version}]
		switch {
		case !fitsXML(d.Key):
			outcome = b.DeleteOne(ctx, d)
		case !found:
			outcome = fmt.Errorf("%w: it does not say whether the object was deleted", ErrGarbled)
		}
		outcomes = append(outcomes, outcome)
	}
	return outcomes, nil
}

// fitsXML reports whether every XML parser returns a key unchanged. Some trim white space.
func fitsXML(key string) bool {
	isOdd := func(c rune) bool { return !unicode.IsPrint(c) || c == unicode.ReplacementChar }
	return !strings.ContainsFunc(key, isOdd) && strings.TrimSpace(key) == key
}

func (d Deletion) item() deleteItem {
	item := deleteItem{versionName: versionName{d.Key, d.Version}}
	if d.Seen != nil {
		item.ETag = `"` + d.Seen.ETag + `"`
		item.Modified = d.Seen.Modified.UTC().Format(http.TimeFormat)
		item.Size = &d.Seen.Size
	}
	return item
}

// deleteObjects sends DeleteObjects, and returns the outcomes that the response names.
func (b *Bucket) deleteObjects(ctx context.Context, items []deleteItem) (map[versionName]error, error) {
	outcomes := map[versionName]error{}
	if len(items) == 0 {
		return outcomes, nil
	}
	body, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"Delete"`
		Object  []deleteItem
	}{Object: items})
	if err != nil {
		return nil, err
	}
	var result struct {
		Deleted []versionName
		Error   []struct {
			versionName
			Code, Message string
		}
	}
	q := Request{Method: http.MethodPost, Query: url.Values{"delete": {""}}, Body: string(body)}
	if err := b.readDocument(ctx, q, deleteResultRoot, "a result of DeleteObjects", &result); err != nil {
		return nil, err
	}
	for _, name := range result.Deleted {
		outcomes[name] = nil
	}
	for _, e := range result.Error {
		outcomes[e.versionName] = &Error{Status: http.StatusOK, Code: e.Code, Message: e.Message}
	}
	return outcomes, nil
}
