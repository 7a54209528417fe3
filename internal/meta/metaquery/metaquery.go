// Package metaquery builds common queries of the metadata and unpacks their answers. Functions such
// as [Layout] and [GetBucket] send one query. Iterators such as [Buckets] and [Versions] read a
// listing page by page. All of them send their queries through the caller's [ReadFunc], and return
// its errors unchanged.
//
// An iterator begins at the cursor of its query, uses the query's limit as the page size, and does
// not modify the query. It reads a page only after the loop has consumed the previous one, so the
// pages may come from different states of the metadata. If a read fails, the iterator yields nil
// and the error, and ends.
package metaquery

import (
	"context"

	"minikv/proto/metapb"
)

// ReadFunc runs a query. It decides how consistent the read is, and may set the query's Asker,
// which this package leaves unset.
type ReadFunc func(context.Context, *metapb.Query) (*metapb.Answer, error)

// Layout reads the cluster's layout.
func Layout(ctx context.Context, read ReadFunc) (*metapb.Layout, error) {
	a, err := read(ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	return a.GetLayout(), err
}

// Stats reads the store's counters.
func Stats(ctx context.Context, read ReadFunc) (*metapb.StatsAnswer, error) {
	return StatsWith(ctx, read, &metapb.StatsQuery{})
}

// StatsWith reads the store's counters, and the additional results that q requests.
func StatsWith(ctx context.Context, read ReadFunc, q *metapb.StatsQuery) (*metapb.StatsAnswer, error) {
	a, err := read(ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: q}})
	return a.GetStats(), err
}

// GetBucket reads the row of a bucket or an alias.
func GetBucket(ctx context.Context, read ReadFunc, name string) (*metapb.BucketRow, error) {
	a, err := read(ctx, &metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: name}}})
	return a.GetBucket(), err
}

// GetConfig reads a bucket's row, and the documents that q selects.
func GetConfig(ctx context.Context, read ReadFunc, q *metapb.GetConfigQuery) (*metapb.GetConfigAnswer, error) {
	a, err := read(ctx, &metapb.Query{Q: &metapb.Query_GetConfig{GetConfig: q}})
	return a.GetGetConfig(), err
}

// StoreDocument reads a document of the whole store. It returns nil if there is none.
func StoreDocument(ctx context.Context, read ReadFunc, name string) ([]byte, error) {
	a, err := read(ctx, &metapb.Query{Q: &metapb.Query_StoreDocument{StoreDocument: &metapb.StoreDocumentQuery{Name: name}}})
	return a.GetStoreDocument().GetDocument(), err
}
