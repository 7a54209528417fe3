// Package lifecycle evaluates S3 lifecycle rules. It computes when objects, noncurrent versions,
// delete markers and incomplete uploads expire, and when objects change their storage class. The
// leader uses it to apply the rules, and gateways use it to report expiration dates to clients. The
// package does no I/O. Begin with [Rules] and [Rules.Object].
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/intro-lifecycle-rules.html
package lifecycle

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
)

// Rules is the lifecycle configuration of a bucket, in the structure of its XML document.
type Rules struct {
	Rules []Rule `xml:"Rule"`
	// Smallest is the value of the header x-amz-transition-default-minimum-object-size, or "" if the
	// header was not sent.
	Smallest string `xml:"TransitionDefaultMinimumObjectSize"`
}

// Rule is one lifecycle rule. It selects objects with either a Filter or the legacy Prefix element.
type Rule struct {
	ID         string
	Status     string // Enabled or Disabled
	Prefix     *string
	Filter     *Filter
	Expiration *Expiration
	Noncurrent *Noncurrent `xml:"NoncurrentVersionExpiration"`
	Abort      *Abort      `xml:"AbortIncompleteMultipartUpload"`

	Transitions           []Transition           `xml:"Transition"`
	NoncurrentTransitions []NoncurrentTransition `xml:"NoncurrentVersionTransition"`
}

// KeyPrefix returns the prefix of the keys that the rule selects.
func (r *Rule) KeyPrefix() string {
	prefix := r.Prefix
	for f := r.Filter; f != nil; f = f.And {
		prefix = cmp.Or(f.Prefix, prefix)
	}
	return *cmp.Or(prefix, new(string))
}

// IsFiltered reports whether the rule also selects by tags or size.
func (r *Rule) IsFiltered() bool {
	for f := r.Filter; f != nil; f = f.And {
		if len(f.Tags) > 0 || f.Above != nil || f.Below != nil {
			return true
		}
	}
	return false
}

// Filter selects the objects of a rule. It has either And, whose conditions must all hold, or at
// most one of the other conditions.
type Filter struct {
	Prefix *string
	Tags   []Tag `xml:"Tag"`
	// Above and Below are exclusive bounds on the object's size, in bytes.
	Above *int64 `xml:"ObjectSizeGreaterThan"`
	Below *int64 `xml:"ObjectSizeLessThan"`
	And   *Filter
}

// Tag is a tag that an object must have to match a filter.
type Tag struct{ Key, Value string }

// Expiration is the action that expires current objects. Only one of its fields is set.
type Expiration struct {
	Days   int
	Date   string // midnight, UTC
	Marker *bool  `xml:"ExpiredObjectDeleteMarker"` // removes delete markers whose key has no other version
}

// Noncurrent is the action that expires noncurrent versions.
type Noncurrent struct {
	Days  int `xml:"NoncurrentDays"`
	Newer int `xml:"NewerNoncurrentVersions"` // number of newest noncurrent versions to keep
}

// Abort is the action that aborts incomplete multipart uploads.
type Abort struct {
	Days int `xml:"DaysAfterInitiation"`
}

// Parse decodes a stored lifecycle document. It returns errs.Corrupt if the XML is invalid.
func Parse(text []byte) (*Rules, error) {
	r := new(Rules)
	if err := xml.Unmarshal(text, r); err != nil {
		return nil, errs.WrapKind("lifecycle.Parse", errs.Corrupt, err)
	}
	return r, nil
}

// Object has the properties of an object that a rule's filter examines.
type Object struct {
	Key  string
	Size uint64
	Tags func(yield func(key, value string) bool) // iterates over the tags; nil if there are none
	// Marker is true for a delete marker. It has no size or tags, so it never matches a filter on
	// those.
	Marker bool
}

// Day is the length of a day in lifecycle rules, which is 24 hours except in tests. Days begin at
// multiples of it since the Unix epoch, which is at midnight UTC.
type Day time.Duration

// Number returns the number of whole days from the Unix epoch to t.
func (d Day) Number(t time.Time) int64 { return t.UnixNano() / int64(d) }

// After adds a number of days to t, and rounds the result up to the next midnight unless it is a
// midnight.
func (d Day) After(t time.Time, days int) time.Time {
	n := d.Number(t.Add(-1)) + 1 + int64(days)
	if n > int64(1<<63-1)/int64(d) {
		n = int64(1<<63-1) / int64(d) // clamp to the year 2262, the limit of UnixNano
	}
	return time.Unix(0, n*int64(d)).UTC()
}

// Due is the time at which an action applies, with the ID of the rule that has the action.
type Due struct {
	At   time.Time // zero if no rule applies
	Rule string
}

func (d *Due) keepEarliest(at time.Time, rule string) {
	if d.At.IsZero() || at.Before(d.At) {
		d.At, d.Rule = at, rule
	}
}

// Object returns when a current object expires.
func (r *Rules) Object(day Day, o Object, modified time.Time) (due Due) {
	for rule := range r.enabled() {
		e := rule.Expiration
		if e == nil || !rule.matches(o) {
			continue
		}
		if e.Days > 0 {
			due.keepEarliest(day.After(modified, e.Days), rule.ID)
		} else if at, err := time.Parse(DateFormat, e.Date); err == nil {
			due.keepEarliest(at, rule.ID)
		}
	}
	return due
}

// Alone returns when a delete marker expires that is the only version of its key. S3 calls it an
// expired object delete marker.
func (r *Rules) Alone(day Day, key string, modified time.Time) (due Due) {
	for rule := range r.enabled() {
		e := rule.Expiration
		if e == nil || !rule.matches(Object{Key: key, Marker: true}) {
			continue
		}
		if e.Marker != nil && *e.Marker {
			due.keepEarliest(modified, rule.ID)
		} else if e.Days > 0 {
			due.keepEarliest(day.After(modified, e.Days), rule.ID)
		}
	}
	return due
}

// Older reports whether a noncurrent version is old enough to expire at the time now. If so, it
// expires only if its key has at least keep newer noncurrent versions.
func (r *Rules) Older(day Day, o Object, replaced, now time.Time) (due bool, keep int) {
	for rule := range r.enabled() {
		n := rule.Noncurrent
		if n == nil || !rule.matches(o) || day.After(replaced, n.Days).After(now) {
			continue
		}
		if !due || n.Newer < keep {
			due, keep = true, n.Newer
		}
	}
	return due, keep
}

// Upload returns when an incomplete multipart upload is aborted.
func (r *Rules) Upload(day Day, key string, initiated time.Time) (due Due) {
	for rule := range r.enabled() {
		if rule.Abort != nil && rule.matches(Object{Key: key, Marker: true}) {
			due.keepEarliest(day.After(initiated, rule.Abort.Days), rule.ID)
		}
	}
	return due
}

// VersionPrefixes returns the prefixes of all keys whose versions a rule may act on. They are
// sorted, and none begins with another.
func (r *Rules) VersionPrefixes() []string {
	return r.prefixes(func(rule *Rule) bool {
		transitions := len(rule.Transitions) + len(rule.NoncurrentTransitions)
		return rule.Expiration != nil || rule.Noncurrent != nil || transitions > 0
	})
}

// UploadPrefixes is like VersionPrefixes for incomplete multipart uploads.
func (r *Rules) UploadPrefixes() []string {
	return r.prefixes(func(rule *Rule) bool { return rule.Abort != nil })
}

// NoncurrentExpirations describes the rules that may expire noncurrent versions of a key. It
// considers only their prefixes.
func (r *Rules) NoncurrentExpirations(key string) (rules []string) {
	for rule := range r.enabled() {
		if rule.Noncurrent != nil && strings.HasPrefix(key, rule.prefix()) {
			rules = append(rules, fmt.Sprintf("%q (NoncurrentDays %d)", rule.ID, rule.Noncurrent.Days))
		}
	}
	return rules
}

func (r *Rules) prefixes(acts func(*Rule) bool) (outer []string) {
	var all []string
	for rule := range r.enabled() {
		if acts(rule) {
			all = append(all, rule.prefix())
		}
	}
	slices.Sort(all)
	for _, p := range all {
		if len(outer) == 0 || !strings.HasPrefix(p, outer[len(outer)-1]) {
			outer = append(outer, p)
		}
	}
	return outer
}

// prefix returns a prefix of all keys that the rule matches.
func (r *Rule) prefix() string {
	prefix := r.Prefix
	for f := r.Filter; prefix == nil && f != nil; f = f.And {
		prefix = f.Prefix
	}
	if prefix == nil {
		return ""
	}
	return *prefix
}

// DateFormat is the layout of dates in lifecycle documents.
const DateFormat = "2006-01-02T15:04:05.000Z"

func (r *Rules) enabled() func(yield func(*Rule) bool) {
	return func(yield func(*Rule) bool) {
		if r == nil {
			return
		}
		for i := range r.Rules {
			if r.Rules[i].Status == "Enabled" && !yield(&r.Rules[i]) {
				return
			}
		}
	}
}

func (r *Rule) matches(o Object) bool {
	if r.Prefix != nil && !strings.HasPrefix(o.Key, *r.Prefix) {
		return false
	}
	return r.Filter.matches(o)
}

func (f *Filter) matches(o Object) bool {
	switch {
	case f == nil:
		return true
	case f.Prefix != nil && !strings.HasPrefix(o.Key, *f.Prefix), o.Marker && f.Choosy():
		return false
	case f.Above != nil && o.Size <= uint64(*f.Above), f.Below != nil && o.Size >= uint64(*f.Below):
		return false
	}
	return !slices.ContainsFunc(f.Tags, func(t Tag) bool { return !o.hasTag(t) }) && f.And.matches(o)
}

// Choosy reports whether the filter has conditions on tags or size, and not only on the key.
func (f *Filter) Choosy() bool {
	if f == nil {
		return false
	}
	return len(f.Tags) > 0 || f.Above != nil || f.Below != nil || f.And.Choosy()
}

func (o *Object) hasTag(t Tag) bool {
	if o.Tags != nil {
		for k, v := range o.Tags {
			if k == t.Key {
				return v == t.Value
			}
		}
	}
	return false
}
