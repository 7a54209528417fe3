package rest

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// batchResult describes the result of one operation to encoding/json.
type batchResult struct {
	Op    string `json:"op"`
	Key   string `json:"key"`
	Found *bool  `json:"found,omitempty"`
	*item
}

// resultEncoder writes the same bytes as encoding/json.
func FuzzBatchResults(f *testing.F) {
	for c := range rune(utf8.RuneSelf) {
		f.Add(string(c), "a/b", "", []byte{'x', byte(c)})
	}
	f.Add("é\u2028\u2029\ufffd😀", "\xff\xe2\x80", "null", []byte(strings.Repeat("\xff\x00binary", 20)))
	f.Add("", "", "", []byte{})
	f.Fuzz(func(t *testing.T, suffix, contentType, version string, value []byte) {
		key := "k" + suffix
		row := &metapb.ObjectRow{
			Size: uint64(len(value)), Etag: []byte("0123456789abcdef"), EtagParts: uint32(len(version)), ModifiedMs: 1e12,
			Attributes: &metapb.Attributes{ContentType: contentType},
		}
		compare := func(op objects.BatchOp, r *metapb.BatchOpResult, small []byte, want batchResult) {
			op.Key, want.Key = object.Key(key), key
			res := &objects.BatchResult{BatchResult: &metapb.BatchResult{Results: []*metapb.BatchOpResult{r}}}
			e := resultEncoder{ops: []objects.BatchOp{op}, res: res, small: [][]byte{small}}
			require.NoError(t, e.result(0))
			text, err := json.Marshal(want)
			require.NoError(t, err)
			require.Equal(t, string(text), string(e.w.Buf))
		}

		get := objects.BatchOp{Get: true, Version: version}
		found := &metapb.BatchOpResult{Found: true, Row: row}
		it := itemOf(key, row)
		it.Version = version
		if len(value) > 0 {
			omitted := it
			omitted.Omitted = "too large"
			compare(get, found, nil, batchResult{Op: "get", Found: new(true), item: &omitted})
		}
		if utf8.Valid(value) {
			it.Value = new(string(value))
		} else {
			it.ValueBase64 = new(base64.StdEncoding.EncodeToString(value))
		}
		compare(get, found, value, batchResult{Op: "get", Found: new(true), item: &it})
		compare(get, new(metapb.BatchOpResult), nil, batchResult{Op: "get", Found: new(false)})
		compare(objects.BatchOp{Delete: true, Version: version}, found, nil, batchResult{Op: "delete", Found: new(true)})

		put := &metapb.PutResult{Size: row.Size, Etag: row.Etag, EtagParts: row.EtagParts, ModifiedMs: row.ModifiedMs}
		written := &item{Size: it.Size, ETag: it.ETag, Modified: it.Modified}
		compare(objects.BatchOp{Put: new(objects.BatchPut)}, &metapb.BatchOpResult{Put: put}, nil, batchResult{Op: "put", item: written})
		put.Versioning, put.Version = metapb.Versioning_ENABLED, make([]byte, object.VersionLen)
		written.Version, written.Revision = object.VersionID(put), revisionOf(put)
		compare(objects.BatchOp{From: "from"}, &metapb.BatchOpResult{Put: put}, nil, batchResult{Op: "move", item: written})
	})
}

// A response gets no buffer that is much larger than the memory that it has reserved (R5).
func TestResponseBufferFitsItsSize(t *testing.T) {
	for _, size := range []int{1, pooledBytesMin, 1 << 19, 1 << 20, 1<<20 + 1} {
		recycleResponse(make([]byte, 1<<20))
		b := responseBuffer(size)
		require.Empty(t, b)
		require.GreaterOrEqual(t, cap(b), size)
		require.LessOrEqual(t, cap(b), 2*size)
	}
}
