package transfer

// These tests use mock S3 servers that behave differently from minikv.

import (
	"crypto/md5"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	hashes "minikv/internal/digest"
)

// mock is a minimal S3 server with the bucket "b". If intercept is not nil, it sees each request
// first, and reports whether it has responded.
type mock struct {
	mu        sync.Mutex
	objects   map[string]string
	intercept func(w http.ResponseWriter, r *http.Request) bool
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if m.intercept != nil && m.intercept(w, r) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	key := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/b"), "/")
	body, found := m.objects[key]
	switch {
	case r.URL.Path == "/" || key == "" && r.Method == http.MethodHead:
		fmt.Fprint(w, "<ListAllMyBucketsResult/>")
	case r.URL.Query().Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult>")
		for _, key := range slices.Sorted(maps.Keys(m.objects)) {
			fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><ETag>%x</ETag></Contents>", key, len(m.objects[key]), md5.Sum([]byte(m.objects[key])))
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case r.Method == http.MethodPut && key != "":
		text, _ := io.ReadAll(r.Body)
		m.objects[key] = string(text)
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(text)))
	case found:
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum([]byte(body))))
		w.Header().Set("Content-Length", fmt.Sprint(len(body)))
		w.Header().Set("Content-Type", "binary/octet-stream")
		fmt.Fprint(w, body)
	default:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	}
}

func refuse(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	return true
}

func (m *mock) open(t *testing.T) *S3 {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	server := httptest.NewServer(m)
	t.Cleanup(server.Close)
	s, err := OpenS3(t.Context(), S3Config{URL: server.URL, Credentials: Keys{AccessKey: "key", SecretKey: "secret"}.Provider(), Connections: 8})
	require.NoError(t, err)
	return s
}

// mockWithResponse returns a mock that responds with text to every request that has the given query
// parameter.
func mockWithResponse(parameter, text string) *mock {
	return &mock{objects: map[string]string{}, intercept: func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Has(parameter) {
			fmt.Fprint(w, text)
		}
		return r.URL.Query().Has(parameter)
	}}
}

func runOnce(t *testing.T, from, to Store) (*Report, error) {
	tr, err := New(t.Context(), from, to, Options{Buckets: []Pair{{"b", "b"}}, Parallel: 8})
	require.NoError(t, err)
	return tr.Run(t.Context())
}

func TestErrorPageIsRejectedAsListingOrSetting(t *testing.T) {
	const page = "<html><body>Back soon</body></html>"
	_, err := firstOf(mockWithResponse("versions", page).open(t).List(t.Context(), "b", "", true))
	require.ErrorContains(t, err, "not a listing")
	for _, parameter := range []string{"list-type", "policy", "lifecycle"} {
		_, err = runOnce(t, mockWithResponse(parameter, page).open(t), (&mock{}).open(t))
		require.ErrorContains(t, err, "Back soon", parameter)
	}
}

func TestListSortsDeleteMarkersAmongVersions(t *testing.T) {
	item := func(kind, key, id string, latest bool) string {
		return fmt.Sprintf("<%s><Key>%s</Key><VersionId>%s</VersionId><IsLatest>%t</IsLatest><LastModified>2026-01-01T00:00:0%[3]sZ</LastModified></%[1]s>", kind, key, id, latest)
	}
	s := mockWithResponse("versions", "<ListVersionsResult>"+item("Version", "a", "1", false)+item("Version", "b", "5", true)+item("Version", "b", "3", false)+
		item("DeleteMarker", "a", "2", true)+item("DeleteMarker", "b", "4", false)+"</ListVersionsResult>").open(t)
	got := ""
	for e, err := range s.List(t.Context(), "b", "", true) {
		require.NoError(t, err)
		got += e.Key + e.Version
	}
	require.Equal(t, "a2a1b5b4b3", got)
}

func TestTargetWithoutConditionalWrites(t *testing.T) {
	from := &mock{objects: map[string]string{}}
	for i := range 8 {
		from.objects[fmt.Sprint(i)] = "x"
	}
	// The barrier ensures that every write is in flight before the first one is refused.
	var all sync.WaitGroup
	all.Add(len(from.objects))
	var seen sync.Map
	to := &mock{objects: map[string]string{}, intercept: func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("If-None-Match") == "" {
			return false
		}
		if _, isRepeated := seen.LoadOrStore(r.URL.Path, true); !isRepeated {
			all.Done()
		}
		all.Wait()
		return refuse(w, http.StatusNotImplemented, "NotImplemented")
	}}
	report, err := runOnce(t, from.open(t), to.open(t))
	require.NoError(t, err)
	require.True(t, report.Equal, "%+v", report)
	require.Equal(t, from.objects, to.objects)
}

func TestSettingsUnsupportedBySourceAreNotLosses(t *testing.T) {
	from := &mock{objects: map[string]string{"a": "x"}, intercept: func(w http.ResponseWriter, r *http.Request) bool {
		q := r.URL.Query()
		if q.Has("notification") {
			fmt.Fprint(w, "<NotificationConfiguration><QueueConfiguration><Queue>arn</Queue></QueueConfiguration></NotificationConfiguration>")
			return true
		}
		return (q.Has("tagging") || q.Has("policy") || q.Has("acl")) && refuse(w, http.StatusNotImplemented, "NotImplemented")
	}}
	report, err := runOnce(t, from.open(t), (&mock{objects: map[string]string{}}).open(t))
	require.NoError(t, err)
	require.False(t, report.Equal)
	require.Len(t, report.Losses, 1)
	require.Equal(t, "notification", report.Losses[0].Property)
}

// SeaweedFS lists some versions with a different ETag than GET returns.
func TestOpenPrefersETagOfGetToListedETag(t *testing.T) {
	o, body, err := (&mock{objects: map[string]string{"a": "x"}}).open(t).Open(t.Context(), "b", Entry{Key: "a", Version: "1", Size: 1, ETag: "other-2"})
	require.NoError(t, err)
	require.NoError(t, body.Close())
	require.Equal(t, fmt.Sprintf("%x", md5.Sum([]byte("x"))), o.ETag)
}

// If an ETag is not an MD5 digest, only the checksum reveals that the source has sent wrong bytes.
func TestExportVerifiesChecksumIfETagIsNotMD5(t *testing.T) {
	const etag = "0123456789abcdef0123456789abcdef"
	for body, exported := range map[string]bool{"right": true, "wrong": false} {
		source := &mock{objects: map[string]string{}, intercept: func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.URL.Query().Has("list-type"):
				fmt.Fprintf(w, "<ListBucketResult><Contents><Key>a</Key><Size>5</Size><ETag>%s</ETag></Contents></ListBucketResult>", etag)
			case r.URL.Query().Has("acl") || r.URL.Query().Has("tagging"):
				refuse(w, http.StatusNotImplemented, "NotImplemented")
			case r.URL.Path == "/b/a":
				w.Header().Set("ETag", etag)
				w.Header().Set("Content-Length", "5")
				w.Header().Set("X-Amz-Checksum-Crc32", hashes.Of(hashes.CRC32, []byte("right")).String())
				fmt.Fprint(w, body)
			default:
				return false
			}
			return true
		}}
		folder, err := CreateFolder(t.TempDir())
		require.NoError(t, err)
		report, err := runOnce(t, source.open(t), folder)
		require.NoError(t, err)
		require.Equal(t, exported, report.Equal, "%s: %+v", body, report)
		_, err = folder.Stat(t.Context(), "b", "a")
		require.Equal(t, exported, err == nil, body)
	}
}
