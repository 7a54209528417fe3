package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A gateway that supports only level 9 assumes that a bucket's owner owns every object in it, and
// would let that owner read the objects of other accounts. It must not be able to read a shared
// bucket.
func TestOldGatewaysCannotReadSharedBuckets(t *testing.T) {
	h := newHarness(t, 1)
	h.do(setConfig(h.bucket("older"), "policy", "{}"))
	h.do(raiseCommand(object.LevelLimits))
	h.do(setConfig(h.bucket("private"), "tags", "1"))
	h.do(setConfig(h.bucket("policy"), "policy", "{}"))
	h.do(setConfig(h.bucket("acl"), "acl", "1"))
	for bucket, refused := range map[string]bool{"older": false, "private": false, "policy": true, "acl": true} {
		q := &metapb.Query{
			Asker: &metapb.Asker{Level: object.LevelOrigin},
			Q:     &metapb.Query_GetObject{GetObject: &metapb.GetObjectQuery{Bucket: bucket, Key: "k"}},
		}
		_, err := h.m.Read(q)
		require.Equal(t, refused, errs.Is(err, errs.StaleIAM), "%s: %v", bucket, err)
		h.read(q)
	}
}
