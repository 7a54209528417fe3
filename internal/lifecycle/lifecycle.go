// Package lifecycle evaluates S3 lifecycle rules: when objects, noncurrent versions, delete markers
// and incomplete uploads are due. The leader removes by it, and gateways tell clients. Pure.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/intro-lifecycle-rules.html
package lifecycle

import (
	"encoding/xml"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
)

// Rules are those of a bucket, in the form of its document.
type Rules struct {
	Rules []Rule `xml:"Rule"`
	// Smallest is what x-amz-transition-default-minimum-object-size said; "": nothing.
	Smallest string `xml:"TransitionDefaultMinimumObjectSize"`
}

// Rule has either a Filter or, as before there were filters, a Prefix.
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

// Filter has all of And, or at most one of the others.
type Filter struct {
	Prefix *string
	Tags   []Tag  `xml:"Tag"`
	Above  *int64 `xml:"ObjectSizeGreaterThan"` // exclusive, as the next
	Below  *int64 `xml:"ObjectSizeLessThan"`
	And    *Filter
}

// Tag that an object must have.
type Tag struct{ Key, Value string }

// Expiration is of current objects. One of them is set.
type Expiration struct {
	Days   int
	Date   string // midnight, UTC
	Marker *bool  `xml:"ExpiredObjectDeleteMarker"` // delete markers that have nothing below them
}

// Noncurrent is of versions that others have replaced.
type Noncurrent struct {
	Days  int `xml:"NoncurrentDays"`
	Newer int `xml:"NewerNoncurrentVersions"` // so many of them stay
}

// Abort is of uploads that nobody completed.
type Abort struct {
	Days int `xml:"DaysAfterInitiation"`
}

// Parse reads a document from the store.
func Parse(text []byte) (*Rules, error) {
	r := new(Rules)
	if err := xml.Unmarshal(text, r); err != nil {
		return nil, errs.WrapKind("lifecycle.Parse", errs.Corrupt, err)
	}
	return r, nil
}

// Object is what rules look at.
type Object struct {
	Key    string
	Size   uint64
	Tags   func(yield func(key, value string) bool) // nil: none
	Marker bool                                     // a delete marker has neither size nor tags: rules that name them leave it
}

// Day is how long one lasts: 24 hours, but in tests. Days begin at multiples of it since
// 1970, so at midnight UTC.
type Day time.Duration

// Number is the day of a time, from 1970 on.
func (d Day) Number(t time.Time) int64 { return t.UnixNano() / int64(d) }

// After is the first midnight that is not before so many days have passed.
func (d Day) After(t time.Time, days int) time.Time {
	n := d.Number(t.Add(-1)) + 1 + int64(days)
	if n > int64(1<<63-1)/int64(d) {
		n = int64(1<<63-1) / int64(d) // the year 2262
	}
	return time.Unix(0, n*int64(d)).UTC()
}

// Due is when a rule applies, and which.
type Due struct {
	At   time.Time // zero: never
	Rule string
}

func (d *Due) keepEarliest(at time.Time, rule string) {
	if d.At.IsZero() || at.Before(d.At) {
		d.At, d.Rule = at, rule
	}
}

// Object says when a current object goes.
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

// Alone says when a delete marker goes that has nothing below it.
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

// Older says whether an older version is due by now, if so many other older ones are newer than it.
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

// Upload says when one is given up.
func (r *Rules) Upload(day Day, key string, initiated time.Time) (due Due) {
	for rule := range r.enabled() {
		if rule.Abort != nil && rule.matches(Object{Key: key, Marker: true}) {
			due.keepEarliest(day.After(initiated, rule.Abort.Days), rule.ID)
		}
	}
	return due
}

// DateFormat is how documents have dates.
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

// Choosy says whether it looks at more than the key.
func (f *Filter) Choosy() bool {
	return f != nil && (len(f.Tags) > 0 || f.Above != nil || f.Below != nil || f.And.Choosy())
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
