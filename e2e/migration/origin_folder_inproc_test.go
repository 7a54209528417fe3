//go:build !e2e

package migration

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/gateway/origin"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
	"minikv/internal/testutil/foldertest"
)

// folderStore is a store whose buckets have a MinIO folder as their origin. No worker runs.
type folderStore struct {
	*inproc.Store
	t        *testing.T
	c        *s3.Client
	free     atomic.Uint64
	fsync    string
	diskDown bool
}

// Operate reports s.free as the free space, in the responses of both status and pool/list.
func (s *folderStore) Operate(context.Context, ops.Spec, []byte, ops.Sink) ([]byte, error) {
	return fmt.Appendf(nil, `{"fsync":%q,"replication":1,"volumes":[{"up":%t},{"up":true,"free":%d}],`+
		`"pools":[{"default":true,"overhead":1,"usable_bytes":%[3]d}]}`, s.fsync, !s.diskDown, s.free.Load()), nil
}

func startOnFolder(t *testing.T, f *foldertest.Folder, versioning types.BucketVersioningStatus, buckets ...string) *folderStore {
	return startFolderStore(t, origin.FolderOptions{Open: f.Open}, versioning, buckets)
}

func startMoveOnFolder(t *testing.T, f *foldertest.Folder, versioning types.BucketVersioningStatus, buckets ...string) *folderStore {
	return startFolderStore(t, origin.FolderOptions{Open: f.Open, Move: true}, versioning, buckets)
}

func startFolderStore(t *testing.T, o origin.FolderOptions, versioning types.BucketVersioningStatus, buckets []string) *folderStore {
	s := &folderStore{Store: inproc.Start(t), t: t, fsync: "always"}
	o.Admin, o.Log = s, zap.NewNop()
	s.c = s.Client(inproc.RootKey, inproc.RootSecret)
	s.free.Store(1 << 30)
	s.Origins.UseFolder(o)
	for _, name := range buckets {
		_, err := s.c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name})
		if err == nil && versioning != "" {
			_, err = s.c.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: &name, VersioningConfiguration: &types.VersioningConfiguration{Status: versioning}})
		}
		require.NoError(t, err)
		require.NoError(t, s.Origins.SetFolder(t.Context(), name))
	}
	require.NoError(t, s.Origins.AcceptFolderChanges(t.Context()))
	return s
}

// copy copies a bucket, and returns the names in its findings by their kind.
func (s *folderStore) copy(bucket string) (*ops.OriginCopied, map[string][]string) {
	found := map[string][]string{}
	a, err := s.Origins.CopyFolder(s.t.Context(), bucket, nil, func(e ops.OriginCopied) error {
		if f := e.Finding; f != nil {
			found[f.Kind] = append(found[f.Kind], f.Name)
		}
		return nil
	})
	require.NoError(s.t, err)
	return a, found
}

// get returns the content of a version, or the status of the error.
func (s *folderStore) get(bucket, key string, version *string) string {
	out, err := s.c.GetObject(s.t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key, VersionId: version})
	if err != nil {
		return statusText(err)
	}
	defer out.Body.Close()
	body, err := io.ReadAll(out.Body)
	require.NoError(s.t, err)
	return string(body)
}

func statusText(err error) string {
	if err == nil {
		return "ok"
	}
	status, _ := harness.Status(err)
	return fmt.Sprint(status)
}

// listings returns all pages of both kinds of listing, without the IDs of new versions.
func (s *folderStore) listings(bucket, prefix, delimiter string, size int32) (lines []string) {
	add := func(values ...any) { lines = append(lines, fmt.Sprintln(values...)) }
	id := func(id *string) string {
		if len(*id) == 24 {
			return "new"
		}
		return *id
	}
	for pages := s3.NewListObjectsV2Paginator(s.c, &s3.ListObjectsV2Input{Bucket: &bucket, Prefix: &prefix, Delimiter: &delimiter, MaxKeys: &size}); pages.HasMorePages(); {
		page, err := pages.NextPage(s.t.Context())
		require.NoError(s.t, err)
		for _, o := range page.Contents {
			add("object", *o.Key, *o.ETag)
		}
		for _, p := range page.CommonPrefixes {
			add("prefix", *p.Prefix)
		}
	}
	for in, more := (&s3.ListObjectVersionsInput{Bucket: &bucket, Prefix: &prefix, Delimiter: &delimiter, MaxKeys: &size}), true; more; {
		page, err := s.c.ListObjectVersions(s.t.Context(), in)
		require.NoError(s.t, err)
		for _, v := range page.Versions {
			add("version", *v.Key, id(v.VersionId), *v.IsLatest, *v.ETag)
		}
		for _, m := range page.DeleteMarkers {
			add("marker", *m.Key, id(m.VersionId), *m.IsLatest)
		}
		for _, p := range page.CommonPrefixes {
			add("prefix of versions", *p.Prefix)
		}
		in.KeyMarker, in.VersionIdMarker, more = page.NextKeyMarker, page.NextVersionIdMarker, *page.IsTruncated
		require.Less(s.t, len(lines), 2000, "the listing does not end")
	}
	return lines
}

func folderKey(rng *rand.Rand) string {
	return []string{"a", "a-b", "a/", "a/b/", "c/", "d/e"}[rng.IntN(6)] + []string{"", "1", "2", "3", "/4", "5", "6", "7"}[rng.IntN(8)]
}

// randomRequest returns a function that sends one request to a bucket, and describes the response.
func (s *folderStore) randomRequest(rng *rand.Rand) func(bucket string) any {
	ctx, key, other, kind := s.t.Context(), folderKey(rng), folderKey(rng), rng.IntN(10)
	prefix, delimiter, size := []string{"", "a", "a/", "c/"}[rng.IntN(4)], []string{"", "/", "-"}[rng.IntN(3)], 1+rng.Int32N(12)
	version := []*string{nil, nil, new("null"), new(foldertest.VersionID(foldertest.UUID(rng.IntN(4))))}[rng.IntN(4)]
	return func(bucket string) any {
		var err error
		switch kind {
		case 0, 1:
			_, err = s.c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader(other), IfNoneMatch: []*string{nil, new("*")}[kind]})
		case 2, 3:
			_, err = s.c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: &key, VersionId: version})
		case 4:
			source := strings.TrimSuffix(bucket+"/"+key+"?versionId="+aws.ToString(version), "?versionId=")
			_, err = s.c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: &bucket, Key: &other, CopySource: &source})
		case 5, 6:
			return s.listings(bucket, prefix, delimiter, size)
		}
		return fmt.Sprintln(kind, key, aws.ToString(version), statusText(err), s.get(bucket, key, version))
	}
}

// The same requests go to a bucket that is copied, and to one that is in the folder at first.
func TestFolderOriginAnswersLikeItsCopy(t *testing.T) {
	for seed, versioning := range []types.BucketVersioningStatus{"", "Enabled", "Suspended", "", "Enabled"} {
		move := seed > 2
		t.Run(fmt.Sprintf("versioning %s, move %t", versioning, move), func(t *testing.T) {
			t.Parallel()
			rng, f := rand.New(rand.NewPCG(uint64(seed), 1)), foldertest.New(foldertest.Layout{})
			f.Bucket("copied", miniofolder.Settings{})
			f.Bucket("open", miniofolder.Settings{})
			for range 80 {
				key := strings.ReplaceAll(folderKey(rng), "//", "/")
				versions := []foldertest.Version{{Data: []byte(key)}}
				for n := rng.IntN(4); versioning != "" && n > 0; n-- {
					versions = append(versions, foldertest.Version{UUID: foldertest.UUID(n), Data: fmt.Append(nil, key, n), DeleteMarker: rng.IntN(3) == 0})
				}
				rng.Shuffle(len(versions), func(i, j int) { versions[i], versions[j] = versions[j], versions[i] })
				f.Put("copied", key, versions...)
				f.Put("open", key, versions...)
			}
			s := startFolderStore(t, origin.FolderOptions{Open: f.Open, Move: move}, versioning, []string{"copied", "open"})
			done, _ := s.copy("copied")
			require.True(t, done.Ended)
			compare := func() {
				request := s.randomRequest(rng)
				require.Equal(t, request("copied"), request("open"))
			}
			for range 80 {
				compare()
			}
			var worker sync.WaitGroup
			t.Cleanup(worker.Wait)
			worker.Go(func() { s.Origins.RunFolderCopy(t.Context()) })
			harness.Eventually(t, time.Minute, "the origin ends", func() error {
				for range 10 {
					compare()
				}
				if state, err := s.Origins.FolderCopy(t.Context(), "open"); state != nil || err != nil {
					return fmt.Errorf("%+v, %v", state, err)
				}
				return nil
			})
			require.Equal(t, s.listings("copied", "", "", 1000), s.listings("open", "", "", 1000))
		})
	}
}

func TestFolderKeepsWhatIsDamagedOrDoesNotFit(t *testing.T) {
	t.Parallel()
	f, large := foldertest.New(foldertest.Layout{}), harness.Noise(1, 200_000)
	f.Bucket("data", miniofolder.Settings{})
	f.Put("data", "bad", foldertest.Version{Data: []byte("older")}, foldertest.Version{UUID: foldertest.UUID(1), Data: large})
	f.Put("data", "mixed/large", foldertest.Version{Data: harness.Noise(2, 2<<20)})
	for _, key := range []string{"bad/below", "garbled", "good/1", "good/2/3", "mixed/small"} {
		f.Put("data", key, foldertest.Version{Data: []byte(key)})
	}
	maps.DeleteFunc(f.Drives[0], func(name string, _ *fstest.MapFile) bool {
		return strings.HasPrefix(name, "data/bad/") && strings.HasSuffix(name, "part.1")
	})
	f.Drives[0]["data/garbled/xl.meta"].Data = []byte("garbage")
	s := startOnFolder(t, f, "Enabled", "data")

	s.free.Store(1 << 20)
	first, found := s.copy("data")
	require.Positive(t, first.MissingBytes)
	require.ElementsMatch(t, []string{"bad", "garbled"}, found[miniofolder.LostDamaged])
	require.ElementsMatch(t, []string{"disk1/data/good", "disk1/data/mixed/small"}, found[ops.FoundRemovable])
	require.Equal(t, []string{"503", "503", "older", "503", "507"},
		[]string{s.get("data", "bad", nil), s.get("data", "garbled", nil), s.get("data", "bad", new("null")), s.put("bad", "new"), s.put("mixed/large", "new")})
	require.Subset(t, harness.ListKeys(t, s.c, "data"), []string{"bad", "garbled"})
	accepted := []string{miniofolder.LostDamaged}
	_, err := s.Origins.EndAccepting(t.Context(), "data", false, accepted)
	require.ErrorContains(t, err, "more space")

	s.free.Store(1 << 30)
	require.ErrorContains(t, s.Origins.End(t.Context(), "data", false), "not accepted")
	_, err = s.Origins.EndAccepting(t.Context(), "data", false, accepted)
	require.NoError(t, err)
	require.Equal(t, []string{"404", "404", "older"}, []string{s.get("data", "bad", nil), s.get("data", "garbled", nil), s.get("data", "bad", new("null"))})
	require.Len(t, s.get("data", "mixed/large", nil), 2<<20)
}
