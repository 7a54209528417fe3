// Package event converts the changes of a bucket into S3 events, in the formats of AWS and MinIO.
//
// [Name] and [MinIOName] return the event name of a change, and [AWS] and [MinIO] build its
// [Record]. Begin reading at the table byKind in names.go.
package event

import (
	"slices"
	"strings"

	"minikv/proto/metapb"
)

// names holds the event names of a change in AWS and in MinIO. A name is empty if that system has
// no event for the change.
type names struct{ aws, minio string }

func sameName(name string) names { return names{name, name} }

var (
	copied        = sameName("s3:ObjectCreated:Copy")
	removed       = sameName("s3:ObjectRemoved:Delete")
	markerCreated = sameName("s3:ObjectRemoved:DeleteMarkerCreated")

	expired              = names{"s3:LifecycleExpiration:Delete", removed.minio}
	expiredMarkerCreated = names{"s3:LifecycleExpiration:DeleteMarkerCreated", markerCreated.minio}
)

var byKind = map[metapb.ChangeKind]names{
	metapb.ChangeKind_CHANGE_PUT:            sameName("s3:ObjectCreated:Put"),
	metapb.ChangeKind_CHANGE_POST:           sameName("s3:ObjectCreated:Post"),
	metapb.ChangeKind_CHANGE_COPY:           copied,
	metapb.ChangeKind_CHANGE_COMPLETE:       sameName("s3:ObjectCreated:CompleteMultipartUpload"),
	metapb.ChangeKind_CHANGE_RENAME:         copied,
	metapb.ChangeKind_CHANGE_RESTORE:        copied,
	metapb.ChangeKind_CHANGE_DELETE:         removed,
	metapb.ChangeKind_CHANGE_DELETE_MARKER:  markerCreated,
	metapb.ChangeKind_CHANGE_DELETE_VERSION: removed,
	metapb.ChangeKind_CHANGE_RENAME_SOURCE:  removed,
	metapb.ChangeKind_CHANGE_PUT_TAGS:       {"s3:ObjectTagging:Put", "s3:ObjectCreated:PutTagging"},
	metapb.ChangeKind_CHANGE_DELETE_TAGS:    {"s3:ObjectTagging:Delete", "s3:ObjectCreated:DeleteTagging"},
	metapb.ChangeKind_CHANGE_ACL:            sameName("s3:ObjectAcl:Put"),
	metapb.ChangeKind_CHANGE_RETENTION:      {"s3:ObjectRetention:Put", "s3:ObjectCreated:PutRetention"},
	metapb.ChangeKind_CHANGE_LEGAL_HOLD:     {"", "s3:ObjectCreated:PutLegalHold"},
	metapb.ChangeKind_CHANGE_TRANSITION:     {"s3:LifecycleTransition", "s3:ObjectTransition:Complete"},
}

func namesOf(c *metapb.ChangeRow) names {
	n := byKind[c.Kind]
	switch {
	// Only the store in which a client made the change sends an event for it.
	case c.Origin || c.Replica:
		return names{}
	case c.Lifecycle && n == removed:
		return expired
	case c.Lifecycle && n == markerCreated:
		return expiredMarkerCreated
	}
	return n
}

// Name returns the AWS event name of a change, such as s3:ObjectCreated:Put. It returns "" if the
// change has no event.
func Name(c *metapb.ChangeRow) string { return namesOf(c).aws }

// MinIOName is like Name, but returns MinIO's event name. MinIO reports changes of tags and locks
// as ObjectCreated, and expirations as ObjectRemoved.
func MinIOName(c *metapb.ChangeRow) string { return namesOf(c).minio }

// Matches reports whether an event name equals pattern, or belongs to the group that a pattern such
// as s3:ObjectCreated:* selects.
func Matches(pattern, name string) bool {
	group, ok := strings.CutSuffix(pattern, "*")
	if !ok {
		return name != "" && pattern == name
	}
	return strings.Count(group, ":") == 2 && strings.HasSuffix(group, ":") && strings.HasPrefix(name, group)
}

// Known reports whether pattern matches any event that minikv sends, under its AWS or its MinIO
// name.
func Known(pattern string) bool {
	for _, n := range byKind {
		if Matches(pattern, n.aws) || Matches(pattern, n.minio) {
			return true
		}
	}
	return Matches(pattern, expired.aws) || Matches(pattern, expiredMarkerCreated.aws)
}

// Reads is the prefix of the event names for GET and HEAD requests.
const Reads = "s3:ObjectAccessed:"

// absentPrefixes are the name prefixes of the events that AWS or MinIO send, but minikv does not.
var absentPrefixes = []string{
	Reads, "s3:ObjectRestore:", "s3:Replication:", "s3:IntelligentTiering", "s3:ReducedRedundancyLostObject", "s3:ObjectAnnotation:",
	"s3:ObjectTransition:", "s3:Scanner:", "s3:BucketCreated", "s3:BucketRemoved", "s3:LifecycleDelMarkerExpiration:", "s3:ObjectRemoved:NoOP",
	"s3:ObjectRemoved:DeleteAllVersions",
}

// Absent reports whether pattern names events that AWS or MinIO send, but minikv does not. The
// result is meaningful only if Known is false for the pattern.
func Absent(pattern string) bool {
	return slices.ContainsFunc(absentPrefixes, func(start string) bool { return strings.HasPrefix(pattern, start) })
}
