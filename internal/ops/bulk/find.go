// Package bulk defines the admin API's operations on many objects of a bucket: objects/find and
// objects/zip. It has their requests, and the logic that needs no store. Begin with [Search], which
// filters and sorts objects, and [NameEntries], which chooses safe names for the members of an
// archive.
package bulk

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"minikv/internal/object"
)

// FindLimitMax is the largest number of objects in one response.
const FindLimitMax = 1000

// FindRequest selects objects of a bucket.
type FindRequest struct {
	Bucket  string `json:"bucket"`
	Prefix  string `json:"prefix,omitempty"`
	Shallow bool   `json:"shallow,omitempty"` // whether to skip keys that have a slash after the prefix
	// Text that the key contains after the prefix, in any case and Unicode form. With * or ? it is
	// also a pattern for the last path element, or for everything after the prefix if it has a slash.
	Name           string    `json:"name,omitempty"`
	MinSize        uint64    `json:"min_size,omitempty"`
	MaxSize        *uint64   `json:"max_size,omitempty"`
	ModifiedAfter  time.Time `json:"modified_after,omitzero"`  // inclusive
	ModifiedBefore time.Time `json:"modified_before,omitzero"` // exclusive
	Sort           string    `json:"sort,omitempty"`           // key (the default), largest, smallest, newest or oldest
	Limit          int       `json:"limit,omitempty"`          // objects in the response, up to 1000 (the default)
	SumOnly        bool      `json:"sum_only,omitempty"`       // whether to return the totals without objects
	Cursor         string    `json:"cursor,omitempty"`         // cursor from the response of the previous step
}

// FoundObject is an object that matches a search.
type FoundObject struct {
	Key      string    `json:"key"`
	Size     uint64    `json:"size"`
	Modified time.Time `json:"modified"`
	ETag     string    `json:"etag"`
}

// FindResponse is the result of one step of a search, which is one request.
type FindResponse struct {
	Objects      []FoundObject `json:"objects"`
	Scanned      uint64        `json:"scanned"`          // keys that this step examined
	Matched      uint64        `json:"matched"`          // keys of this step that match, including those beyond the limit
	MatchedBytes uint64        `json:"matched_bytes"`    // total size of the matching objects
	Cursor       string        `json:"cursor,omitempty"` // continues the search; absent after the last step
}

// orders has the comparison for each value of FindRequest.Sort other than "key". Best breaks ties
// by key.
var orders = map[string]func(a, b FoundObject) int{
	"largest":  func(a, b FoundObject) int { return cmp.Compare(b.Size, a.Size) },
	"smallest": func(a, b FoundObject) int { return cmp.Compare(a.Size, b.Size) },
	"newest":   func(a, b FoundObject) int { return b.Modified.Compare(a.Modified) },
	"oldest":   func(a, b FoundObject) int { return a.Modified.Compare(b.Modified) },
}

// Search collects the objects that match a FindRequest. Objects must be offered in key order.
type Search struct {
	// After is the key that the search continues after.
	After string

	q       FindRequest
	name    string         // q.Name, folded
	pattern *regexp.Regexp // nil if q.Name has no wildcards
	order   func(a, b FoundObject) int
	// trimmed is set once found.Objects has been sorted and cut to q.Limit. From then on, its first
	// q.Limit elements are the best objects as of the last sort.
	trimmed bool
	found   FindResponse
}

// NewSearch validates a request, and returns a Search that starts at the request's cursor.
func NewSearch(q FindRequest) (*Search, error) {
	q.Limit = cmp.Or(q.Limit, FindLimitMax)
	after, err := base64.RawURLEncoding.DecodeString(q.Cursor)
	s := &Search{q: q, After: string(after), name: fold(q.Name), order: orders[q.Sort]}
	// The cursor encodes the last key that the search has scanned.
	cursorIsKey := err == nil && len(after) <= object.KeyBytesMax && utf8.Valid(after)
	switch {
	case q.Bucket == "":
		return nil, errors.New("bucket is required")
	case len(q.Prefix) > object.KeyBytesMax || len(q.Name) > object.KeyBytesMax || !utf8.ValidString(q.Prefix+q.Name):
		return nil, fmt.Errorf("prefix and name must be UTF-8 of at most %d bytes each", object.KeyBytesMax)
	case s.order == nil && q.Sort != "" && q.Sort != "key":
		return nil, fmt.Errorf("sort is %q; allowed: key, largest, smallest, newest or oldest", q.Sort)
	case q.Limit < 0 || q.Limit > FindLimitMax:
		return nil, fmt.Errorf("limit is %d; allowed: 1 to %d", q.Limit, FindLimitMax)
	case q.MaxSize != nil && *q.MaxSize < q.MinSize:
		return nil, fmt.Errorf("the maximum size %d is below the minimum size %d", *q.MaxSize, q.MinSize)
	case !cursorIsKey, q.Cursor != "" && !strings.HasPrefix(s.After, q.Prefix):
		return nil, errors.New("the cursor does not belong to this search; start again without it")
	}
	if strings.ContainsAny(q.Name, "*?") {
		// Quote the whole name, and then turn its quoted wildcards into their regular expressions.
		expr := strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(s.name))
		if s.pattern, err = regexp.Compile("(?s)^" + expr + "$"); err != nil {
			return nil, fmt.Errorf("name: %w", err)
		}
	}
	s.found.Objects = []FoundObject{}
	return s, nil
}

// Offer counts an object, and adds it to the results if it matches. It calls etag only for an
// object that it adds.
func (s *Search) Offer(o FoundObject, etag func() string) {
	s.After = o.Key
	s.found.Scanned++
	if !s.matches(&o) {
		return
	}
	s.found.Matched++
	s.found.MatchedBytes += o.Size
	if s.q.SumOnly {
		return
	}
	if s.trimmed && s.order(o, s.found.Objects[s.q.Limit-1]) >= 0 {
		return // there are enough results that sort before it
	}
	o.ETag = etag()
	s.found.Objects = append(s.found.Objects, o)
	if s.order != nil && len(s.found.Objects) == 2*s.q.Limit {
		s.found.Objects, s.trimmed = Best(s.found.Objects, s.q.Sort, s.q.Limit), true
	}
}

func (s *Search) matches(o *FoundObject) bool {
	q := &s.q
	if o.Size < q.MinSize || (q.MaxSize != nil && o.Size > *q.MaxSize) {
		return false
	}
	tooOld := o.Modified.Before(q.ModifiedAfter)
	tooNew := !q.ModifiedBefore.IsZero() && !o.Modified.Before(q.ModifiedBefore)
	if tooOld || tooNew {
		return false
	}
	if q.Name == "" {
		return true
	}
	name := fold(strings.TrimPrefix(o.Key, q.Prefix))
	if found := strings.Contains(name, s.name); found || s.pattern == nil {
		return found
	}
	if !strings.Contains(q.Name, "/") {
		name = fold(o.Key[strings.LastIndexByte(o.Key, '/')+1:])
	}
	return s.pattern.MatchString(name)
}

// fold returns a name in lower case and with composed accents. macOS writes them decomposed.
func fold(name string) string { return strings.ToLower(norm.NFC.String(name)) }

// Full reports whether the step must end, because a further match would not fit into its response.
func (s *Search) Full() bool { return s.order == nil && len(s.found.Objects) == s.q.Limit }

// Response ends the step and returns its result. If more is true, keys remain to be searched, and
// the response gets a cursor.
func (s *Search) Response(more bool) *FindResponse {
	s.found.Objects = Best(s.found.Objects, s.q.Sort, s.q.Limit)
	if more {
		s.found.Cursor = base64.RawURLEncoding.EncodeToString([]byte(s.After))
	}
	return &s.found
}

// Best sorts objects in place in the named order, and returns at most limit of them. For the order
// "key", the objects must already be sorted. Clients also use Best to merge the results of several
// steps.
func Best(objects []FoundObject, sort string, limit int) []FoundObject {
	if order := orders[sort]; order != nil {
		slices.SortFunc(objects, func(a, b FoundObject) int { return cmp.Or(order(a, b), strings.Compare(a.Key, b.Key)) })
	}
	return objects[:min(len(objects), limit)]
}
