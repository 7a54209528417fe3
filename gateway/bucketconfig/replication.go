package bucketconfig

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"minikv/gateway/s3"
)

// These are AWS's limits for a replication configuration.
const (
	replicationRulesMax = 1000
	replicationIDMax    = 255
)

// These are the prefixes of the ARNs that can name a replication destination.
const (
	BucketARNPrefix = "arn:aws:s3:::"
	RemoteARNPrefix = "arn:minio:replication:"
)

// Switch is the Status of an element of a replication rule. It is empty if the element is absent.
type Switch string

// These are the values of Switch.
const (
	Enabled  Switch = "Enabled"
	Disabled Switch = "Disabled"
)

// SwitchOf returns Enabled if on is true, and otherwise Disabled.
func SwitchOf(on bool) Switch {
	if on {
		return Enabled
	}
	return Disabled
}

// Replication is the replication configuration of a bucket.
type Replication struct {
	Role  string
	Rules []ReplicationRule
}

// ReplicationRule selects the objects that are replicated to one destination.
type ReplicationRule struct {
	ID       string
	Status   Switch
	Priority int
	Prefix   string
	Tags     []s3.Tag
	Legacy   bool // the rule has the first schema version, with Prefix instead of Filter

	DeleteMarkers        Switch
	DeleteVersions       Switch // MinIO's DeleteReplication
	Existing             Switch
	KMS                  Switch // SseKmsEncryptedObjects
	ReplicaModifications Switch

	Destination  string // an ARN
	StorageClass string
	KMSKey       string // ReplicaKmsKeyID
	Metrics      Switch // no effect, since replication metrics are always exported
}

// DestinationOf returns the ARN of a rule's destination. Older MinIO clients put that ARN into
// Role.
func (r *Replication) DestinationOf(rule *ReplicationRule) string {
	if strings.HasPrefix(r.Role, RemoteARNPrefix) {
		return r.Role
	}
	return rule.Destination
}

// Deletes reports whether the rule replicates the deletion of a key.
func (r *ReplicationRule) Deletes() bool {
	byDefault := r.Legacy && r.DeleteMarkers == ""
	return r.DeleteMarkers == Enabled || byDefault
}

// ParseReplication parses and checks the body of PutBucketReplication.
func ParseReplication(body []byte) (*Replication, error) {
	r := new(Replication)
	err := s3.ParseXML(body, "ReplicationConfiguration", func(x *s3.XMLReader) error {
		return uniqueChildren(x, "Rule", func(name string) (err error) {
			switch {
			case name == "Role":
				r.Role, err = x.Trimmed()
			case name != "Rule":
				err = s3.MalformedXML()
			case len(r.Rules) == replicationRulesMax:
				err = s3.Errorf(s3.CodeInvalidRequest, "A replication configuration has at most %d rules.", replicationRulesMax)
			default:
				r.Rules = append(r.Rules, ReplicationRule{})
				err = r.Rules[len(r.Rules)-1].parse(x)
			}
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	if len(r.Rules) == 0 {
		return nil, s3.NewError(s3.CodeMalformedXML, "A replication configuration needs at least one Rule. Remove it with DeleteBucketReplication.")
	}
	return r, r.check()
}

func parseReplication(body []byte) (Document, error) {
	r, err := ParseReplication(body)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// check rejects duplicate rule IDs and priorities, and assigns IDs to the rules that have none.
func (r *Replication) check() error {
	ids, priorities := map[string]bool{}, map[int]bool{}
	for _, rule := range r.Rules {
		switch {
		case rule.ID != "" && ids[rule.ID]:
			return s3.InvalidArgument("ID", rule.ID, "Rule ID must be unique. Found same ID for more than one rule")
		case !rule.Legacy && priorities[rule.Priority]:
			return s3.Errorf(s3.CodeInvalidRequest, "Found duplicate priority %d. Each rule needs a priority of its own.", rule.Priority)
		}
		ids[rule.ID], priorities[rule.Priority] = true, priorities[rule.Priority] || !rule.Legacy
	}
	for i, n := 0, 1; i < len(r.Rules); i++ {
		for ; r.Rules[i].ID == ""; n++ {
			if id := "rule-" + strconv.Itoa(n); !ids[id] {
				r.Rules[i].ID = id
			}
		}
	}
	return nil
}

// uniqueChildren is like XMLReader.Children, but rejects duplicate child elements, except for those
// with the name in repeats.
func uniqueChildren(x *s3.XMLReader, repeats string, f func(name string) error) error {
	var seen []string
	return x.Children(func(name string) error {
		if slices.Contains(seen, name) {
			return s3.MalformedXML()
		}
		if name != repeats {
			seen = append(seen, name)
		}
		return f(name)
	})
}

func (r *ReplicationRule) parse(x *s3.XMLReader) error {
	filtered := false
	err := uniqueChildren(x, "", func(name string) (err error) {
		switch name {
		case "ID":
			r.ID, err = x.Text()
		case "Status":
			err = r.Status.parseText(x)
		case "Priority":
			err = r.parsePriority(x)
		case "Prefix":
			r.Legacy = true
			r.Prefix, err = x.Text()
		case "Filter":
			filtered = true
			err = r.parseFilter(x, true)
		case "DeleteMarkerReplication":
			err = r.DeleteMarkers.parse(x)
		case "DeleteReplication":
			err = r.DeleteVersions.parse(x)
		case "ExistingObjectReplication":
			err = r.Existing.parse(x)
		case "SourceSelectionCriteria":
			err = r.parseCriteria(x)
		case "Destination":
			err = r.parseDestination(x)
		default:
			err = s3.MalformedXML()
		}
		return err
	})
	// The elements may come in any order, so their combination is checked at the end.
	switch {
	case err != nil:
		return err
	case r.Status == "" || r.Destination == "":
		return s3.NewError(s3.CodeMalformedXML, "A replication rule needs a Status, and a Destination with a Bucket.")
	case r.Legacy && filtered:
		return s3.NewError(s3.CodeMalformedXML, "A replication rule has either a Prefix or a Filter.")
	case utf8.RuneCountInString(r.ID) > replicationIDMax:
		return s3.Errorf(s3.CodeInvalidArgument, "The ID of a rule has at most %d characters.", replicationIDMax)
	case r.KMSKey != "" && r.KMS != Enabled:
		return s3.NewError(s3.CodeInvalidRequest, "SseKmsEncryptedObjects must be specified if EncryptionConfiguration is present.")
	}
	r.Legacy = !filtered // a rule with neither Prefix nor Filter has the legacy form too
	return nil
}

func (r *ReplicationRule) parsePriority(x *s3.XMLReader) error {
	text, err := x.Trimmed()
	if err != nil {
		return err
	}
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return s3.InvalidArgument("Priority", text, "Priority must be between 0 and 2147483647.")
	}
	r.Priority = int(n)
	return nil
}

// parseFilter parses a Filter element if outer is set, and otherwise the And element inside it.
// MinIO's clients send all three children of a Filter, and leave the unused ones empty.
func (r *ReplicationRule) parseFilter(x *s3.XMLReader, outer bool) error {
	return uniqueChildren(x, "Tag", func(name string) error {
		switch {
		case name == "And" && outer:
			return r.parseFilter(x, false)
		case name == "Tag":
			return r.parseTag(x)
		case name != "Prefix":
			return s3.MalformedXML()
		}
		prefix, err := x.Text()
		if prefix != "" && r.Prefix != "" && prefix != r.Prefix {
			return s3.NewError(s3.CodeMalformedXML, "The Filter of a replication rule has at most one Prefix.")
		}
		if prefix != "" {
			r.Prefix = prefix
		}
		return err
	})
}

// replicationTagsMax limits the tags in a filter to the number of tags that an object can have.
const replicationTagsMax = 10

// readLooseTag reads a Tag element, in which MinIO's clients leave out an empty Key or Value.
func readLooseTag(x *s3.XMLReader) (t s3.Tag, err error) {
	err = uniqueChildren(x, "", func(name string) (err error) {
		switch name {
		case "Key":
			t.Key, err = x.Text()
		case "Value":
			t.Value, err = x.Text()
		default:
			err = s3.MalformedXML()
		}
		return err
	})
	return t, err
}

func (r *ReplicationRule) parseTag(x *s3.XMLReader) error {
	t, err := readLooseTag(x)
	switch {
	case err != nil || t == s3.Tag{}:
		return err
	case t.Key == "":
		return s3.NewError(s3.CodeInvalidTag, "The TagKey you have provided is invalid")
	case slices.ContainsFunc(r.Tags, func(o s3.Tag) bool { return o.Key == t.Key }):
		return s3.NewError(s3.CodeInvalidRequest, "Duplicate Tag Keys are not allowed.")
	case len(r.Tags) == replicationTagsMax:
		return s3.Errorf(s3.CodeInvalidRequest, "The Filter of a replication rule has at most %d tags.", replicationTagsMax)
	}
	r.Tags = append(r.Tags, t)
	return nil
}

func (r *ReplicationRule) parseCriteria(x *s3.XMLReader) error {
	return uniqueChildren(x, "", func(name string) error {
		switch name {
		case "SseKmsEncryptedObjects":
			return r.KMS.parse(x)
		case "ReplicaModifications":
			return r.ReplicaModifications.parse(x)
		}
		return s3.MalformedXML()
	})
}

func (r *ReplicationRule) parseDestination(x *s3.XMLReader) error {
	return uniqueChildren(x, "", func(name string) (err error) {
		switch name {
		case "Bucket":
			r.Destination, err = x.Trimmed()
		case "StorageClass":
			if r.StorageClass, err = x.Trimmed(); err == nil && r.StorageClass != "" && !slices.Contains(replicaClasses, r.StorageClass) {
				err = s3.Errorf(s3.CodeInvalidStorageClass, "The StorageClass of a Destination is one of %s.", strings.Join(replicaClasses, ", "))
			}
		case "EncryptionConfiguration":
			err = uniqueChildren(x, "", func(name string) (err error) {
				if name != "ReplicaKmsKeyID" {
					return s3.MalformedXML()
				}
				r.KMSKey, err = x.Trimmed()
				return err
			})
		case "Metrics":
			err = uniqueChildren(x, "", func(name string) error {
				if name == "EventThreshold" {
					return s3.NewError(s3.CodeNotImplemented, "Metrics with an EventThreshold is not implemented. Alert on minikv_worker_lag_seconds instead.")
				}
				return r.Metrics.parseChild(x, name)
			})
		case "ReplicationTime":
			err = s3.NewError(s3.CodeNotImplemented, "ReplicationTime is not implemented: changes are sent as soon as possible. Alert on minikv_worker_lag_seconds instead.")
		case "Account", "AccessControlTranslation":
			err = s3.Errorf(s3.CodeNotImplemented, "%s is not implemented: replicas belong to the account whose credentials the remote has.", name)
		default:
			err = s3.MalformedXML()
		}
		return err
	})
}

// replicaClasses lists the storage classes that a rule may request at its destination.
var replicaClasses = []string{
	"STANDARD", "REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE",
}

// parse parses an element whose only child is Status.
func (s *Switch) parse(x *s3.XMLReader) error {
	return uniqueChildren(x, "", func(name string) error { return s.parseChild(x, name) })
}

func (s *Switch) parseChild(x *s3.XMLReader, name string) error {
	if name != "Status" {
		return s3.MalformedXML()
	}
	return s.parseText(x)
}

// parseText parses the text of a Status element. It accepts an empty Status, which MinIO's clients
// send for an absent element.
func (s *Switch) parseText(x *s3.XMLReader) error {
	text, err := x.OneOf(string(Enabled), string(Disabled), "")
	*s = Switch(text)
	return err
}

func (s Switch) appendXML(dst []byte, name string) []byte {
	if s == "" {
		return dst
	}
	return s3.AppendClose(s3.AppendElement(s3.AppendOpen(dst, name), "Status", string(s)), name)
}

// AppendXML implements Document.
func (r *Replication) AppendXML(dst []byte) []byte {
	dst = s3.AppendElement(s3.AppendRoot(dst, "ReplicationConfiguration"), "Role", r.Role)
	for i := range r.Rules {
		dst = r.Rules[i].appendXML(dst)
	}
	return s3.AppendClose(dst, "ReplicationConfiguration")
}

func (r *ReplicationRule) appendXML(dst []byte) []byte {
	dst = s3.AppendElement(s3.AppendOpen(dst, "Rule"), "ID", r.ID)
	if !r.Legacy || r.Priority != 0 {
		dst = s3.AppendElement(dst, "Priority", strconv.Itoa(r.Priority))
	}
	dst = s3.AppendElement(r.appendFilter(dst), "Status", string(r.Status))
	if r.KMS != "" || r.ReplicaModifications != "" {
		dst = r.KMS.appendXML(s3.AppendOpen(dst, "SourceSelectionCriteria"), "SseKmsEncryptedObjects")
		dst = s3.AppendClose(r.ReplicaModifications.appendXML(dst, "ReplicaModifications"), "SourceSelectionCriteria")
	}
	dst = r.Existing.appendXML(dst, "ExistingObjectReplication")
	dst = s3.AppendElement(s3.AppendOpen(dst, "Destination"), "Bucket", r.Destination)
	if r.StorageClass != "" {
		dst = s3.AppendElement(dst, "StorageClass", r.StorageClass)
	}
	if r.KMSKey != "" {
		dst = s3.AppendElement(s3.AppendOpen(dst, "EncryptionConfiguration"), "ReplicaKmsKeyID", r.KMSKey)
		dst = s3.AppendClose(dst, "EncryptionConfiguration")
	}
	dst = s3.AppendClose(r.Metrics.appendXML(dst, "Metrics"), "Destination")
	dst = r.DeleteMarkers.appendXML(dst, "DeleteMarkerReplication")
	return s3.AppendClose(r.DeleteVersions.appendXML(dst, "DeleteReplication"), "Rule")
}

func (r *ReplicationRule) appendFilter(dst []byte) []byte {
	if r.Legacy {
		return s3.AppendElement(dst, "Prefix", r.Prefix)
	}
	dst = s3.AppendOpen(dst, "Filter")
	criteria := len(r.Tags)
	if r.Prefix != "" {
		criteria++
	}
	and := criteria > 1
	if and {
		dst = s3.AppendOpen(dst, "And")
	}
	if r.Prefix != "" {
		dst = s3.AppendElement(dst, "Prefix", r.Prefix)
	}
	for _, t := range r.Tags {
		dst = s3.AppendElement(s3.AppendOpen(dst, "Tag"), "Key", t.Key)
		dst = s3.AppendClose(s3.AppendElement(dst, "Value", t.Value), "Tag")
	}
	if and {
		dst = s3.AppendClose(dst, "And")
	}
	return s3.AppendClose(dst, "Filter")
}
