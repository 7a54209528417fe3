package replication

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// markName is the name of the user metadata in which a replica records its source bucket and
// version. Other servers assign their own version ids and times, so only this mark shows which
// version an object is a copy of.
const (
	markName   = "minikv-replica"
	markHeader = "x-amz-meta-" + markName
)

// positionName is the name of the user metadata that records the source's log position and time
// when it sent a replica, as "TIMELINE INDEX TIME" in hexadecimal. The position is not a field of
// the mark, because older releases accept only marks with four fields.
const (
	positionName   = "minikv-replica-position"
	positionHeader = "x-amz-meta-" + positionName
)

// SourceHeader is the HTTP header that identifies the sending bucket in the requests that write
// replicas. See CheckSource.
const SourceHeader = "Minikv-Replication-Source"

// mark is the parsed form of the user metadata markName, which identifies the source of a replica.
// Its text is "SOURCE VERSION CHANGED PLACE", all in hexadecimal. PLACE is a digest of the
// replica's bucket and key, which invalidates the mark when a client copies the object, with its
// metadata, elsewhere.
type mark struct {
	source  string // the source's sourceID; empty if the object has no valid mark
	version string // the bytes of the version id
	// changed is the stamp (log position) of the version's last change before it was sent.
	changed string
	// lostMs is the time at which the replica was sent, if the source has since been rolled back to an
	// earlier state, and 0 otherwise. If it is set, version and changed are empty, because the source
	// reuses the same stamps for other writes.
	lostMs int64
}

func formatPosition(p *metapb.LogPosition) string {
	return fmt.Sprintf("%x %x %x", p.Timeline, p.Index, time.Now().UnixMilli())
}

// parsePosition parses the result of formatPosition. It returns nil if text is not valid.
func parsePosition(text string) (_ *metapb.LogPosition, sentMs int64) {
	p := new(metapb.LogPosition)
	if _, err := fmt.Sscanf(text, "%x %x %x", &p.Timeline, &p.Index, &sentMs); err != nil || sentMs <= 0 {
		return nil, 0
	}
	return p, sentMs
}

func placeDigest(bucket, key string) string {
	sum := sha256.Sum256([]byte(bucket + "/" + key))
	return hex.EncodeToString(sum[:4])
}

func formatMark(source string, row *metapb.ObjectRow, bucket, key string) string {
	return fmt.Sprintf("%s %x %x %s", source, row.Version, object.ChangedAt(row), placeDigest(bucket, key))
}

func parseMark(text, bucket, key string) mark {
	fields := strings.Split(text, " ")
	if len(fields) != 4 || fields[3] != placeDigest(bucket, key) {
		return mark{}
	}
	version, _, err := object.ParseVersion(fields[1])
	changed, _, err2 := object.ParseVersion(fields[2])
	if err != nil || err2 != nil || version == nil || changed == nil {
		return mark{}
	}
	return mark{source: fields[0], version: string(version), changed: string(changed)}
}

// markText returns the unparsed mark in a local object's user metadata, or "" if there is none.
func markText(row *metapb.ObjectRow) string {
	for _, p := range row.GetAttributes().GetUserMetadata() {
		if p.Name == markName {
			return p.Value
		}
	}
	return ""
}

// isReplica reports whether a local object was written by another bucket's replication rule.
func isReplica(b *metapb.BucketRow, key string, row *metapb.ObjectRow) bool {
	text := markText(row)
	return text != "" && parseMark(text, b.Name, key).source != ""
}

// marksFit reports whether an object's user metadata has room for a mark and a position, which may
// be empty. It counts the x-amz-meta- prefix of each name, because some servers do.
func marksFit(row *metapb.ObjectRow, mark, position string) bool {
	size := len(markHeader) + len(mark)
	if position != "" {
		size += len(positionHeader) + len(position)
	}
	for _, p := range row.GetAttributes().GetUserMetadata() {
		if p.Name != markName && p.Name != positionName {
			size += len("x-amz-meta-") + len(p.Name) + len(p.Value)
		}
	}
	return size <= object.UserMetadataMax
}

// CheckSource returns an error if b must not accept replicas from the bucket that source
// identifies, because b is that bucket or has replication rules of its own. This prevents
// replication cycles, and keeps two sites from overwriting each other's writes.
func CheckSource(b *metapb.BucketRow, source string) error {
	switch {
	case source == sourceID(b):
		return invalid("a bucket cannot be replicated to itself")
	case b.Replicates:
		return invalid("the bucket %s has replication rules of its own, so it accepts no replicas; replicate in one direction only, or use a standby", b.Name)
	}
	return nil
}
