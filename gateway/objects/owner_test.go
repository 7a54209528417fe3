package objects

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

var (
	publicWritePolicy = &metapb.Document{Name: "policy", Document: []byte(
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::b/*"}]}`)}
	objectWriterControls = &metapb.Document{Name: "ownershipControls", Document: []byte(
		`<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule></OwnershipControls>`)}
)

// An object's owner follows the bucket's ownership setting at the time the object is published, not
// at the start of the write.
func TestOwnershipChangeDuringPutSetsOwner(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.meta.bucket = &metapb.BucketRow{Id: theBucket.Id, Name: "b", Owner: "o", Revision: 1}
	w.meta.config = []*metapb.Document{publicWritePolicy}
	p, err := w.Allow(t.Context(), Ask{Who: &iam.Account{CanonicalID: "other"}, Action: iam.PutObject, Bucket: "b", Key: "k"})
	require.NoError(t, err)
	w.meta.before = func(n int, _ *metapb.Command) (*metapb.Result, error) {
		if n > 1 {
			return nil, nil
		}
		w.meta.bucket = &metapb.BucketRow{Id: theBucket.Id, Name: "b", Owner: "o", Revision: 2}
		w.meta.config = append(w.meta.config, objectWriterControls)
		return nil, errs.E("fake", errs.StaleIAM, "")
	}
	_, err = w.Put(t.Context(), PutRequest{Permit: p, Body: bodyOf(pattern(10, 1))})
	require.NoError(t, err)
	require.Equal(t, "o", w.meta.commands[0].GetPutObject().Object.Owner)
	require.Equal(t, "other", w.meta.commands[1].GetPutObject().Object.Owner)
}

// The bucket's owner may copy its own object, but not another account's object that replaces it
// during the copy.
func TestCopyIsDeniedWhenSourceChangesOwner(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.mustPut(t, "k", pattern(10, 1))
	w.meta.bucket = &metapb.BucketRow{Id: theBucket.Id, Name: "b", Owner: "o", Revision: 1}
	w.meta.config = []*metapb.Document{objectWriterControls}
	from, err := w.AllowSource(t.Context(), ownerAsk(iam.GetObject, "k"))
	require.NoError(t, err)
	to, err := w.Allow(t.Context(), ownerAsk(iam.PutObject, "new"))
	require.NoError(t, err)
	var sent *metapb.Command
	w.meta.before = func(_ int, cmd *metapb.Command) (*metapb.Result, error) {
		if cmd.GetCopyObject() == nil {
			return nil, nil
		}
		sent = cmd
		w.meta.rows["k"] = &metapb.ObjectRow{Version: []byte("2"), Size: 10, Owner: "other"}
		return nil, errs.E("fake", errs.SourceChanged, "")
	}
	_, err = w.Copy(t.Context(), CopyRequest{Permit: to, Source: CopySource{Permit: from}, ReplaceAttributes: true, ReplaceTags: true})
	require.Equal(t, errs.AccessDenied, errs.KindOf(err))
	require.NotEmpty(t, sent.GetCopyObject().Source.Seen)
}

// Objects that are written by anonymous callers or services, such as access logs, belong to the
// bucket's owner.
func TestServicesOwnNothing(t *testing.T) {
	b := bucketAccess{BucketRow: theBucket, ownership: bucketconfig.ObjectWriter}
	for _, who := range []*iam.Account{iam.Anonymous, iam.LogService, iam.OriginService} {
		owner, _ := (&Ask{Who: who}).ownerAndACL(b, nil)
		require.Equal(t, "o", owner)
	}
}
