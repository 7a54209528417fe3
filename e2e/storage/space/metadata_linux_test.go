//go:build e2e

package space

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"minikv/e2e/harness"
)

// The tests in this file check I11 where deletes enlarge the metadata before they shrink it.

// tinyStore is a store on 100 MiB whose objects are empty, and have long keys.
type tinyStore struct {
	*harness.Node
	t      *testing.T
	client *s3.Client
	bucket string
	next   atomic.Uint64
}

func newTinyStore(t *testing.T) *tinyStore {
	t.Parallel()
	n := harness.Start(t, harness.Options{Data: smallDisk(t, "100m")})
	return &tinyStore{Node: n, t: t, client: n.AWS(harness.Retries), bucket: n.Bucket(t)}
}

func (s *tinyStore) put() error {
	return harness.PutKey(s.t.Context(), s.client, s.bucket, hex.EncodeToString(harness.Noise(s.next.Add(1), 500)), nil)
}

func (s *tinyStore) fill() {
	var writers errgroup.Group
	for range clients {
		writers.Go(func() (err error) {
			for err == nil {
				err = s.put()
			}
			return err
		})
	}
	harness.RequireStatus(s.t, writers.Wait(), http.StatusInsufficientStorage, "InsufficientStorage")
}

func (s *tinyStore) remove(objects []types.ObjectIdentifier) error {
	for batch := range slices.Chunk(objects, 1000) {
		out, err := s.client.DeleteObjects(s.t.Context(), &s3.DeleteObjectsInput{Bucket: &s.bucket, Delete: &types.Delete{Objects: batch}})
		if err != nil {
			return err
		}
		require.Empty(s.t, out.Errors)
	}
	return nil
}

func (s *tinyStore) keys() (keys []types.ObjectIdentifier) {
	for _, key := range harness.ListKeys(s.t, s.client, s.bucket) {
		keys = append(keys, types.ObjectIdentifier{Key: &key})
	}
	return keys
}

func (s *tinyStore) versions() (all []types.ObjectIdentifier) {
	pages := s3.NewListObjectVersionsPaginator(s.client, &s3.ListObjectVersionsInput{Bucket: &s.bucket})
	for pages.HasMorePages() {
		page, err := pages.NextPage(s.t.Context())
		require.NoError(s.t, err)
		for _, v := range page.Versions {
			all = append(all, types.ObjectIdentifier{Key: v.Key, VersionId: v.VersionId})
		}
		for _, v := range page.DeleteMarkers {
			all = append(all, types.ObjectIdentifier{Key: v.Key, VersionId: v.VersionId})
		}
	}
	return all
}

func (s *tinyStore) requireEmptyAndWritable() {
	s.Kill()
	s.Run()
	require.Empty(s.t, s.versions())
	harness.Eventually(s.t, 2*time.Minute, "a write", s.put)
}

// putBatch writes 1,000 small objects with random keys in a packed batch, and returns the status.
func (s *tinyStore) putBatch() int {
	puts := make([]string, 1000)
	for i := range puts {
		noise := harness.Noise(s.next.Add(1), 200)
		puts[i] = fmt.Sprintf(`{"op":"put","key":"%x","value":"%x"}`, noise[:50], noise[50:])
	}
	body := strings.NewReader("[" + strings.Join(puts, ",") + "]")
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.REST+"/batch", body)
	require.NoError(s.t, err)
	req.SetBasicAuth(harness.RootUser, harness.RootPassword)
	resp, err := s.HTTPClient().Do(req)
	require.NoError(s.t, err)
	require.NoError(s.t, resp.Body.Close())
	return resp.StatusCode
}
