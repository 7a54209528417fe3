package objects

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// SmallValues returns only data that is intact (I10), allowed and within the limit.
func TestSmallValues(t *testing.T) {
	w := newInlineFixture(t, 100)
	inline, blob := pattern(10, 1), pattern(500, 2)
	w.mustPut(t, "inline", inline)
	w.mustPut(t, "blob", blob)
	w.mustPut(t, "two blobs", pattern(1500, 3))
	var ops []BatchOp
	res := &BatchResult{BatchResult: new(metapb.BatchResult), Bucket: theBucket}
	for _, key := range []string{"inline", "missing", "two blobs", "blob"} {
		ops = append(ops, BatchOp{Key: object.Key(key), Get: true})
		res.Results = append(res.Results, &metapb.BatchOpResult{Row: w.meta.rows[key]})
	}
	w.fetchValues(t.Context(), res)
	expect := func(ask Ask, limit uint64, want [][]byte) {
		t.Helper()
		values, release := w.SmallValues(t.Context(), ask, ops, res, limit)
		defer release()
		require.Equal(t, want, values)
	}

	const total = 10 + 1500 + 500
	owner := ownerAsk("", "")
	expect(owner, total, [][]byte{inline, nil, nil, blob})
	expect(owner, total-1, [][]byte{inline, nil, nil, nil})

	stranger := Ask{Who: iam.Anonymous, Bucket: owner.Bucket}
	expect(stranger, total, make([][]byte, 4))

	res.Entry(0, "inline").Inline.Data[3] ^= 1
	expect(owner, total, [][]byte{nil, nil, nil, blob})
}
