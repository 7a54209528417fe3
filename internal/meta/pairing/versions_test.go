package pairing

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"minikv/proto/metapb"
)

type row = metapb.ObjectRow

// version is an object row with a value in every field that a standby copies.
var version = &row{
	Version: token(2), Amended: token(3), NullVersion: true, DeleteMarker: true, Size: 4, Etag: token(5), EtagParts: 6,
	ModifiedMs: 7, ReplacedMs: 8, ExpiresMs: 9, Checksum: &metapb.Checksum{Algorithm: 1}, Lock: &metapb.Lock{UntilMs: 10},
	Tags: []*metapb.Pair{{Name: "a", Value: "1"}}, Attributes: &metapb.Attributes{StorageClass: "STANDARD_IA"},
	Uuid: token(11), OpaqueEtag: true, BodyId: token(12),
}

// This test fails if ReplicaVersion gets a new field that VersionOf does not fill.
func TestVersionOfCopiesEveryField(t *testing.T) {
	got, source := VersionOf(version).ProtoReflect(), version.ProtoReflect()
	fields := got.Descriptor().Fields()
	for i := range fields.Len() {
		f, from := fields.Get(i), source
		switch f.Name() {
		case "short_parts": // the sender sets it once it has read the parts
			continue
		case "split": // the row has a body, but no parts
			assert.True(t, got.Has(f))
			continue
		case "storage_class":
			from = version.Attributes.ProtoReflect()
		}
		assert.True(t, got.Has(f) && got.Get(f).Equal(from.Get(from.Descriptor().Fields().ByName(f.Name()))), "%s", f.Name())
	}
}

func TestDiffers(t *testing.T) {
	for i, c := range []struct {
		want   string
		change func(*row)
	}{
		{OtherContent, func(o *row) { o.DeleteMarker = false }},
		{OtherContent, func(o *row) { o.NullVersion = false }},
		{OtherContent, func(o *row) { o.Size++ }},
		{OtherContent, func(o *row) { o.Uuid = nil }},
		{OtherContent, func(o *row) { o.ModifiedMs++ }},
		{OtherContent, func(o *row) { o.EtagParts++ }},
		{OtherContent, func(o *row) { o.Checksum = nil }},
		// Different content takes precedence over different tags, because updating the tags would not
		// help.
		{OtherContent, func(o *row) { o.Etag, o.Tags = token(0), nil }},
		{"tags", func(o *row) { o.Tags[0].Name = "b" }},
		{"tags", func(o *row) { o.Tags[0].Value = "2" }},
		{"lock", func(o *row) { o.Lock.UntilMs++ }},
		{"storage class", func(o *row) { o.Attributes.StorageClass = "" }},
		{"headers", func(o *row) { o.Attributes.UserMetadata = o.Tags }},
		{"", func(o *row) { o.Stored, o.Owner = token(9), "the owner at the other site" }},
	} {
		other := with(version, c.change)
		assert.Equal(t, c.want, Differs(version, other), "case %d", i)
		assert.Equal(t, c.want, Differs(other, version), "case %d", i)
	}
	assert.Empty(t, Differs(&row{}, &row{Attributes: &metapb.Attributes{}}), "no headers, in two encodings")
}

func TestLastChangeIsTheLaterStamp(t *testing.T) {
	assert.Equal(t, token(3), LastChange(&row{Version: token(2), Amended: token(3)}))
	assert.Equal(t, token(2), LastChange(&row{Version: token(2)}))
}
