package repair

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Last is the result of LastCopies. It counts the live blobs whose only intact copies are on
// certain volumes, according to the missing rows, and the stripes that would have fewer than k
// intact pieces without those volumes.
type Last struct {
	Count int64
	Some  []object.BlobID // the first few of the blobs, at most lastNamed
}

const lastNamed = 5

// runPrefixLen is the length of the prefix of a blob ID that holds the pool and the run. All pieces
// of a stripe share this prefix.
const runPrefixLen = 13

func (l *Last) String() string {
	names := make([]string, len(l.Some))
	for i, id := range l.Some {
		names[i] = id.String()
	}
	more := ""
	if l.Count > int64(len(names)) {
		more = ", ..."
	}
	return fmt.Sprintf("%d blobs (%s%s)", l.Count, strings.Join(names, ", "), more)
}

// LastCopies finds the blobs that would be left without a known intact replica if the volumes
// selected by without were removed. Copies on joining or former members, or on members that are
// out, do not count as remaining. It reads all missing rows, page by page, and considers only blobs
// that have one.
func LastCopies(ctx context.Context, m upkeep.Metadata, without func(volume uint32) bool) (Last, error) {
	var last Last
	t, err := readTopology(ctx, m)
	if err != nil {
		return last, err
	}
	var suspects []object.BlobID
	var run []byte // the ID prefix of the run whose rows are being read
	lacking := map[object.BlobID][]uint32{}
	flush := func(all bool) error {
		judged := map[object.BlobID]bool{}
		for _, id := range slices.SortedFunc(maps.Keys(lacking), func(a, b object.BlobID) int { return bytes.Compare(a[:], b[:]) }) {
			if first := id.Sibling(0); !judged[first] && t.dependsOn(first, lacking, without) {
				suspects = append(suspects, first)
			}
			judged[id.Sibling(0)] = true
		}
		clear(lacking)
		if len(suspects) < clearMax && !all {
			return nil
		}
		known, err := readLiveness(ctx, m, suspects)
		for i := range known {
			if known[i].alive {
				last.Count++
				if len(last.Some) < lastNamed {
					last.Some = append(last.Some, suspects[i])
				}
			}
		}
		suspects = suspects[:0]
		return err
	}
	for row, err := range metaquery.Missing(ctx, m.Read, &metapb.MissingQuery{Limit: pageRows}) {
		if err != nil {
			return last, err
		}
		id, err := object.BlobIDFrom(row.Blob)
		if err != nil {
			return last, err
		}
		if prefix := id[:runPrefixLen]; !bytes.Equal(prefix, run) {
			if err := flush(false); err != nil {
				return last, err
			}
			run = prefix
		}
		lacking[id] = append(lacking[id], row.Volume)
	}
	err = flush(true) // updates last
	return last, err
}

// dependsOn reports whether a blob, or the stripe of a piece, may have data on the volumes selected
// by without, and would be unreadable if they were removed. Members that are out do not count as
// remaining.
func (t *topology) dependsOn(id object.BlobID, lacking map[object.BlobID][]uint32, without func(uint32) bool) bool {
	left, going := 0, 0
	for slot := range max(1, id.Code().Pieces()) {
		row, lacks := t.shard(id.Sibling(slot)), lacking[id.Sibling(slot)]
		stays := func(v uint32) bool {
			at := t.volumes[v]
			return !without(v) && at != nil && at.State < meta.VolumeOut && !slices.Contains(lacks, v)
		}
		goes := func(v uint32) bool { return without(v) && !slices.Contains(lacks, v) }
		if slices.ContainsFunc(row.Members, stays) {
			left++
		} else if slices.ContainsFunc(slices.Concat(row.Members, row.Joining, row.Leaving), goes) {
			going++
		}
	}
	return going > 0 && left < max(1, id.Code().Data())
}
