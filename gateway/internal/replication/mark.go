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

// markName is the user metadata in which a replica says where it comes from. Other servers choose
// their own version ids and times, so nothing else tells which version an object is a copy of.
const (
	markName   = "minikv-replica"
	markHeader = "x-amz-meta-" + markName
)

// positionName is the user metadata beside a mark with the position of the source when it sent the
// replica, as "TIMELINE INDEX TIME" in hexadecimal. It is no field of the mark, because older
// releases accept only marks with four fields.
const (
	positionName   = "minikv-replica-position"
	positionHeader = "x-amz-meta-" + positionName
)

// SourceHeader names the sending bucket in the requests that write replicas. See CheckSource.
const SourceHeader = "Minikv-Replication-Source"

// mark is "SOURCE VERSION CHANGED PLACE", all in hexadecimal. PLACE is a digest of the replica's
// bucket and key, because a client's copy of the object carries the mark along.
type mark struct {
	source  string // see sourceID; "": the object has no valid mark
	version string // the bytes of the version id
	changed string // the stamp of its last change when it was sent
	// lostMs is when the replica was sent, if the source has since been rolled back to a time before
	// that. version and changed are then empty, because it uses the same stamps for other writes.
	lostMs int64
}

func formatPosition(p *metapb.LogPosition) string {
	return fmt.Sprintf("%x %x %x", p.Timeline, p.Index, time.Now().UnixMilli())
}

// parsePosition returns nil for a text that is no position.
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

// markText returns the mark of a local object, valid or not.
func markText(row *metapb.ObjectRow) string {
	for _, p := range row.GetAttributes().GetUserMetadata() {
		if p.Name == markName {
			return p.Value
		}
	}
	return ""
}

// isReplica reports whether replication has written a local object.
func isReplica(b *metapb.BucketRow, key string, row *metapb.ObjectRow) bool {
	text := markText(row)
	return text != "" && parseMark(text, b.Name, key).source != ""
}

// marksFit reports whether the user metadata of an object has room for a mark and a position, which
// may be empty. Servers differ in whether they count the prefix of the names.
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

// CheckSource refuses the request of another bucket's replication, if this bucket is replicated
// itself. Changes then cannot go round in a circle, and no two sites overwrite each other's writes.
func CheckSource(b *metapb.BucketRow, source string) error {
	switch {
	case source == sourceID(b):
		return invalid("a bucket cannot be replicated to itself")
	case b.Replicates:
		return invalid("the bucket %s has replication rules of its own, so it accepts no replicas; replicate in one direction only, or use a standby", b.Name)
	}
	return nil
}
