package expiry

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/meta/lifecycle"
	"minikv/internal/testutil/testenv"
	"minikv/proto/metapb"
)

// sortedKeys is a oneBucket that lists its keys by prefix, in pages of the requested size. Each key
// has an old version and an old upload.
type sortedKeys struct {
	oneBucket
	keys []string
	rows int // the number of rows that it has returned
}

func (b *sortedKeys) list(prefix, after string, limit uint32) (keys []string, truncated bool) {
	for _, key := range b.keys {
		if key > after && strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	n := min(len(keys), int(limit))
	b.rows += n
	return keys[:n], n < len(keys)
}

func (b *sortedKeys) Read(ctx context.Context, query *metapb.Query) (*metapb.Answer, error) {
	if q := query.GetListVersions(); q != nil {
		keys, truncated := b.list(q.Prefix, q.After, q.Limit)
		a := &metapb.ListVersionsAnswer{Truncated: truncated}
		for _, key := range keys {
			a.Entries = append(a.Entries, &metapb.VersionEntry{Key: key, Latest: true, Row: &metapb.ObjectRow{ModifiedMs: daysAgo(9)}})
		}
		return &metapb.Answer{A: &metapb.Answer_ListVersions{ListVersions: a}}, nil
	}
	if q := query.GetListUploads(); q != nil {
		keys, truncated := b.list(q.Prefix, q.KeyMarker, q.Limit)
		a := &metapb.ListUploadsAnswer{Truncated: truncated}
		for _, key := range keys {
			a.Entries = append(a.Entries, &metapb.UploadEntry{Upload: &metapb.UploadRow{Key: key, InitiatedMs: daysAgo(9)}})
		}
		return &metapb.Answer{A: &metapb.Answer_ListUploads{ListUploads: a}}, nil
	}
	return b.oneBucket.Read(ctx, query)
}

// The scan finds everything that is due, also with new leaders in between, and reads no other row.
func TestScanReadsOnlyThePrefixesOfTheRules(t *testing.T) {
	const (
		expire = "<Expiration><Days>1</Days></Expiration>"
		abort  = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
	)
	random := testenv.Rand(t)
	word := func(length int) string {
		return fmt.Sprintf("%08o", random.IntN(1<<24))[:length]
	}
	for trial := range 30 {
		b := new(sortedKeys)
		for range random.IntN(1 << random.IntN(14)) {
			b.keys = append(b.keys, word(1+random.IntN(7)))
		}
		slices.Sort(b.keys)
		b.keys = slices.Compact(b.keys)
		covered := map[string][]string{}
		for range 1 + random.IntN(1<<random.IntN(10)) {
			action := []string{expire, abort}[random.IntN(2)]
			prefix := word(trial%5 + random.IntN(2))
			covered[action] = append(covered[action], prefix)
			b.rules += rule(prefix, action)
		}
		b.rules += strings.Replace(rule("", expire), "Enabled", "Disabled", 1)
		var want []string
		for _, phase := range [][2]string{{expire, "object"}, {abort, "upload"}} {
			for _, key := range b.keys {
				if slices.ContainsFunc(covered[phase[0]], func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
					want = append(want, phase[1]+" "+key+" ")
				}
			}
		}

		w := &Walker{Metadata: b, Day: lifecycle.Day(day)}
		for more := true; more; {
			if random.IntN(5) == 0 {
				w = &Walker{Metadata: b, Day: w.Day}
			}
			var err error
			more, err = w.Step(t.Context(), today)
			require.NoError(t, err)
		}
		require.Equal(t, want, b.proposed, "trial %d", trial)
		require.Equal(t, len(want), b.rows, "trial %d", trial)
	}
}

func TestAnEmptyPageIsLittleWork(t *testing.T) {
	b := &sortedKeys{oneBucket: oneBucket{rules: rule("", "<Expiration><Days>99</Days></Expiration>")}}
	for i := range pageRows {
		b.keys = append(b.keys, fmt.Sprintf("%04d", i))
	}
	w := &Walker{Metadata: b, Day: lifecycle.Day(day)}
	for _, want := range []float64{1, 0, 0} {
		_, err := w.Step(t.Context(), today)
		require.NoError(t, err)
		require.InDelta(t, want, w.Work(), 0.05)
	}
}
