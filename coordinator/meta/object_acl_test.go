package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func putACLCommand(b *metapb.BucketRef, key string, to, by *metapb.Acl) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_PutAcl{PutAcl: &metapb.PutAcl{Bucket: b, Key: key, Acl: to, By: by}}}
}

// A put, a copy or a completed upload has the ACL of its own request, and never inherits one. A
// rename keeps the ACL.
func TestObjectHasOnlyTheACLItWasWrittenWith(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("films")
	public := &metapb.Acl{Grants: []*metapb.Grant{{Permission: 15}, {Group: 1, Permission: 1}}}
	o := newObject("x", 5)
	o.Acl = public
	h.do(putCommand(b, "k", o, h.newWrite(5), nil))
	require.EqualValues(t, levelACL, h.m.cluster.Level)
	equal(t, public, h.get(b, "k").Acl)

	source := &metapb.Source{Bucket: b, Key: "k"}
	h.do(&metapb.Command{Op: &metapb.Command_CopyObject{CopyObject: &metapb.CopyObject{Source: source, Bucket: b, Key: "copy"}}})
	require.Nil(t, h.get(b, "copy").Acl)
	h.do(renameCommand(renameOp(b, "k", "moved")))
	equal(t, public, h.get(b, "moved").Acl)
	h.put(b, "moved", 3)
	require.Nil(t, h.get(b, "moved").Acl)

	before := h.get(b, "moved")
	h.do(putACLCommand(b, "moved", public, nil))
	before.Acl = public
	equal(t, before, h.get(b, "moved"))
	h.refused(errs.SourceChanged, putACLCommand(b, "moved", nil, &metapb.Acl{}))
	h.do(putACLCommand(b, "moved", nil, public))
	require.Nil(t, h.get(b, "moved").Acl)

	c := createUpload(b, "parts")
	c.GetCreateUpload().Acl = public
	u := &upload{h: h, ref: &metapb.UploadRef{Bucket: b, Key: "parts", UploadId: h.do(c).GetUpload().Id}}
	u.part(1, "one", 3)
	h.do(completeCommand(u.complete()))
	equal(t, public, h.get(b, "parts").Acl)
}

// A command that was authorized by an object's tags or ACL is refused once those have changed.
func TestCommandIsRefusedAfterTagsOrACLChange(t *testing.T) {
	h := newHarness(t, 1)
	b := h.bucket("films")
	h.put(b, "k", 3)
	tags := func(seen []byte, value string) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{
			Bucket: b, Key: "k", Seen: seen, Tags: []*metapb.Pair{{Name: "open", Value: value}},
		}}}
	}
	seen := object.Seen(h.get(b, "k"))
	h.do(tags(seen, "no"))
	require.EqualValues(t, levelIdentity, h.m.cluster.Level)
	h.refused(errs.SourceChanged, tags(seen, "yes"))
	source := &metapb.Source{Bucket: b, Key: "k", Seen: seen}
	copied := &metapb.Command{Op: &metapb.Command_CopyObject{CopyObject: &metapb.CopyObject{Source: source, Bucket: b, Key: "copy"}}}
	h.refused(errs.SourceChanged, copied)
	acl := putACLCommand(b, "k", &metapb.Acl{}, nil)
	acl.GetPutAcl().Seen = seen
	h.refused(errs.SourceChanged, acl)
	seen = object.Seen(h.get(b, "k"))
	acl.GetPutAcl().Seen = seen
	h.do(acl)
	require.NotEqual(t, seen, object.Seen(h.get(b, "k")), "an empty ACL is not private")
	source.Seen = object.Seen(h.get(b, "k"))
	h.do(copied)
}
