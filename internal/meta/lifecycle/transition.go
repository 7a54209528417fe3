package lifecycle

import (
	"slices"
	"time"
)

// Classes are the storage classes that transitions lead to, in the order in which an object passes
// through them. An object never moves back, as on AWS.
var Classes = []string{"STANDARD_IA", "INTELLIGENT_TIERING", "ONEZONE_IA", "GLACIER_IR"}

// transitionBytesMin is the size of the smallest object that transitions, unless the rule's filter
// names a size. Both values of Rules.Smallest mean this for all Classes.
const transitionBytesMin = 128 << 10

// Transition changes the storage class of current objects, at Date or else after Days.
type Transition struct {
	Days         int
	Date         string // midnight, UTC
	StorageClass string
}

// NoncurrentTransition changes the storage class of noncurrent versions.
type NoncurrentTransition struct {
	Days         int `xml:"NoncurrentDays"`
	Newer        int `xml:"NewerNoncurrentVersions"` // number of newest noncurrent versions that keep their class
	StorageClass string
}

// Age has the age of a version and its place among the key's versions, which decide when it
// transitions.
type Age struct {
	Since      time.Time // when the version was written or, if it is noncurrent, replaced
	Noncurrent bool
	Newer      int // number of noncurrent versions that are newer
}

// HasTransitions reports whether the rule has a transition of either kind.
func (r *Rule) HasTransitions() bool { return len(r.Transitions)+len(r.NoncurrentTransitions) > 0 }

// Transition returns the storage class that a version of the given class is due to have by now, or
// "" if it keeps its class.
func (r *Rules) Transition(day Day, o Object, class string, age Age, now time.Time) (to string) {
	rank := slices.Index(Classes, class)
	consider := func(class string, at time.Time) {
		if i := slices.Index(Classes, class); i > rank && !at.After(now) {
			rank, to = i, class
		}
	}
	for rule := range r.enabled() {
		if !rule.HasTransitions() || o.Marker || !rule.matches(o) {
			continue
		}
		if o.Size < transitionBytesMin && !rule.Filter.hasSizeLimit() {
			continue
		}
		if age.Noncurrent {
			for _, t := range rule.NoncurrentTransitions {
				if age.Newer >= t.Newer {
					consider(t.StorageClass, day.After(age.Since, t.Days))
				}
			}
			continue
		}
		for _, t := range rule.Transitions {
			at, err := time.Parse(DateFormat, t.Date)
			if err != nil {
				at = day.After(age.Since, t.Days)
			}
			consider(t.StorageClass, at)
		}
	}
	return to
}

// hasSizeLimit reports whether the filter has a condition on the object's size.
func (f *Filter) hasSizeLimit() bool {
	return f != nil && (f.Above != nil || f.Below != nil || f.And.hasSizeLimit())
}
