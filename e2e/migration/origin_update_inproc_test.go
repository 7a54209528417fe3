//go:build !e2e

package migration

import (
	"context"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/gateway/origin"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
	"minikv/internal/testutil/foldertest"
)

// laterVersion returns a version that is newer than the takeover. Number 0 is the null version.
func laterVersion(number int, content string) foldertest.Version {
	v := foldertest.Version{Data: []byte(content), Modified: time.Now().Add(time.Duration(1+number) * time.Hour)}
	if number > 0 {
		v.UUID = foldertest.UUID(number)
	}
	return v
}

// update returns the kind of each finding by its name.
func (s *folderStore) update(q ops.OriginUpdateRequest) map[string]string {
	found := map[string]string{}
	_, err := s.Origins.UpdateFromFolder(s.t.Context(), origin.FolderUpdate{
		OriginUpdateRequest: q,
		Report:              func(f ops.OriginFinding) error { found[f.Name] += f.Kind; return nil },
		TakeOver:            func(context.Context, *miniofolder.Deployment, []string) ([]ops.OriginFinding, error) { return nil, nil },
	})
	require.NoError(s.t, err)
	return found
}

func TestUpdateChangesOnlyWhatClientsHaveLeftAlone(t *testing.T) {
	t.Parallel()
	f := folderWith(foldertest.Layout{}, "alone", "written", "deleted", "tagged", "gone", "only-here")
	s := startOnFolder(t, f, "", "data")
	s.copy("data")
	s.put("written", "minikv")
	s.put("created", "minikv")
	s.remove("deleted", nil)
	s.remove("only-here", nil)
	tags := &types.Tagging{TagSet: []types.Tag{{Key: new("a"), Value: new("b")}}}
	_, err := s.c.PutObjectTagging(t.Context(), &s3.PutObjectTaggingInput{Bucket: new("data"), Key: new("tagged"), Tagging: tags})
	require.NoError(t, err)
	keys := []string{"alone", "new", "written", "created", "deleted", "tagged"}
	for _, key := range keys {
		f.Put("data", key, laterVersion(0, "MinIO"))
	}
	park(f, "data/gone/")
	markMinIORun(f)
	keys = append(keys, "gone", "only-here")

	before := s.contents(keys...)
	plan := s.update(ops.OriginUpdateRequest{})
	require.Equal(t, map[string]string{
		"data/alone": "changed", "data/new": "new", "data/written": "kept", "data/created": "kept",
		"data/deleted": "kept", "data/tagged": "kept", "data/gone": "kept",
	}, plan)
	require.Equal(t, before, s.contents(keys...))
	require.Equal(t, plan, s.update(ops.OriginUpdateRequest{Apply: true}))
	require.Equal(t, []string{"MinIO", "MinIO", "minikv", "minikv", "404", "tagged", "gone", "404"}, s.contents(keys...))
	require.ErrorIs(t, s.Origins.CheckFolderUnchanged(t.Context()), origin.ErrFolderChanged)

	s.remove("new", nil)
	require.Len(t, s.update(ops.OriginUpdateRequest{Apply: true, AcceptLoss: []string{origin.LostChanges}}), 5)
	require.Equal(t, []string{"404"}, s.contents("new"))
	require.NoError(t, s.Origins.CheckFolderUnchanged(t.Context()))
}

func TestUpdateAddsVersionsAndRemovesNone(t *testing.T) {
	t.Parallel()
	f := folderWith(foldertest.Layout{})
	null := foldertest.Version{Data: []byte("null"), Modified: foldertest.Epoch}
	first := foldertest.Version{UUID: foldertest.UUID(1), Data: []byte("1"), Modified: foldertest.Epoch.Add(time.Hour)}
	keys := []string{"more", "marker", "fewer", "null", "pruned-here"}
	for _, key := range keys {
		f.Put("data", key, null, first)
	}
	s := startOnFolder(t, f, "Enabled", "data")
	s.copy("data")
	s.remove("pruned-here", new("null"))
	marker := laterVersion(2, "")
	marker.DeleteMarker = true
	f.Put("data", "more", null, first, marker, laterVersion(3, "3"))
	f.Put("data", "marker", null, first, marker)
	f.Put("data", "fewer", first, laterVersion(2, "2"))
	f.Put("data", "null", first, laterVersion(0, "new null"))
	f.Put("data", "pruned-here", null, first, laterVersion(2, "2"))

	s.update(ops.OriginUpdateRequest{Apply: true})
	require.Equal(t, []string{"3", "404", "2", "new null", "1"}, s.contents(keys...))
	require.Equal(t, "null", s.get("data", "fewer", new("null")))
	for _, key := range keys {
		require.Equal(t, "1", s.get("data", key, new(foldertest.VersionID(first.UUID))))
	}
	require.Equal(t, map[string]string{"data/fewer": "kept", "data/pruned-here": "kept"}, s.update(ops.OriginUpdateRequest{Apply: true}))
}

func TestUpdateRevivesNoKeyThatWasDeletedBeforeItsCopy(t *testing.T) {
	t.Parallel()
	f := folderWith(foldertest.Layout{}, "old")
	s := startOnFolder(t, f, "", "data")
	s.free.Store(0)
	s.copy("data")
	f.Put("data", "later", laterVersion(0, "MinIO"))
	s.remove("later", nil)
	s.free.Store(1 << 30)
	s.copy("data")
	s.update(ops.OriginUpdateRequest{Apply: true})
	require.Equal(t, []string{"old", "404"}, s.contents("old", "later"))
}
