package bucketconfig

import (
	"encoding/hex"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/minio/sha256-simd"

	"minikv/gateway/s3"
	"minikv/internal/object"
)

// NotificationName is the type name of the Notification document, and NotificationWorkers is the
// kind of the workers that deliver its events.
const (
	NotificationName    = "notification"
	NotificationWorkers = "notify"
)

// These are the limits for a notification configuration.
const (
	notificationRulesMax  = 100 // as in AWS
	notificationEventsMax = 64  // for each rule; more than the number of event types
	notificationTextMax   = 255 // in characters, for an ID, an ARN or an event name
)

// Notification is a bucket's event notification configuration, which routes events to targets. It
// has at least one rule.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_NotificationConfiguration.html
type Notification struct {
	Rules []NotificationRule
	// Targets lists the targets of the rules as NAME:TYPE. It must be set before the document is
	// stored, because the bucket gets one worker for each target.
	Targets []string
}

// NotificationRule sends some events to one target.
type NotificationRule struct {
	Element string // the XML element that holds the ARN: Queue, Topic or CloudFunction
	ID, ARN string
	Events  []string
	Filters []NotificationFilter // kept verbatim, since some clients compare what they read back

	// TargetName and TargetType are parsed from the ARN. Only MinIO's ARNs have a TargetType.
	TargetName, TargetType string
}

// NotificationFilter restricts a rule to the keys with a prefix or a suffix.
type NotificationFilter struct{ Name, Value string }

// notificationServices maps each target element to the AWS service that its ARN must name.
var notificationServices = map[string]string{"Queue": "sqs", "Topic": "sns", "CloudFunction": "lambda"}

// Names reports whether the rule's ARN refers to the target with the given name and type.
func (r *NotificationRule) Names(name, targetType string) bool {
	return r.TargetName == name && (r.TargetType == "" || r.TargetType == targetType)
}

// IsMinIO reports whether the rule's ARN has MinIO's format.
func (r *NotificationRule) IsMinIO() bool { return r.TargetType != "" }

func (r *NotificationRule) filter(name string) string {
	for _, f := range r.Filters {
		if strings.EqualFold(f.Name, name) {
			return f.Value
		}
	}
	return ""
}

// Prefix returns a literal prefix of all keys that the rule matches. It ends before the first
// character that could be a wildcard or URL encoding.
func (r *NotificationRule) Prefix() string {
	prefix := r.filter("prefix")
	if i := strings.IndexAny(prefix, "*?%+"); i >= 0 {
		return prefix[:i]
	}
	return prefix
}

// MatchesKey reports whether key passes the rule's prefix and suffix filters. With an AWS ARN, a
// filter value may also be URL-encoded. With a MinIO ARN, the values form a MinIOFilter.
func (r *NotificationRule) MatchesKey(key string) bool {
	prefix, suffix := r.filter("prefix"), r.filter("suffix")
	if r.IsMinIO() {
		return MinIOFilter{prefix, suffix}.Matches(key)
	}
	has := func(at func(s, part string) bool, value string) bool {
		if at(key, value) {
			return true
		}
		decoded, err := url.QueryUnescape(value)
		return err == nil && at(key, decoded)
	}
	return has(strings.HasPrefix, prefix) && has(strings.HasSuffix, suffix)
}

// AppendXML implements Document.
func (n *Notification) AppendXML(dst []byte) []byte {
	dst = s3.AppendRoot(dst, "NotificationConfiguration")
	for i := range n.Rules {
		dst = n.Rules[i].appendXML(dst)
	}
	return s3.AppendClose(dst, "NotificationConfiguration")
}

func (r *NotificationRule) appendXML(dst []byte) []byte {
	dst = s3.AppendOpen(dst, r.Element+"Configuration")
	dst = appendNonEmpty(dst, "Id", r.ID)
	dst = s3.AppendElement(dst, r.Element, r.ARN)
	dst = appendList(dst, "Event", r.Events)
	if len(r.Filters) > 0 {
		dst = append(dst, "<Filter><S3Key>"...)
		for _, f := range r.Filters {
			dst = s3.AppendElement(s3.AppendOpen(dst, "FilterRule"), "Name", f.Name)
			dst = s3.AppendClose(s3.AppendElement(dst, "Value", f.Value), "FilterRule")
		}
		dst = append(dst, "</S3Key></Filter>"...)
	}
	return s3.AppendClose(dst, r.Element+"Configuration")
}

// parseNotification parses a notification configuration. It does not validate the names of events
// and targets, because the valid names depend on the gateway's release and settings, and a stored
// document must stay readable.
func parseNotification(body []byte) (Document, error) {
	n := new(Notification)
	err := s3.ParseXML(body, "NotificationConfiguration", func(x *s3.XMLReader) error {
		return x.Children(func(name string) error {
			element, ok := strings.CutSuffix(name, "Configuration")
			switch {
			case name == "EventBridgeConfiguration":
				return s3.NewError(s3.CodeNotImplemented, "EventBridgeConfiguration is not implemented. Use a QueueConfiguration with a target of the setting notify.targets.")
			case !ok || notificationServices[element] == "":
				return s3.MalformedXML()
			case len(n.Rules) == notificationRulesMax:
				return s3.Errorf(s3.CodeInvalidArgument, "A notification configuration has at most %d rules.", notificationRulesMax)
			}
			r := NotificationRule{Element: element}
			err := r.parse(x)
			n.Rules = append(n.Rules, r)
			return err
		})
	})
	if err != nil || len(n.Rules) == 0 {
		return nil, err
	}
	for i := range n.Rules {
		if r := &n.Rules[i]; r.ID == "" && !r.IsMinIO() { // a hash gives the same rule the same ID every time
			sum := sha256.Sum256(r.appendXML(nil))
			r.ID = hex.EncodeToString(sum[:12])
		}
	}
	if err := n.checkPairs(); err != nil {
		return nil, err
	}
	return n, nil
}

func (r *NotificationRule) parse(x *s3.XMLReader) error {
	filtered := false
	err := x.Children(func(name string) error {
		if name == "Filter" && !filtered {
			filtered = true
			return r.parseFilter(x)
		}
		text, err := x.Trimmed()
		switch {
		case err != nil:
			return err
		case utf8.RuneCountInString(text) > notificationTextMax:
			return s3.Errorf(s3.CodeInvalidArgument, "A notification rule's %.64s has more than %d characters.", name, notificationTextMax)
		case name == "Id" && r.ID == "":
			r.ID = text
		case name == r.Element && r.ARN == "":
			r.ARN = text
		case name == "Event" && len(r.Events) < notificationEventsMax:
			r.Events = append(r.Events, text)
		default:
			return s3.MalformedXML()
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case r.ARN == "" || len(r.Events) == 0:
		return s3.Errorf(s3.CodeMalformedXML, "A %sConfiguration needs a %s and at least one Event.", r.Element, r.Element)
	}
	return r.parseARN()
}

func (r *NotificationRule) parseFilter(x *s3.XMLReader) error {
	return x.Children(func(name string) error {
		if name != "S3Key" {
			return s3.MalformedXML()
		}
		return x.Children(func(name string) error {
			if name != "FilterRule" {
				return s3.MalformedXML()
			}
			var f NotificationFilter
			err := x.Children(func(name string) (err error) {
				switch {
				case name == "Name" && f.Name == "":
					f.Name, err = x.Trimmed()
				case name == "Value" && f.Value == "":
					f.Value, err = x.Text()
				default:
					err = s3.MalformedXML()
				}
				return err
			})
			kind := strings.ToLower(f.Name)
			switch {
			case err != nil:
				return err
			case kind != "prefix" && kind != "suffix":
				return s3.InvalidArgument("FilterRule.Name", f.Name[:min(len(f.Name), 64)], "The name of a filter rule must be either prefix or suffix.")
			case slices.ContainsFunc(r.Filters, func(o NotificationFilter) bool { return strings.ToLower(o.Name) == kind }):
				return s3.InvalidArgument("FilterRule.Name", f.Name, "Cannot specify more than one "+kind+" rule in a filter.")
			case len(f.Value) > object.KeyBytesMax:
				return s3.Errorf(s3.CodeInvalidArgument, "The %s of a filter rule has %d bytes; at most %d are allowed.", kind, len(f.Value), object.KeyBytesMax)
			}
			r.Filters = append(r.Filters, f)
			return nil
		})
	})
}

// parseARN sets the rule's target from its ARN. It ignores the region and the AWS account.
func (r *NotificationRule) parseARN() error {
	service := notificationServices[r.Element]
	p := strings.Split(r.ARN, ":")
	switch {
	case len(p) < 6 || p[0] != "arn" || p[2] != service:
	case p[1] == "minio" && len(p) == 6 && p[5] != "":
		r.TargetName, r.TargetType = p[4], p[5]
	case p[1] != "aws" && !strings.HasPrefix(p[1], "aws-"):
	case service != "lambda" && len(p) == 6:
		r.TargetName = p[5]
	case service == "lambda" && p[5] == "function" && (len(p) == 7 || len(p) == 8): // an eighth field is the function's version
		r.TargetName = p[6]
	}
	if r.TargetName == "" {
		name := map[bool]string{true: "function:NAME", false: "NAME"}[service == "lambda"]
		return s3.InvalidArgument(r.Element, r.ARN, "The ARN could not be parsed. A "+r.Element+" is arn:aws:"+service+":REGION:ACCOUNT:"+name+
			" or arn:minio:"+service+"::NAME:TYPE; `minikv notify status` lists the targets.")
	}
	if r.IsMinIO() {
		return MinIOFilter{r.filter("prefix"), r.filter("suffix")}.Check()
	}
	return nil
}

// checkPairs rejects duplicate IDs and overlapping rules, as AWS does. Rules with MinIO's ARNs may
// overlap, but must not be identical.
func (n *Notification) checkPairs() error {
	for i := range n.Rules {
		a := &n.Rules[i]
		for _, b := range n.Rules[:i] {
			switch {
			case !a.IsMinIO() && !b.IsMinIO() && a.overlaps(&b):
				return s3.NewError(s3.CodeInvalidArgument, "Configuration is ambiguously defined. Cannot have overlapping suffixes in two rules "+
					"if the prefixes are overlapping for the same event type.")
			case a.ID != "" && a.ID == b.ID:
				return s3.InvalidArgument("Id", a.ID, "Same ID used for multiple configurations. IDs must be unique.")
			case a.repeats(&b): // mc event add --ignore-existing matches the text of this error
				return s3.NewError(s3.CodeInvalidArgument, "An object key name filtering rule defined with overlapping prefixes, overlapping suffixes, or "+
					"overlapping combinations of prefixes and suffixes for the same event types: the same rule appears twice.")
			}
		}
	}
	return nil
}

func (r *NotificationRule) overlaps(o *NotificationRule) bool {
	either := func(has func(s, part string) bool, a, b string) bool { return has(a, b) || has(b, a) }
	covers := func(event, pattern string) bool {
		group, all := strings.CutSuffix(pattern, "*")
		return event == pattern || (all && strings.HasPrefix(event, group))
	}
	prefixesOverlap := either(strings.HasPrefix, r.filter("prefix"), o.filter("prefix"))
	suffixesOverlap := either(strings.HasSuffix, r.filter("suffix"), o.filter("suffix"))
	if !prefixesOverlap || !suffixesOverlap {
		return false
	}
	return slices.ContainsFunc(r.Events, func(a string) bool {
		return slices.ContainsFunc(o.Events, func(b string) bool { return either(covers, a, b) })
	})
}

func (r *NotificationRule) repeats(o *NotificationRule) bool {
	return r.ARN == o.ARN && r.filter("prefix") == o.filter("prefix") && r.filter("suffix") == o.filter("suffix") &&
		slices.Equal(slices.Sorted(slices.Values(r.Events)), slices.Sorted(slices.Values(o.Events)))
}
