package objects

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

var public = &iam.ACL{Grants: []iam.Grant{{Group: iam.AllUsers, Permission: iam.Read | iam.WriteACP}}}

// An operation that only the object's ACL allows is denied if that ACL is gone before the command
// is applied.
func TestACLRevokedDuringWriteDeniesIt(t *testing.T) {
	other := &iam.Account{CanonicalID: "other"}
	for name, do := range map[string]func(w *fixture) error{
		"copy": func(w *fixture) error {
			mine := &metapb.BucketRow{Id: []byte("87654321"), Name: "mine", Owner: "other"}
			to, err := Grant(mine, Ask{Who: other, Action: iam.PutObject, Bucket: "mine", Key: "k"})
			require.NoError(t, err)
			from, err := w.AllowSource(t.Context(), Ask{Who: other, Action: iam.GetObject, Bucket: "b", Key: "k"})
			require.NoError(t, err)
			_, err = w.Copy(t.Context(), CopyRequest{Permit: to, Source: CopySource{Permit: from}, ReplaceAttributes: true, ReplaceTags: true})
			return err
		},
		"ACL": func(w *fixture) error {
			_, err := w.PutACL(t.Context(), Ask{Who: other, Action: iam.PutObjectACL, Bucket: "b", Key: "k"}, func(*Object) (*iam.ACL, error) { return nil, nil })
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFixture(t, 1000, Options{})
			w.mustPut(t, "k", pattern(10, 1))
			w.meta.rows["k"].Acl = protoACL(public)
			var sent *metapb.Command
			w.meta.before = func(_ int, cmd *metapb.Command) (*metapb.Result, error) {
				sent = cmd
				w.meta.rows["k"] = &metapb.ObjectRow{Version: []byte("2"), Size: 10}
				return nil, errs.E("fake", errs.SourceChanged, "")
			}
			require.Equal(t, errs.AccessDenied, errs.KindOf(do(w)))
			require.True(t, sent.GetPutAcl().GetBy() != nil || sent.GetCopyObject().GetSource().GetExpect() != nil)
		})
	}
}
