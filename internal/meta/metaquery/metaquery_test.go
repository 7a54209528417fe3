package metaquery

import (
	"context"
	"errors"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

var errRead = errors.New("the read failed")

// script returns prepared answers in turn, and errRead after the last. It records the queries.
type script struct {
	answers []*metapb.Answer
	queries []*metapb.Query
}

func (s *script) read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.queries = append(s.queries, proto.CloneOf(q))
	if len(s.queries) > len(s.answers) {
		return nil, errRead
	}
	return s.answers[len(s.queries)-1], nil
}

func requireEqual[M proto.Message](t *testing.T, want, got []M) {
	t.Helper()
	require.Len(t, got, len(want))
	for i := range want {
		require.True(t, proto.Equal(want[i], got[i]), "message %d: want %v, got %v", i, want[i], got[i])
	}
}

// checkSingle checks that call sends query, and returns the result in answer or the read's error.
func checkSingle[R any](t *testing.T, call func(context.Context, ReadFunc) (*R, error), query *metapb.Query, answer *metapb.Answer, want *R) {
	t.Helper()
	s := &script{answers: []*metapb.Answer{answer}}
	got, err := call(t.Context(), s.read)
	require.NoError(t, err)
	require.Same(t, want, got)
	requireEqual(t, []*metapb.Query{query}, s.queries)

	got, err = call(t.Context(), s.read)
	require.Same(t, errRead, err)
	require.Nil(t, got)
}

func TestFunctionsSendOneQuery(t *testing.T) {
	t.Run("Layout", func(t *testing.T) {
		layout := new(metapb.Layout)
		query := &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}}
		checkSingle(t, Layout, query, &metapb.Answer{A: &metapb.Answer_Layout{Layout: layout}}, layout)
	})
	t.Run("Stats", func(t *testing.T) {
		stats := new(metapb.StatsAnswer)
		query := &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}}
		checkSingle(t, Stats, query, &metapb.Answer{A: &metapb.Answer_Stats{Stats: stats}}, stats)
	})
	t.Run("StatsWith", func(t *testing.T) {
		q, stats := &metapb.StatsQuery{Damage: true}, new(metapb.StatsAnswer)
		call := func(ctx context.Context, read ReadFunc) (*metapb.StatsAnswer, error) { return StatsWith(ctx, read, q) }
		query := &metapb.Query{Q: &metapb.Query_Stats{Stats: q}}
		checkSingle(t, call, query, &metapb.Answer{A: &metapb.Answer_Stats{Stats: stats}}, stats)
	})
	t.Run("GetBucket", func(t *testing.T) {
		row := new(metapb.BucketRow)
		call := func(ctx context.Context, read ReadFunc) (*metapb.BucketRow, error) { return GetBucket(ctx, read, "b") }
		query := &metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: "b"}}}
		checkSingle(t, call, query, &metapb.Answer{A: &metapb.Answer_Bucket{Bucket: row}}, row)
	})
	t.Run("GetConfig", func(t *testing.T) {
		q, config := &metapb.GetConfigQuery{Bucket: "b", Past: true}, new(metapb.GetConfigAnswer)
		call := func(ctx context.Context, read ReadFunc) (*metapb.GetConfigAnswer, error) {
			return GetConfig(ctx, read, q)
		}
		query := &metapb.Query{Q: &metapb.Query_GetConfig{GetConfig: q}}
		checkSingle(t, call, query, &metapb.Answer{A: &metapb.Answer_GetConfig{GetConfig: config}}, config)
	})
}

// reader is an interface like those through which the gateway reads.
type reader interface {
	read(context.Context, *metapb.Query) (*metapb.Answer, error)
}

type emptyReader struct{}

func (emptyReader) read(context.Context, *metapb.Query) (*metapb.Answer, error) { return nil, nil }

// opaqueReader is a variable, so that the compiler cannot tell which method is called.
var opaqueReader reader = emptyReader{}

func TestGetBucketAllocatesOnlyItsQuery(t *testing.T) {
	ctx := t.Context()
	direct := testing.AllocsPerRun(100, func() {
		_, _ = opaqueReader.read(ctx, &metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: "b"}}})
	})
	got := testing.AllocsPerRun(100, func() {
		_, _ = GetBucket(ctx, opaqueReader.read, "b")
	})
	require.LessOrEqual(t, got, direct)
}

// collect returns the values of a listing, and the error that ended it.
func collect[V any](t *testing.T, listing iter.Seq2[*V, error]) (values []*V, failure error) {
	t.Helper()
	for v, err := range listing {
		require.NoError(t, failure, "the iterator continued after an error")
		if err != nil {
			require.Nil(t, v)
			failure = err
			continue
		}
		values = append(values, v)
	}
	return values, failure
}

// listingCase describes a listing of several pages.
type listingCase[V any] struct {
	list      func(context.Context, ReadFunc) iter.Seq2[*V, error]
	answers   []*metapb.Answer
	queries   []*metapb.Query // the expected query for each answer
	values    []*V
	firstPage int // how many of the values the first answer has
}

func (c listingCase[V]) run(t *testing.T) {
	t.Run("reads all pages, and starts over in a second loop", func(t *testing.T) {
		s := &script{answers: c.answers}
		listing := c.list(t.Context(), s.read)
		for range 2 {
			s.queries = nil
			got, err := collect(t, listing)
			require.NoError(t, err)
			require.Equal(t, c.values, got)
			requireEqual(t, c.queries, s.queries)
		}
	})
	t.Run("reads no further page after a break", func(t *testing.T) {
		for last := range c.firstPage {
			s := &script{answers: c.answers}
			for v, err := range c.list(t.Context(), s.read) {
				require.NoError(t, err)
				if v == c.values[last] {
					break
				}
			}
			require.Len(t, s.queries, 1)
		}
	})
	t.Run("ends with the error of a later page", func(t *testing.T) {
		s := &script{answers: c.answers[:1]}
		got, err := collect(t, c.list(t.Context(), s.read))
		require.Same(t, errRead, err)
		require.Equal(t, c.values[:c.firstPage], got)
		require.Len(t, s.queries, 2)
	})
	t.Run("passes the context on", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		got, err := collect(t, c.list(ctx, new(script).read))
		require.ErrorIs(t, err, context.Canceled)
		require.Empty(t, got)
	})
	t.Run("ends after an empty answer", func(t *testing.T) {
		s := &script{answers: []*metapb.Answer{{}}}
		_, err := collect(t, c.list(t.Context(), s.read))
		require.NoError(t, err)
	})
}

func TestBucketsContinueAfterTheLastName(t *testing.T) {
	query := func(after string) *metapb.Query {
		q := &metapb.ListBucketsQuery{Owner: "o", After: after, Limit: 2}
		return &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: q}}
	}
	page := func(buckets []*metapb.BucketRow, truncated bool) *metapb.Answer {
		a := &metapb.ListBucketsAnswer{Buckets: buckets, Truncated: truncated}
		return &metapb.Answer{A: &metapb.Answer_ListBuckets{ListBuckets: a}}
	}
	buckets := []*metapb.BucketRow{{Name: "b"}, {Name: "c"}, {Name: "d"}}
	listingCase[metapb.BucketRow]{
		list: func(ctx context.Context, read ReadFunc) iter.Seq2[*metapb.BucketRow, error] {
			return Buckets(ctx, read, query("a").GetListBuckets())
		},
		answers:   []*metapb.Answer{page(buckets[:2], true), page(buckets[2:], false)},
		queries:   []*metapb.Query{query("a"), query("c")},
		values:    buckets,
		firstPage: 2,
	}.run(t)
}

func TestVersionsContinueAfterTheLastVersionOrPrefix(t *testing.T) {
	query := func(after, version, uuid string) *metapb.Query {
		return &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersionsQuery{
			Bucket: "b", Delimiter: "/", Limit: 2, After: after, AfterVersion: []byte(version), AfterUuid: []byte(uuid),
		}}}
	}
	page := func(entries []*metapb.VersionEntry, truncated bool) *metapb.Answer {
		a := &metapb.ListVersionsAnswer{Entries: entries, Truncated: truncated}
		return &metapb.Answer{A: &metapb.Answer_ListVersions{ListVersions: a}}
	}
	version := func(key, id string) *metapb.VersionEntry {
		return &metapb.VersionEntry{Key: key, Row: &metapb.ObjectRow{Version: []byte(id)}}
	}
	entries := []*metapb.VersionEntry{version("k", "3"), version("k", "2"), version("k", "1"), {Key: "l/"}, version("m", "4")}
	listingCase[metapb.VersionEntry]{
		list: func(ctx context.Context, read ReadFunc) iter.Seq2[*metapb.VersionEntry, error] {
			return Versions(ctx, read, query("k", "", "uuid").GetListVersions())
		},
		answers:   []*metapb.Answer{page(entries[:2], true), page(entries[2:4], true), page(entries[4:], false)},
		queries:   []*metapb.Query{query("k", "", "uuid"), query("k", "2", ""), query("l/", "", "")},
		values:    entries,
		firstPage: 2,
	}.run(t)
}

func TestHistoriesFollowTheCursor(t *testing.T) {
	query := func(after string) *metapb.Query {
		q := &metapb.HistoryQuery{KeptOnly: true, NowMs: 7, After: []byte(after)}
		return &metapb.Query{Q: &metapb.Query_History{History: q}}
	}
	page := func(buckets []*metapb.BucketHistory, keepS uint32, next string) *metapb.Answer {
		a := &metapb.HistoryAnswer{Buckets: buckets, KeepS: keepS, Next: []byte(next)}
		return &metapb.Answer{A: &metapb.Answer_History{History: a}}
	}
	histories := []*metapb.BucketHistory{{OldestMs: 1}, {OldestMs: 2}, {OldestMs: 3}}
	answers := []*metapb.Answer{page(histories[:2], 10, "cursor"), page(histories[2:], 20, "")}
	listingCase[metapb.BucketHistory]{
		list: func(ctx context.Context, read ReadFunc) iter.Seq2[*metapb.BucketHistory, error] {
			return Histories(ctx, read, query("").GetHistory())
		},
		answers:   answers,
		queries:   []*metapb.Query{query(""), query("cursor")},
		values:    histories,
		firstPage: 2,
	}.run(t)

	t.Run("AllHistories merges the pages", func(t *testing.T) {
		s := &script{answers: answers}
		all, err := AllHistories(t.Context(), s.read, query("").GetHistory())
		require.NoError(t, err)
		require.True(t, proto.Equal(&metapb.HistoryAnswer{Buckets: histories, KeepS: 20}, all), "got %v", all)
	})
	t.Run("AllHistories returns no partial result", func(t *testing.T) {
		s := &script{answers: answers[:1]}
		all, err := AllHistories(t.Context(), s.read, query("").GetHistory())
		require.Same(t, errRead, err)
		require.Nil(t, all)
	})
}

func TestChangePagesEndWithAnEmptyPage(t *testing.T) {
	query := func(after uint64) *metapb.Query {
		q := &metapb.ChangesQuery{Worker: "w", After: after, Limit: 2}
		return &metapb.Query{Q: &metapb.Query_Changes{Changes: q}}
	}
	feed := []*metapb.ChangesAnswer{
		{Changes: []*metapb.ChangeRow{{Number: 5}, {Number: 6}}},
		{Changes: []*metapb.ChangeRow{{Number: 7}}}, // a short page need not be the last
		{},
	}
	var answers []*metapb.Answer
	for _, page := range feed {
		answers = append(answers, &metapb.Answer{A: &metapb.Answer_Changes{Changes: page}})
	}
	listingCase[metapb.ChangesAnswer]{
		list: func(ctx context.Context, read ReadFunc) iter.Seq2[*metapb.ChangesAnswer, error] {
			return ChangePages(ctx, read, query(0).GetChanges())
		},
		answers:   answers,
		queries:   []*metapb.Query{query(0), query(6), query(7)},
		values:    feed,
		firstPage: 1,
	}.run(t)
}

func TestMissingContinuesAfterAPageOfSkippedRows(t *testing.T) {
	query := func(after *metapb.MissingRow) *metapb.Query {
		q := &metapb.MissingQuery{After: after, Limit: 2, Skip: []uint32{9}}
		return &metapb.Query{Q: &metapb.Query_Missing{Missing: q}}
	}
	page := func(found []*metapb.MissingRow, next *metapb.MissingRow) *metapb.Answer {
		return &metapb.Answer{A: &metapb.Answer_Missing{Missing: &metapb.MissingAnswer{Rows: found, Next: next}}}
	}
	missing := []*metapb.MissingRow{{Volume: 1}, {Volume: 2}, {Volume: 3}}
	skipped := &metapb.MissingRow{Volume: 9}
	listingCase[metapb.MissingRow]{
		list: func(ctx context.Context, read ReadFunc) iter.Seq2[*metapb.MissingRow, error] {
			return Missing(ctx, read, query(nil).GetMissing())
		},
		answers:   []*metapb.Answer{page(missing[:2], missing[1]), page(nil, skipped), page(missing[2:], nil)},
		queries:   []*metapb.Query{query(nil), query(missing[1]), query(skipped)},
		values:    missing,
		firstPage: 2,
	}.run(t)
}
