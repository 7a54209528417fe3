// Package event turns the changes of a bucket into S3 events, in the forms of AWS and of MinIO.
package event

import (
	"slices"
	"strings"

	"minikv/proto/metapb"
)

// names are what AWS and MinIO call a change; empty: that has no event for it.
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
	case c.Origin || c.Replica: // the event belongs to the store in which a client made the change
		return names{}
	case c.Lifecycle && n == removed:
		return expired
	case c.Lifecycle && n == markerCreated:
		return expiredMarkerCreated
	}
	return n
}

// Name returns what AWS calls the event of a change, such as s3:ObjectCreated:Put. It is empty if
// the change makes none.
func Name(c *metapb.ChangeRow) string { return namesOf(c).aws }

// MinIOName is Name for MinIO, where changes of tags and locks count as ObjectCreated, and
// expirations as ObjectRemoved.
func MinIOName(c *metapb.ChangeRow) string { return namesOf(c).minio }

// Matches reports whether a name is the pattern, or is in a group such as s3:ObjectCreated:*.
func Matches(pattern, name string) bool {
	group, ok := strings.CutSuffix(pattern, "*")
	if !ok {
		return name != "" && pattern == name
	}
	return strings.Count(group, ":") == 2 && strings.HasSuffix(group, ":") && strings.HasPrefix(name, group)
}

// Known reports whether a pattern matches any event of either form.
func Known(pattern string) bool {
	for _, n := range byKind {
		if Matches(pattern, n.aws) || Matches(pattern, n.minio) {
			return true
		}
	}
	return Matches(pattern, expired.aws) || Matches(pattern, expiredMarkerCreated.aws)
}

// Reads begins the names of the events of GET and HEAD.
const Reads = "s3:ObjectAccessed:"

// absentPrefixes begin the names of the events that AWS or MinIO have, and minikv has not.
var absentPrefixes = []string{
	Reads, "s3:ObjectRestore:", "s3:Replication:", "s3:IntelligentTiering", "s3:ReducedRedundancyLostObject", "s3:ObjectAnnotation:",
	"s3:ObjectTransition:", "s3:Scanner:", "s3:BucketCreated", "s3:BucketRemoved", "s3:LifecycleDelMarkerExpiration:", "s3:ObjectRemoved:NoOP",
	"s3:ObjectRemoved:DeleteAllVersions",
}

// Absent reports whether a pattern that is not Known names events of AWS or MinIO.
func Absent(pattern string) bool {
	return slices.ContainsFunc(absentPrefixes, func(start string) bool { return strings.HasPrefix(pattern, start) })
}
