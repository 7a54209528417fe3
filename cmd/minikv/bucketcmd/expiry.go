package bucketcmd

import (
	"fmt"
	"slices"
	"strings"

	"minikv/internal/meta/lifecycle"
)

const ruleEnabled = "Enabled"

// Expiry is an action of an enabled lifecycle rule that deletes data.
type Expiry struct {
	Rule       string `json:"rule"`
	Prefix     string `json:"prefix"`
	Filtered   bool   `json:"filtered,omitempty"` // the rule also selects by tags or size
	Noncurrent bool   `json:"noncurrent,omitempty"`
	Days       int    `json:"days,omitempty"`
	Date       string `json:"date,omitempty"`
	Keep       int    `json:"keep,omitempty"` // the number of newest noncurrent versions that stay
}

func (e Expiry) String() string {
	text := e.Prefix + "*: " + e.subject()
	if e.Filtered {
		text += " with certain tags or sizes"
	}
	if day, _, _ := strings.Cut(e.Date, "T"); day != "" {
		text += " from " + day
	} else {
		text += fmt.Sprintf(" after %dd", e.Days)
	}
	if e.Keep > 0 {
		text += fmt.Sprintf(", except the newest %d", e.Keep)
	}
	return fmt.Sprintf("%s (rule %q)", text, e.Rule)
}

func (e Expiry) subject() string {
	if e.Noncurrent {
		return "noncurrent versions"
	}
	return "objects"
}

// covers reports whether e applies to all that other applies to.
func (e Expiry) covers(other Expiry) bool {
	return e.Noncurrent == other.Noncurrent && !e.Filtered && strings.HasPrefix(other.Prefix, e.Prefix)
}

// defeats reports whether e expires something sooner than change asks for.
func (e Expiry) defeats(change Expiry) bool {
	if change.Days > 0 {
		return e.covers(change) && e.Days < change.Days
	}
	overlaps := strings.HasPrefix(e.Prefix, change.Prefix) || strings.HasPrefix(change.Prefix, e.Prefix)
	return e.Noncurrent == change.Noncurrent && overlaps
}

func parseRules(text []byte) (*lifecycle.Rules, error) {
	rules := new(lifecycle.Rules)
	return rules, decodeXML(text, rules)
}

// scopeOf returns an Expiry with only the fields that say which keys a rule selects.
func scopeOf(r *lifecycle.Rule) Expiry {
	return Expiry{Rule: r.ID, Prefix: r.KeyPrefix(), Filtered: r.IsFiltered()}
}

func expiriesOf(rules *lifecycle.Rules) []Expiry {
	all := []Expiry{}
	for _, r := range rules.Rules {
		if r.Status != ruleEnabled {
			continue
		}
		if x := r.Expiration; x != nil && (x.Days > 0 || x.Date != "") {
			e := scopeOf(&r)
			e.Days, e.Date = x.Days, x.Date
			all = append(all, e)
		}
		if x := r.Noncurrent; x != nil {
			e := scopeOf(&r)
			e.Noncurrent = true
			e.Days, e.Keep = x.Days, x.Newer
			all = append(all, e)
		}
	}
	return all
}

// setIn gives the rules for exactly e.Prefix the period e.Days, or adds such a rule. With 0 days,
// it removes the action from them. Their other actions stay.
func (e Expiry) setIn(rules *lifecycle.Rules) {
	var kept []lifecycle.Rule
	found := false
	for _, r := range rules.Rules {
		if e.isSetBy(&r) {
			found = true
			e.setAction(&r)
		}
		if hasAction(&r) {
			kept = append(kept, r)
		}
	}
	if !found && e.Days > 0 {
		kept = append(kept, e.newRule(kept))
	}
	rules.Rules = kept
}

func (e Expiry) isSetBy(r *lifecycle.Rule) bool {
	if scope := scopeOf(r); r.Status != ruleEnabled || scope.Filtered || scope.Prefix != e.Prefix {
		return false
	}
	if e.Noncurrent {
		return r.Noncurrent != nil
	}
	return r.Expiration != nil && r.Expiration.Days > 0
}

func (e Expiry) setAction(r *lifecycle.Rule) {
	switch {
	case !e.Noncurrent && e.Days == 0:
		r.Expiration = nil
	case !e.Noncurrent:
		r.Expiration = &lifecycle.Expiration{Days: e.Days}
	case e.Days == 0:
		r.Noncurrent = nil
	case r.Noncurrent == nil:
		r.Noncurrent = &lifecycle.Noncurrent{Days: e.Days}
	default:
		r.Noncurrent.Days = e.Days // The number of versions to keep stays.
	}
}

func hasAction(r *lifecycle.Rule) bool {
	transitions := len(r.Transitions) + len(r.NoncurrentTransitions)
	return r.Expiration != nil || r.Noncurrent != nil || r.Abort != nil || transitions > 0
}

func (e Expiry) newRule(others []lifecycle.Rule) lifecycle.Rule {
	r := lifecycle.Rule{Status: ruleEnabled, Filter: &lifecycle.Filter{Prefix: &e.Prefix}}
	if len(others) > 0 && others[0].Filter == nil { // S3 refuses a mix of Filter and the older Prefix.
		r.Filter, r.Prefix = nil, &e.Prefix
	}
	e.setAction(&r)
	for n := 1; ; n++ {
		r.ID = fmt.Sprint("expire-", n)
		if !slices.ContainsFunc(others, func(other lifecycle.Rule) bool { return other.ID == r.ID }) {
			return r
		}
	}
}
