package s3

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
)

func TestRenameSource(t *testing.T) {
	for source, want := range map[string][]object.Key{
		"a.txt":                   {"a.txt"},
		"dir/%C3%BC%20b":          {"dir/ü b"},
		"a+b":                     {"a b", "a+b"},
		"a%2Bb":                   {"a+b"},
		"bkt/a":                   {"bkt/a", "a"},
		"/bkt/a+b":                {"/bkt/a b", "/bkt/a+b", "a b", "a+b"},
		"/other/a":                {"/other/a"},
		"bkt/":                    {"bkt/"},
		"a?versionId=1":           {"a?versionId=1"},
		"bkt/bkt/a":               {"bkt/bkt/a", "bkt/a"},
		"b%6bt/a":                 {"bkt/a", "a"},
		"":                        nil,
		"100%":                    nil,
		"%FF":                     nil,
		strings.Repeat("k", 1025): nil,
	} {
		r, err := ParseRename("bkt", "to", header("x-amz-rename-source", source))
		requireStatus(t, err, map[bool]int{true: 400}[want == nil], source)
		require.Equal(t, want, r.Sources, source)
	}
}

// The request digest for a client token depends on the keys and conditions, but not on the
// request's date.
func TestRenameToken(t *testing.T) {
	parse := func(to object.Key, h ...string) Rename {
		t.Helper()
		r, err := ParseRename("bkt", to, header(append(h, "x-amz-client-token", "token")...))
		require.NoError(t, err)
		require.Equal(t, "token", r.Token)
		return r
	}
	first := parse("to", "x-amz-rename-source", "a")
	require.Equal(t, first, parse("to", "x-amz-rename-source", "a", "x-amz-date", "20260102T000000Z"))
	for _, other := range []Rename{
		parse("two", "x-amz-rename-source", "a"), parse("to", "x-amz-rename-source", "b"),
		parse("to", "x-amz-rename-source", "a", "If-None-Match", "*"),
		parse("to", "x-amz-rename-source", "a", "x-amz-rename-source-if-match", tagA),
	} {
		require.NotEqual(t, first.Request, other.Request)
	}
	for _, token := range []string{"a b", "ü", strings.Repeat("t", 65)} {
		_, err := ParseRename("bkt", "to", header("x-amz-rename-source", "a", "x-amz-client-token", token))
		requireStatus(t, err, 400, token)
	}
	_, err := ParseRename("bkt", "to", header("x-amz-rename-source", "a", "x-amz-rename-source-if-modified-since", "x"))
	requireStatus(t, err, 400)
}

// Other operations refuse x-amz-rename-source, because a rename that is mistaken for a PUT would
// store an empty object.
func TestOnlyRenameObjectAcceptsRenameSource(t *testing.T) {
	h := http.Header{"X-Amz-Rename-Source": {"a"}, "X-Amz-Rename-Source-If-Match": {tagA}}
	require.NoError(t, CheckHeaders(&Operation{Name: "RenameObject"}, h))
	requireStatus(t, CheckHeaders(&Operation{Name: "PutObject"}, h), 501)
}
