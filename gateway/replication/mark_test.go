package replication

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Remotes store marks that older releases have written for buckets without a nonce, and those marks
// must stay valid.
func TestSourceIDOfABucketWithoutANonceDoesNotChange(t *testing.T) {
	b := &metapb.BucketRow{Id: []byte{0, 0, 0, 0, 0, 7, 0, 0}, CreatedMs: 1_700_000_000_000, Name: "photos"}
	require.Equal(t, "ab6ba1029d6c", sourceID(b))
}

// FuzzMark checks that a mark is valid only for the bucket and key that it was written for.
func FuzzMark(f *testing.F) {
	row := &metapb.ObjectRow{Version: bytes.Repeat([]byte{1}, object.VersionLen), Since: bytes.Repeat([]byte{2}, object.VersionLen)}
	text := formatMark("source", row, "bucket", "key")
	require.Equal(f, mark{source: "source", version: string(row.Version), changed: string(row.Since)}, parseMark(text, "bucket", "key"))
	f.Add(text)
	f.Add("source null null " + placeDigest("bucket", "key"))
	f.Fuzz(func(t *testing.T, text string) {
		m := parseMark(text, "bucket", "key")
		if m == (mark{}) {
			return
		}
		require.Equal(t, text, formatMark(m.source, &metapb.ObjectRow{Version: []byte(m.version), Since: []byte(m.changed)}, "bucket", "key"))
		require.Zero(t, parseMark(text, "bucket", "other"))
		require.Zero(t, parseMark(text, "other", "key"))
	})
}
