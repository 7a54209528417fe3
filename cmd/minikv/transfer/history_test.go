package transfer

import (
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fakeTarget is a Store with the versions of one key, oldest first. Write appends a version.
type fakeTarget struct {
	Store
	versions []Entry
}

func (r *fakeTarget) Write(_ context.Context, _ string, o *Object, _ *Entry, _ Reader) (string, error) {
	r.versions = append(r.versions, o.Entry)
	return o.ETag, nil
}

func (r *fakeTarget) Stat(context.Context, string, string) (*Object, error) {
	last := r.versions[len(r.versions)-1]
	return &Object{Entry: last, Metadata: map[string]string{markName: markPrefix(last)}}, nil
}

// fakeSource is a Store whose objects are all empty.
type fakeSource struct{ Store }

func (fakeSource) Open(_ context.Context, _ string, e Entry) (*Object, io.ReadCloser, error) {
	return &Object{Entry: e}, io.NopCloser(strings.NewReader("")), nil
}

func (fakeSource) Layouts(context.Context, string, *Object) iter.Seq[[]int64] {
	return func(yield func([]int64) bool) { yield(nil) }
}

// The source may also have deleted versions in the middle of a key's history, or replaced the
// newest one. Versions that the target already has must not be copied again.
func TestSyncVersionsCopiesOnlyMissingVersions(t *testing.T) {
	for _, c := range []struct{ here, there, want string }{
		{"", "ab", "ab"},
		{"a", "ab", "ab"},
		{"ab", "ab", "ab"},
		{"abc", "ac", "abc"},
		{"abc", "bc", "abc"},
		{"abc", "abd", "abcd"},
		{"abcd", "abd", "abcd"},
		{"aba", "abab", "abab"},
	} {
		entries := func(s string) (all []Entry) {
			for i, c := range s {
				all = append(all, Entry{Key: "k", Version: fmt.Sprint(i), ETag: strings.Repeat(string(c), 32)})
			}
			return all
		}
		to := &fakeTarget{versions: entries(c.here)}
		r := &run{Options: Options{Versions: true}, from: fakeSource{}, to: to, noted: map[string]bool{}}
		p := &pair{from: "b", to: "b"}
		there, here := entries(c.there), entries(c.here)
		slices.Reverse(there)
		slices.Reverse(here)
		require.NoError(t, r.syncVersions(t.Context(), p, there, here, r.newKeyProgress(there)))
		got := ""
		for _, e := range to.versions {
			got += e.ETag[:1]
		}
		require.Equal(t, c.want, got, "%+v", c)
		require.True(t, p.sums.inSync(), "%+v", c)
	}
}
