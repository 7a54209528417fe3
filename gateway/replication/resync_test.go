package replication_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

func TestADeepResyncReplacesDataThatCannotBeRead(t *testing.T) {
	sendHalf := func(w http.ResponseWriter) {
		w.Header().Set("Content-Length", "4")
		_, _ = w.Write([]byte("da"))
	}
	symptoms := map[string]func(http.ResponseWriter){
		"an error status": func(w http.ResponseWriter) { w.WriteHeader(http.StatusInternalServerError) },
		"a short body": func(w http.ResponseWriter) {
			sendHalf(w)
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		},
		// The server aborts while the header and the first bytes are still in its buffer.
		"no response": func(w http.ResponseWriter) {
			sendHalf(w)
			panic(http.ErrAbortHandler)
		},
	}
	destinations := map[string]func(t *testing.T, a, b *site){
		"remote":  func(_ *testing.T, a, b *site) { a.replicate(b, standbyRules) },
		"standby": pair,
	}
	for destination, connect := range destinations {
		for symptom, respond := range symptoms {
			t.Run(destination+" with "+symptom, func(t *testing.T) {
				withSites(t, func(t *testing.T, a, b *site) {
					connect(t, a, b)
					a.put("key", "data")
					a.sync()
					// The key is damaged until the site has stored it again.
					before := b.storedAt("key")
					b.fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
						if r.Method == http.MethodGet && r.URL.Path == "/"+bucket+"/key" && b.storedAt("key") == before {
							respond(w)
						} else {
							next.ServeHTTP(w, r)
						}
					})
					_, differences := a.verify(true)
					require.Equal(t, []string{"unreadable key"}, differences)

					_, err := a.Resync(t.Context(), &ops.ReplicateResyncRequest{ReplicationScope: scope, Deep: true})
					require.NoError(t, err)
					a.sync()
					_, differences = a.verify(true)
					assert.Empty(t, differences)
					assert.Equal(t, []string{"key=data"}, b.contents())
				})
			})
		}
	}
}

// Only a deep scan can find out whether a locked version is still damaged, so no other scan may
// clear the report of it.
func TestAResyncDoesNotForgetALockedVersionThatIsDamaged(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a, b)
		for _, s := range []*site{a, b} {
			s.put("?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
		}
		pair(t, a, b)
		a.put("key", "data", "X-Amz-Object-Lock-Legal-Hold", "ON")
		a.sync()
		var reads atomic.Int64
		isRead := func(r *http.Request) bool {
			return r.Method == http.MethodGet && r.URL.Path == "/"+bucket+"/key" && reads.Add(1) > 0
		}
		damaged := refuse(http.StatusInternalServerError, "InternalError", isRead)
		startResync := func(deep bool) {
			_, err := a.Resync(t.Context(), &ops.ReplicateResyncRequest{ReplicationScope: scope, Deep: deep})
			require.NoError(t, err)
		}

		// The deep scan parks the key, and only a retry after the next scan finds the damage.
		b.fail(refuse(http.StatusForbidden, "AccessDenied", isRead))
		startResync(true)
		require.EqualValues(t, 1, a.wait().Parked)
		startResync(false)
		require.EqualValues(t, 1, a.wait().Parked)
		b.fail(damaged)
		require.Eventually(t, func() bool { return a.status().Omitted == 1 }, 20*time.Minute, time.Second)

		// The second resync replaces the first before that has reached the key.
		startResync(false)
		startResync(false)
		require.EqualValues(t, 1, a.wait().Omitted)
		_, err := a.Switch(t.Context(), &ops.SwitchRequest{Bucket: bucket})
		require.ErrorContains(t, err, "damaged data")

		b.fail(nil)
		a.resync(false)

		// With nothing left out, a resync compares only the listings again.
		b.fail(damaged)
		reads.Store(0)
		a.resync(false)
		assert.Zero(t, reads.Load())
	})
}

// failOverToDamagedStandby promotes b after a deep scan has left out a version there, and lets a
// rejoin.
func failOverToDamagedStandby(t *testing.T, a, b *site) {
	enableVersioning(a, b)
	for _, s := range []*site{a, b} {
		s.put("?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	}
	pair(t, a, b)
	a.put("key", "data", "X-Amz-Object-Lock-Legal-Hold", "ON")
	a.sync()
	damaged := refuse(http.StatusInternalServerError, "InternalError", func(r *http.Request) bool {
		return r.Method == http.MethodGet && r.URL.Path == "/"+bucket+"/key"
	})
	b.fail(damaged)
	_, err := a.Resync(t.Context(), &ops.ReplicateResyncRequest{ReplicationScope: scope, Deep: true})
	require.NoError(t, err)
	require.EqualValues(t, 1, a.wait().Omitted)
	advanceTime(5 * time.Second)

	a.stop()
	a.fail(down)
	b.stop()
	b.start()
	promoted, err := b.Promote(t.Context(), &ops.PromoteRequest{Bucket: bucket})
	require.NoError(t, err)
	assert.Contains(t, strings.Join(promoted.Notes, ""), `"key"`)
	a.fail(nil)
	a.start()
	rejoined, err := a.Rejoin(t.Context(), &ops.RejoinRequest{Bucket: bucket}, noProgress)
	require.NoError(t, err)
	assert.Contains(t, strings.Join(rejoined.Notes, ""), `"key"`)
}

func TestAFailoverDoesNotForgetWhatADeepScanLeftOut(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		failOverToDamagedStandby(t, a, b)
		for _, s := range []*site{b, a} {
			d := s.wait()
			require.Equal(t, ops.ReplicationDegraded, d.State)
			require.Equal(t, "key", d.OmittedKey)
		}

		// The site with the intact copy takes over, and repairs the version once it is unlocked.
		_, err := b.Switch(t.Context(), &ops.SwitchRequest{Bucket: bucket})
		require.NoError(t, err)
		require.EqualValues(t, 1, a.wait().Omitted)
		before := b.storedAt("key")
		a.put("key?legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>")
		a.wait()
		a.resync(false)
		require.NotEqual(t, before, b.storedAt("key"))
		_, err = a.Switch(t.Context(), &ops.SwitchRequest{Bucket: bucket})
		require.NoError(t, err)
		b.sync()
	})
}

func TestSkipAcceptsWhatADeepScanLeftOutBeforeAFailover(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		failOverToDamagedStandby(t, a, b)
		skipped, err := b.Skip(t.Context(), &ops.ReplicateSkipRequest{ReplicationScope: scope, All: true})
		require.NoError(t, err)
		require.EqualValues(t, 1, skipped.Omitted)
		b.sync()
		a.sync()
	})
}

// storedAt returns the stamp of the write that stored the current version of a key.
func (s *site) storedAt(key string) string {
	a, err := s.meta.Read(s.t.Context(), &metapb.Query{Q: &metapb.Query_GetObject{GetObject: &metapb.GetObjectQuery{Bucket: bucket, Key: key}}})
	assert.NoError(s.t, err)
	return string(object.StoredAt(a.GetGetObject().GetRow()))
}
