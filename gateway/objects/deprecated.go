package objects

import "minikv/proto/metapb"

// RefOf returns a reference to the bucket of a row.
//
// Deprecated: Requests name their bucket with an [Ask].
func RefOf(row *metapb.BucketRow) *metapb.BucketRef {
	return &metapb.BucketRef{Name: row.GetName(), Id: row.GetId()}
}
