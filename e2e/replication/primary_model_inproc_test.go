//go:build !e2e

package replication

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	mathrand "math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/site"
	"minikv/internal/minio/keystream"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/internal/testutil/importtest"
	"minikv/sigv4"
)

// tickBucket has no standby. The ID of a version in it tells the index of the primary's log.
const tickBucket = "ticks"

type place struct{ bucket, key string }

func (at place) String() string { return at.bucket + "/" + at.key }

type modelVersion struct {
	id     string
	etag   string // of the data; empty for a delete marker
	locked bool
}

// moment is the state of the primary after a write.
type moment struct {
	first    uint64 // the index of the write's log entry, or a higher one if its answer does not tell
	versions map[place][]modelVersion
}

func (m moment) objects() map[place]string {
	objects := map[place]string{}
	for at, versions := range m.versions {
		if len(versions) > 0 && versions[0].etag != "" {
			objects[at] = versions[0].etag
		}
	}
	return objects
}

// primaryModel writes to a primary, one request at a time, and records its state after each.
type primaryModel struct {
	t    *testing.T
	rng  *mathrand.Rand
	http *http.Client
	home *site.Site

	versions map[place][]modelVersion // newest first
	moments  []moment
	unknown  place // a key that requireMoment ignores
}

// requireMoment requires that objects are those of the given index, apart from the keys in gone.
// Those must have no object, and the primary must have removed their version.
func (m *primaryModel) requireMoment(index uint64, gone []place, objects map[place]string) {
	later := slices.IndexFunc(m.moments, func(at moment) bool { return at.first > index })
	then := m.moments[later-1]
	want := then.objects()
	for _, at := range gone {
		require.Contains(m.t, want, at)
		require.NotContains(m.t, m.versions[at], then.versions[at][0], "%v is named as gone", at)
		delete(want, at)
	}
	delete(want, m.unknown)
	delete(objects, m.unknown)
	require.Equal(m.t, strings.Fields(fmt.Sprint(want)), strings.Fields(fmt.Sprint(objects)))
}

func (m *primaryModel) exchange(method, address string, body []byte, header ...string) (*http.Response, []byte) {
	r, err := http.NewRequestWithContext(m.t.Context(), method, address, bytes.NewReader(body))
	require.NoError(m.t, err)
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	signer := sigv4.Signer{AccessKey: inproc.RootKey, SecretKey: inproc.RootSecret, Region: "us-east-1", Service: "s3"}
	_, err = signer.Sign(r, "UNSIGNED-PAYLOAD", time.Now())
	require.NoError(m.t, err)
	a, err := m.http.Do(r)
	require.NoError(m.t, err)
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	require.NoError(m.t, err)
	return a, text
}

// send sends an S3 request that must succeed, and returns the version ID in the response.
func (m *primaryModel) send(method, target, body string, header ...string) string {
	a, text := m.exchange(method, m.home.Node.S3URL()+"/"+target, []byte(body), header...)
	require.Less(m.t, a.StatusCode, http.StatusMultipleChoices, "%s %s: %s", method, target, text)
	return a.Header.Get("X-Amz-Version-Id")
}

func (at place) target() string { return at.bucket + "/" + url.PathEscape(at.key) }

// indexOf returns the log index in a version's ID, or 0 if the ID has none.
func indexOf(id string) uint64 {
	if len(id) != 2*object.VersionLen {
		return 0
	}
	index, _ := strconv.ParseUint(id[4:16], 16, 64) // The first four digits are the term.
	return index
}

// noteMoment records the state after a write with the given index, which is 0 if it is unknown.
func (m *primaryModel) noteMoment(index uint64) {
	if index == 0 {
		index = indexOf(m.send(http.MethodPut, tickBucket+"/tick", ""))
	}
	m.moments = append(m.moments, moment{index, maps.Clone(m.versions)})
}

// add puts a version on top of a key. data is nil for a delete marker.
func (m *primaryModel) add(at place, id string, data []byte) {
	v := modelVersion{id: id}
	if data != nil {
		v.etag = *harness.ETagOf(string(data))
	}
	m.versions[at] = slices.Concat([]modelVersion{v}, m.versions[at])
}

func (m *primaryModel) noise(size int) []byte { return harness.Noise(m.rng.Uint64(), size) }

func (m *primaryModel) put(at place, size int, header ...string) {
	data := m.noise(size)
	id := m.send(http.MethodPut, at.target(), string(data), header...)
	m.add(at, id, data)
	m.versions[at][0].locked = header != nil
	m.noteMoment(indexOf(id))
}

func (m *primaryModel) upload(at place) {
	data := m.noise(1 + m.rng.IntN(5000))
	up := harness.NewUpload(m.t, m.home.S3, &at.bucket, at.key)
	up.Must(1, data)
	a, err := up.Complete()
	require.NoError(m.t, err)
	m.add(at, *a.VersionId, data)
	m.noteMoment(indexOf(*a.VersionId))
}

func (m *primaryModel) delete(at place) {
	id := m.send(http.MethodDelete, at.target(), "")
	m.add(at, id, nil)
	m.noteMoment(indexOf(id))
}

func (m *primaryModel) deleteVersion(at place, i int) {
	m.send(http.MethodDelete, at.target()+"?versionId="+m.versions[at][i].id, "")
	m.versions[at] = slices.Delete(slices.Clone(m.versions[at]), i, i+1)
	m.noteMoment(0)
}

// batch puts the given number of keys atomically.
func (m *primaryModel) batch(prefix string, count int) {
	type put struct {
		Op    string `json:"op"`
		Key   string `json:"key"`
		Value []byte `json:"value_base64"`
	}
	var puts []put
	for i := range count {
		puts = append(puts, put{"put", fmt.Sprint(prefix, i), m.noise(1 + m.rng.IntN(300))})
	}
	body, err := json.Marshal(puts)
	require.NoError(m.t, err)
	var a struct{ Results []struct{ Version string } }
	require.NoError(m.t, m.home.REST.JSON(m.t.Context(), http.MethodPost, "/batch", nil, bytes.NewReader(body), int64(len(body)), &a))
	for i, p := range puts {
		m.add(place{batchBucket, p.Key}, a.Results[i].Version, p.Value)
	}
	m.noteMoment(indexOf(a.Results[0].Version))
}

// beginImport imports the older versions of a new key. They appear with the last one, in finish.
func (m *primaryModel) beginImport(at place) (finish func()) {
	versions := []object.ImportedVersion{importtest.Object(1, "first"), importtest.Object(2, "second"), importtest.Object(3, "third")}
	send := func(versions []object.ImportedVersion, status int) {
		var body bytes.Buffer
		secret := keystream.Secret{SecretKey: inproc.RootSecret, Salt: rand.Text()}
		if err := keystream.Write(&body, secret, versions, true); !errors.Is(err, importtest.ErrUnreadable) {
			require.NoError(m.t, err)
		}
		query := url.Values{"bucket": {at.bucket}, "key": {at.key}, "salt": {secret.Salt}}
		a, text := m.exchange(http.MethodPut, m.home.Node.S3URL()+minioadmin.Prefix+keystream.Call+"?"+query.Encode(), body.Bytes())
		require.Equal(m.t, status, a.StatusCode, "%s", text)
	}
	send(append(slices.Clone(versions[:2]), importtest.Unreadable(versions[2])), http.StatusBadRequest)
	return func() {
		send(versions, http.StatusOK)
		for i, data := range strings.Fields("first second third") {
			m.add(at, importtest.ID(i+1), []byte(data))
		}
		m.noteMoment(0)
	}
}

// randomWrites sends writes of all kinds to a few keys. removals allows deletions by version ID.
func (m *primaryModel) randomWrites(count int, removals bool) {
	for range count {
		at := place{[]string{batchBucket, lockedBucket}[m.rng.IntN(2)], fmt.Sprint("k", m.rng.IntN(6))}
		unlocked := slices.IndexFunc(m.versions[at], func(v modelVersion) bool { return !v.locked && m.rng.IntN(3) > 0 })
		switch kind := m.rng.IntN(10); {
		case kind == 0:
			m.batch("k", 2+m.rng.IntN(5))
		case kind == 1:
			m.upload(at)
		case kind <= 3:
			m.delete(at)
		case kind == 4 && removals && unlocked >= 0:
			m.deleteVersion(at, unlocked)
		case kind == 5 && at.bucket == lockedBucket:
			m.put(at, 0, "X-Amz-Object-Lock-Legal-Hold", "ON", "Content-Md5", "1B2M2Y8AsgTpgAmY7PhCfg==")
		default:
			m.put(at, []int{10, 3000, 30_000}[m.rng.IntN(3)])
		}
		time.Sleep(time.Duration(m.rng.IntN(200)) * time.Millisecond)
	}
}
