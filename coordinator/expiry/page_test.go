package expiry

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/meta/lifecycle"
	"minikv/proto/metapb"
)

const day = 24 * time.Hour

var today = time.Date(2030, 6, 1, 12, 0, 0, 0, time.UTC)

func daysAgo(n int) int64 { return today.Add(-time.Duration(n) * day).UnixMilli() }

// oneBucket is fake metadata with one bucket that has lifecycle rules. It lists one version per
// page, and records the walker's proposals without removing anything.
type oneBucket struct {
	rules    string
	versions []*metapb.VersionEntry
	uploads  []*metapb.UploadEntry
	refuse   int  // number of proposals to refuse as if the bucket had changed
	down     bool // proposals fail as if there were no quorum

	walk     *metapb.Walk
	proposed []string
}

var actions = map[uint32]string{
	meta.ExpireObject: "object", meta.ExpireVersion: "version", meta.ExpireMarker: "marker", meta.ExpireUpload: "upload",
}

func (b *oneBucket) Propose(_ context.Context, c *metapb.Command) (*metapb.Result, error) {
	if b.down {
		return nil, errs.E("fake", errs.Unavailable, "no quorum")
	}
	if b.refuse > 0 {
		b.refuse--
		return &metapb.Result{Failed: true, Kind: uint32(errs.StaleBucket)}, nil
	}
	b.walk = c.GetExpire().Walk
	for _, item := range c.GetExpire().Items {
		b.proposed = append(b.proposed, fmt.Sprintf("%s %s %s", actions[item.What], item.Key, item.Id))
	}
	return &metapb.Result{}, nil
}

func (b *oneBucket) Read(_ context.Context, q *metapb.Query) (*metapb.Answer, error) {
	a := new(metapb.Answer)
	switch q := q.Q.(type) {
	case *metapb.Query_Stats:
		a.A = &metapb.Answer_Stats{Stats: &metapb.StatsAnswer{Walk: &metapb.WalkRow{Walk: b.walk}}}
	case *metapb.Query_ListBuckets:
		if q.ListBuckets.After == "" {
			a.A = &metapb.Answer_ListBuckets{ListBuckets: &metapb.ListBucketsAnswer{Buckets: []*metapb.BucketRow{{Name: "b", Expires: true}}}}
		}
	case *metapb.Query_GetConfig:
		a.A = &metapb.Answer_GetConfig{GetConfig: &metapb.GetConfigAnswer{
			Bucket:    &metapb.BucketRow{Name: "b"},
			Documents: []*metapb.Document{{Document: []byte("<LifecycleConfiguration>" + b.rules + "</LifecycleConfiguration>")}},
		}}
	case *metapb.Query_ListVersions:
		rest := slices.DeleteFunc(slices.Clone(b.versions), func(e *metapb.VersionEntry) bool {
			return !strings.HasPrefix(e.Key, q.ListVersions.Prefix)
		})
		rest = rest[1+slices.IndexFunc(rest, func(e *metapb.VersionEntry) bool {
			return e.Key == q.ListVersions.After && slices.Equal(e.Row.Version, q.ListVersions.AfterVersion)
		}):]
		a.A = &metapb.Answer_ListVersions{ListVersions: &metapb.ListVersionsAnswer{Entries: rest[:min(1, len(rest))], Truncated: len(rest) > 1}}
	case *metapb.Query_ListUploads:
		a.A = &metapb.Answer_ListUploads{ListUploads: &metapb.ListUploadsAnswer{Entries: b.uploads}}
	}
	return a, nil
}

func (b *oneBucket) walker() *Walker { return &Walker{Metadata: b, Day: lifecycle.Day(day)} }

// finish calls Step until no work is left at the time now, and returns the actions that were
// proposed.
func (b *oneBucket) finish(t *testing.T, w *Walker, now time.Time) []string {
	t.Helper()
	b.proposed = nil
	for range 100 {
		more, err := w.Step(t.Context(), now)
		require.NoError(t, err)
		if !more {
			return b.proposed
		}
	}
	t.Fatal("the walk does not end")
	return nil
}

func rule(prefix, action string) string {
	return "<Rule><Status>Enabled</Status><Filter><Prefix>" + prefix + "</Prefix></Filter>" + action + "</Rule>"
}

const afterAWeek = "<Expiration><Days>7</Days></Expiration>"

func current(key string, age int) *metapb.VersionEntry {
	return &metapb.VersionEntry{Key: key, Latest: true, Row: &metapb.ObjectRow{Version: []byte("v"), ModifiedMs: daysAgo(age)}}
}

func noncurrent(key, version string, replaced int) *metapb.VersionEntry {
	return &metapb.VersionEntry{Key: key, Row: &metapb.ObjectRow{Version: []byte(version), ModifiedMs: daysAgo(100), ReplacedMs: daysAgo(replaced)}}
}

func TestObjectsExpireAtTheMidnightAfterTheirAge(t *testing.T) {
	b := &oneBucket{rules: rule("logs/", afterAWeek), versions: []*metapb.VersionEntry{
		current("keep/old", 50), current("logs/7 days", 7), current("logs/8 days", 8),
	}}
	w := b.walker()
	require.Equal(t, []string{"object logs/8 days v"}, b.finish(t, w, today))
	require.Empty(t, b.finish(t, w, today.Add(time.Hour)), "there is one walk a day")
	require.Contains(t, b.finish(t, w, today.Add(day/2)), "object logs/7 days v")
}

func TestNewerNoncurrentVersionsAreCountedAcrossPages(t *testing.T) {
	b := &oneBucket{
		rules: rule("", "<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>"+
			"<NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration>"),
		versions: []*metapb.VersionEntry{
			current("a", 20), noncurrent("a", "3", 20), noncurrent("a", "2", 30), noncurrent("a", "1", 40),
			current("b", 1), noncurrent("b", "4", 1), noncurrent("b", "3", 2), noncurrent("b", "2", 3), noncurrent("b", "1", 40),
			current("c", 20), noncurrent("c", "1", 20),
		},
	}
	require.Equal(t, []string{"version a 1", "version b 1"}, b.finish(t, b.walker(), today))
}

func TestExpiredDeleteMarkersAndAbandonedUploads(t *testing.T) {
	marker := current("deleted", 1)
	marker.Row.DeleteMarker = true
	b := &oneBucket{
		rules: rule("", "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"+
			"<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation></AbortIncompleteMultipartUpload>"),
		versions: []*metapb.VersionEntry{marker, current("live", 50)},
		uploads: []*metapb.UploadEntry{
			{Upload: &metapb.UploadRow{Key: "new", Id: []byte("1"), InitiatedMs: daysAgo(2)}},
			{Upload: &metapb.UploadRow{Key: "old", Id: []byte("2"), InitiatedMs: daysAgo(9)}},
		},
	}
	require.Equal(t, []string{"marker deleted v", "upload old 2"}, b.finish(t, b.walker(), today))
}

func TestTheNextLeaderContinuesTheWalk(t *testing.T) {
	b := &oneBucket{rules: rule("", afterAWeek), versions: []*metapb.VersionEntry{current("a", 9), current("b", 9)}}
	_, err := b.walker().Step(t.Context(), today)
	require.NoError(t, err)
	require.Equal(t, []string{"object a v"}, b.proposed)
	require.Equal(t, []string{"object b v"}, b.finish(t, b.walker(), today))
	require.Empty(t, b.finish(t, b.walker(), today), "the walk of this day has ended")
}

func TestAPageIsReadAgainAfterTheBucketChanged(t *testing.T) {
	b := &oneBucket{rules: rule("", afterAWeek), versions: []*metapb.VersionEntry{current("a", 9)}, refuse: 1}
	require.Equal(t, []string{"object a v"}, b.finish(t, b.walker(), today))
}

func TestUnreadableRulesAreReportedAndSkipped(t *testing.T) {
	b := &oneBucket{rules: "<Rule>", versions: []*metapb.VersionEntry{current("a", 9)}}
	w := b.walker()
	_, err := w.Step(t.Context(), today)
	require.True(t, errs.Is(err, errs.Corrupt), "%v", err)
	require.Empty(t, b.finish(t, w, today))
}

func TestRepeatedPageCountsItsVersionsOnce(t *testing.T) {
	b := &oneBucket{
		rules: rule("", "<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>"+
			"<NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration>"),
		versions: []*metapb.VersionEntry{current("a", 20), noncurrent("a", "3", 20), noncurrent("a", "2", 30), noncurrent("a", "1", 40)},
	}
	w := b.walker()
	_, err := w.Step(t.Context(), today)
	require.NoError(t, err)
	w.unsaved, b.down = savePages, true // the page of version 3 must store the position
	_, err = w.Step(t.Context(), today)
	require.Error(t, err)
	b.down = false
	require.Equal(t, []string{"version a 1"}, b.finish(t, w, today))
}
