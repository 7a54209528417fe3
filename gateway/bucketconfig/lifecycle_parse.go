package bucketconfig

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/minio/sha256-simd"

	"minikv/gateway/s3"
	"minikv/internal/meta/lifecycle"
)

// These are AWS's limits for a lifecycle configuration.
const (
	lifecycleRulesMax = 1000
	lifecycleIDMax    = 255 // in characters
	lifecycleKeepMax  = 100
)

func parseLifecycle(body []byte) (Document, error) { return parseLifecycleRules(body, false) }

func parseLifecycleRules(body []byte, asMinIO bool) (Document, error) {
	rules := new(lifecycle.Rules)
	var unsupported error // reported last, so that validation errors take precedence
	err := s3.ParseXML(body, "LifecycleConfiguration", func(x *s3.XMLReader) error {
		return x.Children(func(name string) (err error) {
			if name == "TransitionDefaultMinimumObjectSize" && rules.Smallest == "" {
				rules.Smallest, err = x.Trimmed()
				return err
			}
			if name != "Rule" {
				return s3.MalformedXML()
			}
			if len(rules.Rules) == lifecycleRulesMax {
				return s3.Errorf(s3.CodeInvalidRequest, "A lifecycle configuration has at most %d rules.", lifecycleRulesMax)
			}
			p := ruleParser{x: x, asMinIO: asMinIO}
			err = p.rule()
			rules.Rules = append(rules.Rules, p.Rule)
			unsupported = cmp.Or(unsupported, p.unsupported)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	if len(rules.Rules) == 0 || !validMinimumSize(rules.Smallest) {
		return nil, s3.MalformedXML()
	}
	if err := assignRuleIDs(rules.Rules); err != nil {
		return nil, err
	}
	if unsupported != nil {
		return nil, unsupported
	}
	return Lifecycle{rules}, nil
}

// assignRuleIDs rejects duplicate rule IDs, and gives each rule without an ID one that is derived
// from its content, so that the same rules always get the same IDs.
func assignRuleIDs(rules []lifecycle.Rule) error {
	used := make(map[string]bool, len(rules))
	for _, r := range rules {
		if r.ID != "" && used[r.ID] {
			return s3.NewError(s3.CodeInvalidArgument, "Rule ID must be unique. Found same ID for more than one rule")
		}
		used[r.ID] = true
	}
	for i := range rules {
		r := &rules[i]
		for n := 0; r.ID == ""; n++ {
			sum := sha256.Sum256(append(appendRule(nil, r), byte(n>>8), byte(n)))
			if id := hex.EncodeToString(sum[:12]); !used[id] {
				r.ID, used[id] = id, true
			}
		}
	}
	return nil
}

// ruleParser parses one lifecycle rule.
type ruleParser struct {
	lifecycle.Rule
	x           *s3.XMLReader
	asMinIO     bool // see Type.ParseAsMinIO
	seen        []string
	unsupported error // set if the rule has a transition to an archive class
}

// firstOccurrence records an element name, and reports whether the rule had no such element yet.
func (p *ruleParser) firstOccurrence(name string) bool {
	if slices.Contains(p.seen, name) {
		return false
	}
	p.seen = append(p.seen, name)
	return true
}

func (p *ruleParser) rule() error {
	err := p.x.Children(func(name string) (err error) {
		// Only transitions may be repeated, once for each storage class.
		transition := name == "Transition" || name == "NoncurrentVersionTransition"
		if !transition && !p.firstOccurrence(name) {
			return s3.MalformedXML()
		}
		switch name {
		case "ID":
			p.ID, err = p.x.Text()
			if utf8.RuneCountInString(p.ID) > lifecycleIDMax {
				return s3.Errorf(s3.CodeInvalidArgument, "ID length should not exceed allowed limit of %d", lifecycleIDMax)
			}
		case "Status":
			if p.Status, err = p.x.Trimmed(); err == nil && p.Status != "Enabled" && p.Status != "Disabled" {
				err = s3.MalformedXML()
			}
		case "Prefix":
			p.Prefix, err = p.text()
		case "Filter":
			p.Filter, err = p.filter(true)
		case "Expiration":
			p.Expiration, err = p.expiration()
		case "NoncurrentVersionExpiration":
			p.Noncurrent, err = p.noncurrent()
		case "AbortIncompleteMultipartUpload":
			p.Abort = new(lifecycle.Abort)
			err = p.x.Only("DaysAfterInitiation", func() error { return p.days(&p.Abort.Days, "DaysAfterInitiation") })
		default:
			if !transition {
				return s3.MalformedXML()
			}
			err = p.transition(name)
		}
		return err
	})
	if err != nil {
		return err
	}
	if p.asMinIO {
		p.settleMinIOFilter()
	}
	return p.check()
}

// check validates the constraints that involve several elements of the rule.
func (p *ruleParser) check() error {
	marker := p.Expiration != nil && p.Expiration.Marker != nil
	switch {
	case p.Status == "" || (p.Filter == nil) == (p.Prefix == nil):
		return s3.MalformedXML()
	case p.Expiration == nil && p.Noncurrent == nil && p.Abort == nil && !p.HasTransitions():
		return s3.NewError(s3.CodeInvalidRequest, "At least one action needs to be specified in a rule.")
	case p.Abort != nil && p.Filter.Choosy():
		return s3.NewError(s3.CodeInvalidRequest, "AbortIncompleteMultipartUpload cannot be specified with Tags or object sizes.")
	case marker && p.Filter.Choosy():
		return s3.NewError(s3.CodeInvalidRequest, "ExpiredObjectDeleteMarker cannot be specified with Tags or object sizes.")
	}
	return nil
}

func (p *ruleParser) text() (*string, error) {
	s, err := p.x.Text()
	return &s, err
}

// days parses a positive number of days into *to.
func (p *ruleParser) days(to *int, name string) error {
	n, err := p.number()
	if err == nil && (n < 1 || n > 1<<31-1) {
		err = s3.Errorf(s3.CodeInvalidArgument, "'%s' must be a positive integer", name)
	}
	*to = int(n)
	return err
}

func (p *ruleParser) number() (int64, error) {
	s, err := p.x.Trimmed()
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return 0, s3.MalformedXML()
	}
	return n, nil
}

// date parses a date, which must be at midnight UTC, and returns it in lifecycle.DateFormat.
func (p *ruleParser) date() (string, error) {
	s, err := p.x.Trimmed()
	if err != nil {
		return "", err
	}
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		t, err = time.Parse(time.DateOnly, s)
	}
	if err != nil || t.Year() > 9999 || t.UTC().Year() < 1970 {
		return "", s3.MalformedXML()
	}
	if t = t.UTC(); !t.Equal(t.Truncate(24 * time.Hour)) {
		return "", s3.NewError(s3.CodeInvalidArgument, "'Date' must be at midnight GMT")
	}
	return t.Format(lifecycle.DateFormat), nil
}

func (p *ruleParser) expiration() (*lifecycle.Expiration, error) {
	e := new(lifecycle.Expiration)
	n := 0
	err := p.x.Children(func(name string) (err error) {
		if n++; n > 1 { // Expiration must have exactly one child element
			return s3.MalformedXML()
		}
		switch name {
		case "Days":
			err = p.days(&e.Days, "Days")
		case "Date":
			e.Date, err = p.date()
		case "ExpiredObjectDeleteMarker":
			var s string
			if s, err = p.x.Trimmed(); err == nil && s != "true" && s != "false" {
				err = s3.MalformedXML()
			}
			marker := s == "true"
			e.Marker = &marker
		default:
			err = s3.MalformedXML()
		}
		return err
	})
	if err == nil && n == 0 {
		err = s3.MalformedXML()
	}
	return e, err
}

func (p *ruleParser) noncurrent() (*lifecycle.Noncurrent, error) {
	n := new(lifecycle.Noncurrent)
	err := p.x.Children(func(name string) error {
		switch {
		case name == "NoncurrentDays" && n.Days == 0:
			return p.days(&n.Days, name)
		case name == "NewerNoncurrentVersions" && n.Newer == 0:
			return p.newerVersions(&n.Newer)
		}
		return s3.MalformedXML()
	})
	if p.asMinIO && n.Newer > 0 { // MinIO needs no age, and one day is the least here.
		n.Days = cmp.Or(n.Days, 1)
	}
	if err == nil && n.Days == 0 {
		err = s3.MalformedXML()
	}
	return n, err
}

func (p *ruleParser) newerVersions(to *int) error {
	n, err := p.number()
	if n == 0 && p.asMinIO {
		return err
	}
	if err == nil && (n < 1 || n > lifecycleKeepMax) {
		err = s3.Errorf(s3.CodeInvalidArgument, "'NewerNoncurrentVersions' must be from 1 to %d", lifecycleKeepMax)
	}
	*to = int(n)
	return err
}
