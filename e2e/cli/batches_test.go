//go:build e2e

package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// fill writes count empty objects below a prefix of the bucket photos.
func (s shell) fill(prefix string, count int) {
	puts := make([]map[string]string, count)
	for i := range puts {
		puts[i] = map[string]string{"op": "put", "key": fmt.Sprint(prefix, i), "value": ""}
	}
	body, err := json.Marshal(puts)
	require.NoError(s.t, err)
	harness.RESTAsRoot(s.t, s.Node, http.MethodPost, "/batch?bucket=photos", string(body))
}

// counting returns a shell that counts the S3 requests for which selects reports true.
func (s shell) counting(selects func(*http.Request) bool) (shell, *atomic.Int64) {
	count := new(atomic.Int64)
	return s.with("MINIKV_S3_ENDPOINT", s.proxy(func(r *http.Response) error {
		if selects(r.Request) {
			count.Add(1)
		}
		return nil
	})), count
}

func TestManyObjectsAreDeletedWithFewRequests(t *testing.T) {
	s := start(t, "d/keep", "d/odd", "d/&<'\">")
	counted, requests := s.counting(func(*http.Request) bool { return true })
	for _, line := range []string{"rm -r photos/d/sub", "sync --delete --exclude keep --exclude odd --exclude &* --yes " + t.TempDir() + " s3://photos/d"} {
		s.fill("d/sub/", 1001)
		s.put("photos", "d/sub/../odd", "d/sub/line\r\n", "d/sub/space ", "d/sub/&<'\">")
		requests.Store(0)
		require.Equal(t, 1005, strings.Count(counted.run(0, line).Out, "\n"))
		require.LessOrEqual(t, requests.Load(), int64(10), line)
		require.Equal(t, []string{"d/&<'\">", "d/keep", "d/odd"}, s.keys("photos"))
	}
	s.fill("", 1000)
	requests.Store(0)
	counted.run(0, "rb --force photos")
	require.LessOrEqual(t, requests.Load(), int64(12))
	s.run(3, "ls photos")
}

func TestSyncSparesChangedObjectsInABatch(t *testing.T) {
	s := start(t, "d/a", "d/b", "d/c")
	r := s.after("PUT", "d/new", s.writesObject("d/b", "fresh")).run(8, "sync --delete", tree(t, "new"), "s3://photos/d")
	require.Contains(t, r.Err, "changed while the command was running")
	require.Equal(t, []string{"d/b", "d/new"}, s.keys("photos"))
}

func TestSyncSendsNoConditionsInABatchToOtherServers(t *testing.T) {
	s := start(t, "a", "b", "c")
	other := s.with("MINIKV_S3_ENDPOINT", s.proxy(func(r *http.Response) error {
		r.Header.Del(ops.StoreHeader)
		require.NotEqual(t, http.MethodPost, r.Request.Method)
		return nil
	}))
	other.run(0, "sync --delete", tree(t, "new"), "s3://photos")
	require.Equal(t, []string{"new"}, s.keys("photos"))
}

func TestRemoveWorksWithoutDeleteObjects(t *testing.T) {
	for name, answer := range map[string]string{"lacks it": "", "confirms nothing": "<DeleteResult></DeleteResult>"} {
		t.Run(name, func(t *testing.T) {
			s := start(t, "d/a", "d/b")
			forward := s.reverseProxy()
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.Method != http.MethodPost:
					forward.ServeHTTP(w, r)
				case answer == "":
					w.WriteHeader(http.StatusNotImplemented)
				default:
					_, _ = fmt.Fprint(w, answer)
				}
			}))
			t.Cleanup(server.Close)
			s.with("MINIKV_S3_ENDPOINT", server.URL).run(0, "rm -r photos/d")
			require.Empty(t, s.keys("photos"))
		})
	}
}

func TestDuListsABucketOnlyIfItsTotalsDiffer(t *testing.T) {
	s := start(t, "a", "dir/", "dir/bb", "gone")
	s.run(0, "rm photos/gone")
	harness.NewUpload(t, s.AWS(), new("photos"), "open").Must(1, []byte("part"))
	s.run(0, "mb --versioning versioned")
	s.put("versioned", "a", "a")
	counted, listings := s.counting(func(r *http.Request) bool { return r.URL.Query().Has("encoding-type") })
	require.Equal(t, "7\t3\ts3://photos\n", counted.run(0, "du photos").Out)
	require.Zero(t, listings.Load())
	require.Equal(t, "1\t1\ts3://versioned\n", counted.run(0, "du versioned").Out)
	require.NotZero(t, listings.Load())
	require.Equal(t, "1\t1\ts3://photos\n", s.run(0, "du photos --exclude dir/*").Out)

	folder := `{"Effect":"Allow","Action":"s3:ListBucket","Resource":"*","Condition":{"StringLike":{"s3:prefix":"dir/*"}}}`
	s.asUser("ann", folder).run(6, "du photos")
}

// TestMcListsKeysThatXMLCannotHold also has a page that ends at a key which the server encodes.
func TestMcListsKeysThatXMLCannotHold(t *testing.T) {
	s := start(t, "keep", "d/\x01 +%41", "d/sub\x01/key")
	s.fill("d/a +%41/", 1001)
	require.Regexp(t, `^.* \\x01 \+%41\n.* a \+%41/\n.* sub\\x01/\n$`, s.mc(0, s.Node, "ls m/photos/d"))
	for _, line := range []string{"ls -r --json m/photos/d", "ls -r --versions --json m/photos/d"} {
		listed := s.mc(0, s.Node, line)
		require.Equal(t, 1001, strings.Count(listed, `"key":"a +%41/`), line)
		require.Contains(t, listed, `"key":"\u0001 +%41"`, line)
	}
	s.mc(0, s.Node, "rm -r --force m/photos/d")
	require.Equal(t, []string{"keep"}, s.keys("photos"))
}
