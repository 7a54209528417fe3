package metaquery

import (
	"context"
	"iter"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// Buckets iterates over the buckets that q selects, sorted by name. A limit of 0 selects none.
func Buckets(ctx context.Context, read ReadFunc, q *metapb.ListBucketsQuery) iter.Seq2[*metapb.BucketRow, error] {
	next := func(q *metapb.ListBucketsQuery) (*metapb.ListBucketsAnswer, bool, error) {
		a, err := read(ctx, &metapb.Query{Q: &metapb.Query_ListBuckets{ListBuckets: q}})
		page := a.GetListBuckets()
		if err != nil || len(page.GetBuckets()) == 0 {
			return page, false, err
		}
		q.After = page.Buckets[len(page.Buckets)-1].Name
		return page, page.Truncated, nil
	}
	return rows(pages(q, next), (*metapb.ListBucketsAnswer).GetBuckets)
}

// Versions iterates over the versions, delete markers and common prefixes that q selects, sorted by
// key and then newest first. A limit of 0 selects none.
func Versions(ctx context.Context, read ReadFunc, q *metapb.ListVersionsQuery) iter.Seq2[*metapb.VersionEntry, error] {
	return rows(VersionPages(ctx, read, q), (*metapb.ListVersionsAnswer).GetEntries)
}

// VersionPages is like [Versions], but yields whole pages.
func VersionPages(ctx context.Context, read ReadFunc, q *metapb.ListVersionsQuery) iter.Seq2[*metapb.ListVersionsAnswer, error] {
	return pages(q, func(q *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, bool, error) {
		a, err := read(ctx, &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: q}})
		page := a.GetListVersions()
		if err != nil || len(page.GetEntries()) == 0 {
			return page, false, err
		}
		last := page.Entries[len(page.Entries)-1]
		q.After = last.Key
		q.AfterVersion = last.Row.GetVersion() // a common prefix has no row
		q.AfterUuid = nil
		return page, page.Truncated, nil
	})
}

// Histories iterates over the soft delete histories of the buckets that q selects.
func Histories(ctx context.Context, read ReadFunc, q *metapb.HistoryQuery) iter.Seq2[*metapb.BucketHistory, error] {
	return rows(historyPages(ctx, read, q), (*metapb.HistoryAnswer).GetBuckets)
}

// AllHistories reads all pages of [Histories], and merges them into one answer. The store's default
// period is that of the last page.
func AllHistories(ctx context.Context, read ReadFunc, q *metapb.HistoryQuery) (*metapb.HistoryAnswer, error) {
	all := new(metapb.HistoryAnswer)
	for page, err := range historyPages(ctx, read, q) {
		if err != nil {
			return nil, err
		}
		all.KeepS = page.GetKeepS()
		all.Buckets = append(all.Buckets, page.GetBuckets()...)
	}
	return all, nil
}

func historyPages(ctx context.Context, read ReadFunc, q *metapb.HistoryQuery) iter.Seq2[*metapb.HistoryAnswer, error] {
	return pages(q, func(q *metapb.HistoryQuery) (*metapb.HistoryAnswer, bool, error) {
		a, err := read(ctx, &metapb.Query{Q: &metapb.Query_History{History: q}})
		if err != nil {
			return nil, false, err
		}
		q.After = a.GetHistory().GetNext()
		return a.GetHistory(), len(q.After) > 0, nil
	})
}

// ChangePages iterates over the pages of a bucket's change feed. The last page has no changes.
func ChangePages(ctx context.Context, read ReadFunc, q *metapb.ChangesQuery) iter.Seq2[*metapb.ChangesAnswer, error] {
	return pages(q, func(q *metapb.ChangesQuery) (*metapb.ChangesAnswer, bool, error) {
		a, err := read(ctx, &metapb.Query{Q: &metapb.Query_Changes{Changes: q}})
		page := a.GetChanges()
		if err != nil || len(page.GetChanges()) == 0 {
			return page, false, err
		}
		q.After = page.Changes[len(page.Changes)-1].Number
		return page, true, nil
	})
}

// Missing iterates over the rows of the missing replicas, sorted by blob ID and then by volume.
func Missing(ctx context.Context, read ReadFunc, q *metapb.MissingQuery) iter.Seq2[*metapb.MissingRow, error] {
	return rows(MissingPages(ctx, read, q), (*metapb.MissingAnswer).GetRows)
}

// MissingPages is like [Missing], but yields whole pages. Any page may be empty, because the rows
// that q skips count toward its limit.
func MissingPages(ctx context.Context, read ReadFunc, q *metapb.MissingQuery) iter.Seq2[*metapb.MissingAnswer, error] {
	return pages(q, func(q *metapb.MissingQuery) (*metapb.MissingAnswer, bool, error) {
		a, err := read(ctx, &metapb.Query{Q: &metapb.Query_Missing{Missing: q}})
		if err != nil {
			return nil, false, err
		}
		q.After = a.GetMissing().GetNext()
		return a.GetMissing(), q.After != nil, nil
	})
}

// pages iterates over the pages of a listing. Each call of next reads one page, and moves the
// cursor of its argument, which is a copy of query, past that page.
func pages[Query proto.Message, Page any](query Query, next func(Query) (_ *Page, more bool, _ error)) iter.Seq2[*Page, error] {
	return func(yield func(*Page, error) bool) {
		q := proto.CloneOf(query)
		for {
			page, more, err := next(q)
			if err != nil {
				yield(nil, err)
				return
			}
			if !yield(page, nil) || !more {
				return
			}
		}
	}
}

// rows iterates over the rows of all pages of a listing.
func rows[Page, Row any](listing iter.Seq2[*Page, error], rowsOf func(*Page) []*Row) iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		for page, err := range listing {
			if err != nil {
				yield(nil, err)
				return
			}
			for _, row := range rowsOf(page) {
				if !yield(row, nil) {
					return
				}
			}
		}
	}
}
