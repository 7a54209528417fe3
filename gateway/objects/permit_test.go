package objects

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// If the bucket was re-created or its rules changed, the write is authorized again and proposes the
// same blobs.
func TestStaleWriteIsReauthorizedAndRetried(t *testing.T) {
	for _, kind := range []errs.Kind{errs.StaleBucket, errs.StaleIAM} {
		w := newFixture(t, 1000, Options{})
		w.meta.before = func(n int, _ *metapb.Command) (*metapb.Result, error) {
			if n == 1 {
				return nil, errs.E("fake.Do", kind, "")
			}
			return nil, nil
		}
		req := PutRequest{Permit: ownerPermit(iam.PutObject, "k"), Body: bodyOf(pattern(2500, 1))}
		w.meta.bucket = &metapb.BucketRow{Id: []byte("new"), Name: "b", Owner: "o", Revision: 4}
		_, err := w.Put(context.Background(), req)
		require.NoError(t, err)
		require.Len(t, w.meta.commands, 2)
		first, second := w.meta.commands[0].GetPutObject(), w.meta.commands[1].GetPutObject()
		require.Zero(t, first.Bucket.Revision)
		require.Equal(t, uint64(4), second.Bucket.Revision)
		require.Equal(t, "new", string(second.Bucket.Id))
		require.Equal(t, first.Written.Run.Base, second.Written.Run.Base)
		w.finish()
		require.Empty(t, w.vol.aborted)
		require.Len(t, w.vol.committed, 3)
	}
}

func TestReauthorizationIsBoundedAndCanDeny(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.meta.before = func(int, *metapb.Command) (*metapb.Result, error) { return nil, errs.E("fake.Do", errs.StaleIAM, "") }
	_, err := w.Put(context.Background(), PutRequest{Permit: ownerPermit(iam.PutObject, "k"), Body: bodyOf(pattern(10, 1))})
	require.Equal(t, errs.StaleIAM, errs.KindOf(err), "stale for ever")
	require.Len(t, w.meta.commands, 1+reauthorizeMax)
	w.meta.bucket = &metapb.BucketRow{Id: []byte("new"), Name: "b", Owner: "another"}
	_, err = w.Put(context.Background(), PutRequest{Permit: ownerPermit(iam.PutObject, "k"), Body: bodyOf(pattern(10, 1))})
	require.Equal(t, errs.AccessDenied, errs.KindOf(err))
	require.Len(t, w.meta.commands, 1+reauthorizeMax+1)
	w.finish()
	require.Len(t, w.vol.aborted, 2)
}

// Every write refuses the zero Permit and a permit for another action, without accessing the
// metadata.
func TestPermitsAreForOneAction(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	read, write := ownerPermit(iam.GetObject, "k"), ownerPermit(iam.PutObject, "k")
	for name, do := range map[string]func(p Permit) error{
		"put": func(p Permit) error {
			_, err := w.Put(t.Context(), PutRequest{Permit: p, Body: bodyOf(nil)})
			return err
		},
		"delete": func(p Permit) error { _, err := w.Delete(t.Context(), p, []*metapb.DeleteKey{{Key: "k"}}); return err },
		"tags":   func(p Permit) error { _, err := w.PutTags(t.Context(), p, "", nil); return err },
		"bucket": func(p Permit) error { return w.DeleteBucket(t.Context(), p) },
		"copy": func(p Permit) error {
			_, err := w.Copy(t.Context(), CopyRequest{Permit: p, Source: CopySource{Permit: read}})
			return err
		},
		"rename": func(p Permit) error {
			return w.Rename(t.Context(), RenameRequest{Permit: p, Source: "a"})
		},
		"copy from": func(p Permit) error {
			_, err := w.Copy(t.Context(), CopyRequest{Permit: write, Source: CopySource{Permit: p}})
			return err
		},
		"create upload": func(p Permit) error {
			_, err := w.CreateUpload(t.Context(), CreateUploadRequest{Permit: p})
			return err
		},
		"part": func(p Permit) error {
			_, err := w.PutPart(t.Context(), PutPartRequest{UploadTarget: UploadTarget{Permit: p}, Body: bodyOf(nil)})
			return err
		},
		"part copy": func(p Permit) error {
			_, err := w.CopyPart(t.Context(), CopyPartRequest{UploadTarget: UploadTarget{Permit: p}, Source: CopySource{Permit: read}})
			return err
		},
		"complete": func(p Permit) error {
			_, err := w.CompleteUpload(t.Context(), CompleteRequest{UploadTarget: UploadTarget{Permit: p}})
			return err
		},
		"abort": func(p Permit) error { return w.AbortUpload(t.Context(), UploadTarget{Permit: p}) },
	} {
		for _, p := range []Permit{{}, ownerPermit("s3:GetObjectAcl", "k")} {
			require.Equal(t, errs.AccessDenied, errs.KindOf(do(p)), name)
		}
	}
	require.Empty(t, w.meta.commands)
	require.Empty(t, w.meta.queries)
}

// A bulk delete removes the keys that the caller may delete, refuses the others, and returns the
// results in the order of the keys.
func TestDeleteAuthorizesEachKey(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.meta.before = func(_ int, cmd *metapb.Command) (*metapb.Result, error) {
		res := &metapb.DeleteResults{}
		for _, k := range cmd.GetDeleteObjects().Keys {
			res.Results = append(res.Results, &metapb.DeleteResult{Message: k.Key})
		}
		return &metapb.Result{Value: &metapb.Result_Deletes{Deletes: res}}, nil
	}
	question, asked := ownerAsk(iam.DeleteObject, ""), 0
	question.Expect = func(string) error { // simulates a policy that denies the key "b"
		if asked++; asked == 3 {
			return errs.E("test", errs.AccessDenied, "not b")
		}
		return nil
	}
	p, err := Grant(theBucket, question)
	require.NoError(t, err)
	res, err := w.Delete(t.Context(), p, []*metapb.DeleteKey{{Key: "a"}, {Key: "b"}, {Key: "c"}})
	require.NoError(t, err)
	var got []string
	for _, r := range res.Results {
		got = append(got, fmt.Sprint(errs.Kind(r.Kind) == errs.AccessDenied, r.Failed, r.Message))
	}
	require.Equal(t, []string{"false falsea", "true truenot b", "false falsec"}, got)
	require.Len(t, w.meta.commands, 1)
}

// If the bucket's name passes to another account after the permit was granted, the write is denied
// and its error reveals nothing about the new bucket.
func TestWritesRevealNothingAboutRecreatedBucket(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.mustPut(t, "k", pattern(10, 1))
	write, read := ownerPermit(iam.PutObject, "k"), CopySource{Permit: ownerPermit(iam.GetObject, "k")}
	gone := CopySource{Permit: ownerPermit(iam.GetObject, "gone")}
	up := UploadTarget{Permit: write}
	w.meta.bucket = &metapb.BucketRow{Id: []byte("new"), Name: "b", Owner: "another"}
	decided := len(w.meta.commands)
	for name, do := range map[string]func() error{
		"put if there is none": func() error {
			_, err := w.Put(t.Context(), PutRequest{Permit: write, Body: Body{Size: -1}, Conditions: &metapb.Conditions{IfNoneMatchAny: true}})
			return err
		},
		"put if it matches": func() error {
			_, err := w.Put(t.Context(), PutRequest{Permit: write, Body: Body{Size: -1}, Conditions: &metapb.Conditions{IfMatch: []string{"x"}}})
			return err
		},
		"part": func() error {
			_, err := w.PutPart(t.Context(), PutPartRequest{UploadTarget: up, Number: 1, Body: bodyOf(nil)})
			return err
		},
		"copy": func() error {
			_, err := w.Copy(t.Context(), CopyRequest{Permit: write, Source: gone, Checksum: digest.SHA256})
			return err
		},
		"part copy": func() error {
			_, err := w.copyPart(t.Context(), &CopyPartRequest{UploadTarget: up, Number: 1, Source: read, Range: &[2]uint64{20, 1}})
			return err
		},
	} {
		require.Equal(t, errs.AccessDenied, errs.KindOf(do()), name)
	}
	require.Len(t, w.meta.commands, decided)
}

// A copy of an object without tags needs s3:PutObject, and not s3:PutObjectTagging. That must also
// hold when the copy is authorized again, because the bucket's policy has changed.
func TestCopyWithoutTagsIsReauthorizedForPutObject(t *testing.T) {
	deny := func(action string) []*metapb.Document {
		return []*metapb.Document{{Name: "policy", Document: []byte(
			`{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"` + action + `","Resource":"arn:aws:s3:::b/*"}]}`)}}
	}
	for deniedLater, allowed := range map[string]bool{"s3:PutObject": false, "s3:PutObjectTagging": true} {
		t.Run(deniedLater, func(t *testing.T) {
			w := newFixture(t, 1000, Options{})
			w.mustPut(t, "k", pattern(10, 1))
			w.meta.bucket = &metapb.BucketRow{Id: theBucket.Id, Name: "b", Owner: "o", Revision: 1}
			w.meta.config = deny("s3:PutObjectTagging")
			from, err := w.AllowSource(t.Context(), ownerAsk(iam.GetObject, "k"))
			require.NoError(t, err)
			to, err := w.Allow(t.Context(), ownerAsk(iam.PutObject, "new"))
			require.NoError(t, err)
			w.meta.before = func(_ int, cmd *metapb.Command) (*metapb.Result, error) {
				if cmd.GetCopyObject().GetBucket().GetRevision() != 1 {
					return nil, nil
				}
				w.meta.bucket = &metapb.BucketRow{Id: theBucket.Id, Name: "b", Owner: "o", Revision: 2}
				w.meta.config = deny(deniedLater)
				return nil, errs.E("fake", errs.StaleIAM, "")
			}
			_, err = w.Copy(t.Context(), CopyRequest{Permit: to, Source: CopySource{Permit: from}})
			if allowed {
				require.NoError(t, err)
			} else {
				require.Equal(t, errs.AccessDenied, errs.KindOf(err))
			}
		})
	}
}
