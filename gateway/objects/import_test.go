package objects

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/importtest"
)

func importOf(versions ...object.ImportedVersion) ImportRequest {
	return ImportRequest{Bucket: theBucket.Name, Key: "k", Versions: versions}
}

func TestImportOfOneSmallVersionIsOneProposal(t *testing.T) {
	w := newFixture(t, 1<<20, Options{})
	m := w.Objects.meta.(*fakeMeta)
	require.NoError(t, w.ImportKey(t.Context(), importOf(importtest.Object(1, "one"))))
	require.Len(t, m.commands, 1)
	require.Len(t, m.queries, 1)
	require.NotNil(t, m.queries[0].GetGetBucket(), "later keys find the bucket in the cache")
}

func TestMalformedImportProposesNothing(t *testing.T) {
	w := newFixture(t, 1<<20, Options{})
	short, unordered := importtest.Object(1, "a", "b"), importtest.Object(1, "a", "b")
	short.Row.Size, unordered.Parts[1].Number = 3, 1
	for _, req := range []ImportRequest{
		importOf(), importOf(object.ImportedVersion{}), importOf(importtest.Marker(0), importtest.Marker(0)), importOf(short), importOf(unordered),
	} {
		require.Equal(t, errs.Invalid, errs.KindOf(w.ImportKey(t.Context(), req)))
	}
	require.Empty(t, w.Objects.meta.(*fakeMeta).commands)
}
