package standbyrpc

import (
	"context"
	"crypto/rand"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/metadata"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/meta/pairing"
	"minikv/proto/metapb"
)

// Local gives access to the bucket of a pair that is in this store.
type Local struct {
	Meta metadata.Store
	Row  *metapb.BucketRow // as last read or changed
}

// Ref returns a reference to a bucket at the revision that b has.
func Ref(b *metapb.BucketRow) *metapb.BucketRef {
	return &metapb.BucketRef{Name: b.Name, Id: b.Id, Revision: b.Revision}
}

// State returns the bucket's pair state, or nil if the bucket is not part of a pair.
func (l *Local) State() *metapb.PairState { return l.Row.GetPair().GetState() }

// Refresh reads the bucket's row again.
func (l *Local) Refresh(ctx context.Context) error {
	row, err := metaquery.GetBucket(ctx, l.Meta.Read, l.Row.Name)
	if err == nil {
		l.Row = row
	}
	return err
}

// Set proposes op, which changes the bucket's pair state, and updates Row. It returns errs.StaleIAM
// if the bucket has changed since Row was read.
func (l *Local) Set(ctx context.Context, op *metapb.SetPair) error {
	op.Bucket, op.Random = Ref(l.Row), make([]byte, 2*pairing.IDLen)
	rand.Read(op.Random) // never fails
	res, err := l.Meta.Do(ctx, &metapb.Command{Op: &metapb.Command_SetPair{SetPair: op}})
	if err != nil {
		return err
	}
	l.Row = res.GetBucket()
	return nil
}

func (l *Local) query(ctx context.Context, q *metapb.ReplicationQuery) (*metapb.ReplicationAnswer, error) {
	a, err := l.Meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Replication{Replication: q}})
	return a.GetReplication(), err
}

// List reads a page of the bucket's versions. The Seal of an entry names its KMS key by ARN.
func (l *Local) List(ctx context.Context, q *standbypb.Request) (*standbypb.Response, error) {
	query := &metapb.ListVersionsQuery{Bucket: l.Row.Name, Prefix: q.Key, After: q.After, AfterVersion: q.AfterVersion, Limit: q.Limit}
	a, err := l.Meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: query}})
	if err != nil {
		return nil, err
	}
	page := a.GetListVersions()
	if string(page.GetBucket().GetId()) != string(l.Row.Id) {
		return nil, errs.E("sites.List", errs.NoSuchBucket, "%s", l.Row.Name)
	}
	out, size := &standbypb.Response{Truncated: page.Truncated}, 0
	for _, e := range page.Entries {
		pastKey := q.Key != "" && e.Key != q.Key
		if pastKey || size > pageBytesMax {
			out.Truncated = size > pageBytesMax
			break
		}
		entry := &metapb.VersionEntry{Key: e.Key, Row: comparableRow(e.Row)}
		out.Entries = append(out.Entries, entry)
		size += proto.Size(entry)
	}
	return out, nil
}

// comparableRow returns a copy of a version with only the fields that a comparison of the sites
// needs.
func comparableRow(o *metapb.ObjectRow) *metapb.ObjectRow {
	row := &metapb.ObjectRow{
		Version: o.Version, NullVersion: o.NullVersion, DeleteMarker: o.DeleteMarker, Size: o.Size, Etag: o.Etag,
		EtagParts: o.EtagParts, ModifiedMs: o.ModifiedMs, Checksum: o.Checksum, Attributes: o.Attributes, Tags: o.Tags,
		Lock: o.Lock, Amended: o.Amended, Uuid: o.Uuid,
	}
	if o.Seal != nil {
		row.Seal = &metapb.Seal{Kind: o.Seal.Kind, Master: o.Seal.Master}
	}
	return row
}
