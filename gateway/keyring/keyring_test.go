package keyring

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

func TestMain(m *testing.M) {
	secretMemory = 64
	m.Run()
}

// fakeStore is a metadata.Store that keeps the rows of the ring and of access keys as a coordinator
// does.
type fakeStore struct {
	metadata.Store
	mu       sync.Mutex
	index    uint64
	rows     []*metapb.RingRow
	keys     []*metapb.AccessKeyRow
	conflict int // number of SetRing commands refused for a stale revision
	cluster  string
	deleted  []*metapb.BucketHistory
}

func (m *fakeStore) Layout() *metapb.Layout {
	return &metapb.Layout{Cluster: &metapb.ClusterRow{Id: []byte(m.cluster), Level: object.LevelFloor}}
}

func (m *fakeStore) Read(_ context.Context, q *metapb.Query) (*metapb.Answer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if q.GetHistory() != nil {
		return &metapb.Answer{A: &metapb.Answer_History{History: &metapb.HistoryAnswer{Buckets: m.deleted}}}, nil
	}
	a := proto.CloneOf(&metapb.RingAnswer{Keys: m.rows}) // A reader may change its rows.
	if q.GetRing().GetLimit() > 0 {
		a.Sealed = slices.Clone(m.keys)
	}
	return &metapb.Answer{Index: m.index, A: &metapb.Answer_Ring{Ring: a}}, nil
}

func (m *fakeStore) Do(_ context.Context, c *metapb.Command) (*metapb.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.index++
	for _, k := range c.GetReseal().GetKeys() {
		for i, old := range m.keys {
			if old.AccessKey == k.AccessKey && string(old.Secret) == string(k.Was) {
				m.keys[i] = &metapb.AccessKeyRow{AccessKey: k.AccessKey, Secret: k.Secret}
			}
		}
	}
	set := proto.CloneOf(c.GetSetRing())
	if set == nil {
		return new(metapb.Result), nil
	}
	at := slices.IndexFunc(m.rows, func(r *metapb.RingRow) bool { return r.Number == set.Number })
	row := &metapb.RingRow{Number: set.Number, Slots: set.Slots, Revision: m.index, CreatedMs: time.Now().UnixMilli()}
	switch {
	case at < 0 && set.Revision == 0:
		m.rows = append(m.rows, row)
	case at < 0 || m.rows[at].Revision != set.Revision:
		m.conflict++
		return nil, errs.E("test", errs.Conflict, "changed")
	case len(set.Slots) == 0:
		m.rows = slices.Delete(m.rows, at, at+1)
	default:
		row.CreatedMs, m.rows[at] = m.rows[at].CreatedMs, row
	}
	return new(metapb.Result), nil
}

func file(b byte) File {
	key := make([]byte, keyLen)
	key[0] = b
	return File{Read: func() ([]byte, error) { return key, nil }}
}

const long, longer = Secret("a cluster's secret of 32 letters."), Secret("another cluster's secret, with 32 letters.")

func TestOpenRequiresSamePurposeAndIntactCiphertext(t *testing.T) {
	r, ctx := New(new(fakeStore), file(1)), t.Context()
	sealed, err := r.Seal(ctx, "secret of a", []byte("known"))
	require.NoError(t, err)
	secret, err := r.Open(ctx, "secret of a", sealed)
	require.NoError(t, err)
	require.Equal(t, "known", string(secret))
	_, err = r.Open(ctx, "secret of b", sealed)
	require.True(t, errs.Is(err, errs.Corrupt), "%v", err)
	for i := range sealed {
		damaged := slices.Clone(sealed)
		damaged[i] ^= 1
		_, err := r.Open(ctx, "secret of a", damaged)
		require.Error(t, err, "byte %d", i)
		_, err = r.Open(ctx, "secret of a", sealed[:i])
		require.Error(t, err, "%d bytes", i)
	}
}

// When many gateways need the first key at the same time, only one key is created.
func TestFirstKeyIsCreatedOnce(t *testing.T) {
	m, ctx := new(fakeStore), t.Context()
	var all sync.WaitGroup
	sealed := make([][]byte, 8)
	for i := range sealed {
		all.Go(func() {
			var err error
			if sealed[i], err = New(m, file(1)).Seal(ctx, "p", []byte("x")); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	require.Len(t, m.rows, 1)
	r := New(m, file(1))
	for _, s := range sealed {
		_, err := r.Open(ctx, "p", s)
		require.NoError(t, err)
	}
}

// A gateway that cannot unlock the ring does not create a new key. Unlock with the previous secret
// makes the ring usable again.
func TestLockedRingFailsUntilUnlocked(t *testing.T) {
	m, ctx := new(fakeStore), t.Context()
	sealed, err := New(m, long).Seal(ctx, "p", []byte("x"))
	require.NoError(t, err)
	r := New(m, longer, file(1))
	_, err = r.Open(ctx, "p", sealed)
	require.True(t, errs.Is(err, errs.Locked), "%v", err)
	_, err = r.Seal(ctx, "p", []byte("y"))
	require.True(t, errs.Is(err, errs.Locked), "%v", err)
	require.True(t, errs.Is(r.Rotate(ctx, false), errs.Locked))
	require.True(t, errs.Is(r.tend(ctx), errs.Locked))
	require.Len(t, m.rows, 1)
	_, err = r.Unlock(ctx, string(longer))
	require.ErrorContains(t, err, "another cluster-secret")
	n, err := r.Unlock(ctx, string(long)+"\n")
	require.NoError(t, err)
	require.Equal(t, 1, n)
	for _, r := range []*Ring{r, New(m, longer), New(m, file(1)), New(m, long)} {
		secret, err := r.Open(ctx, "p", sealed)
		require.NoError(t, err)
		require.Equal(t, "x", string(secret))
	}
	for _, m := range []*fakeStore{m, new(fakeStore)} { // a Ring without slots can neither unlock nor create a key
		_, err = New(m).Seal(ctx, "p", nil)
		require.ErrorContains(t, err, "32 characters")
	}
}

// While a gateway has both the new and the former cluster secret, it wraps the keys for the new
// one, which then suffices alone.
func TestChangedClusterSecretUnlocksRing(t *testing.T) {
	m, ctx := new(fakeStore), t.Context()
	sealed, err := New(m, long).Seal(ctx, "p", []byte("x"))
	require.NoError(t, err)
	require.NoError(t, New(m, longer, Former{long}).tend(ctx))
	_, err = New(m, longer).Open(ctx, "p", sealed)
	require.NoError(t, err)
	require.NoError(t, New(m, longer).Rotate(ctx, false))
	require.NoError(t, New(m, longer, Former{long}).tend(ctx))
	require.Len(t, m.rows[1].Slots, 1, "the former secret gains nothing")
}

// countingSecret is a Secret that counts its key derivations, which can take seconds on a busy
// machine.
type countingSecret struct {
	Secret
	made *atomic.Int32
}

func (c countingSecret) key(salt []byte, create bool) ([]byte, error) {
	c.made.Add(1)
	return c.Secret.key(salt, create)
}

// A gateway derives the key from the cluster secret only once. It does so in the background, unless
// a request needs the key right after the start.
func TestKeyIsDerivedFromSecretOnceAndEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &fakeStore{cluster: "a"}
		var counts [3]atomic.Int32
		made := func() (all [3]int32) {
			for i := range counts {
				all[i] = counts[i].Load()
			}
			return all
		}
		ctx, cancel := context.WithCancel(t.Context())
		var rings [3]*Ring
		var tended sync.WaitGroup
		for i := range rings {
			rings[i] = New(m, countingSecret{long, &counts[i]})
			tended.Go(func() { rings[i].Tend(ctx, func(err error) { t.Error(err) }) })
		}
		sealed, err := rings[0].Seal(ctx, "p", []byte("x"))
		require.NoError(t, err)
		require.Equal(t, [3]int32{1, 0, 0}, made())
		time.Sleep(firstTendDelay)
		synctest.Wait()
		require.Equal(t, [3]int32{1, 1, 1}, made())
		for range 3 {
			for _, r := range rings {
				_, err = r.Open(ctx, "p", sealed)
				require.NoError(t, err)
			}
			require.NoError(t, rings[1].Rotate(ctx, false))
			time.Sleep(tendInterval)
		}
		require.Equal(t, [3]int32{1, 1, 1}, made())
		cancel()
		tended.Wait()
	})
}

// After a rotation, the stored secrets are re-encrypted. The old key is deleted once no session
// token can need it.
func TestRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ctx := new(fakeStore), t.Context()
		r, other := New(m, file(1)), New(m, file(1))
		seal := func(r *Ring, name string) {
			s, err := r.Seal(ctx, SecretPurpose(name), []byte("of "+name))
			require.NoError(t, err)
			m.keys = append(m.keys, &metapb.AccessKeyRow{AccessKey: name, Secret: s})
		}
		seal(r, "a")
		seal(other, "b")
		session, err := r.Seal(ctx, "session", []byte("x"))
		require.NoError(t, err)
		require.NoError(t, r.Rotate(ctx, false))
		seal(r, "c")
		require.Equal(t, uint32(2), sealedBy(m.keys[2].Secret))
		require.NoError(t, r.tend(ctx))
		seal(other, "late") // this gateway has not seen the new key yet
		require.Equal(t, uint32(1), sealedBy(m.keys[3].Secret))
		time.Sleep(refreshInterval)
		seal(other, "d")
		require.Equal(t, uint32(2), sealedBy(m.keys[4].Secret))

		time.Sleep(36 * time.Hour)
		require.NoError(t, r.tend(ctx))
		_, err = New(m, file(1)).Open(ctx, "session", session)
		require.NoError(t, err)
		time.Sleep(time.Hour)
		require.NoError(t, r.tend(ctx))
		require.Len(t, m.rows, 1)
		for _, k := range m.keys {
			secret, err := New(m, file(1)).Open(ctx, SecretPurpose(k.AccessKey), k.Secret)
			require.NoError(t, err)
			require.Equal(t, "of "+k.AccessKey, string(secret))
		}
	})
}

// After a forced rotation of a ring that cannot be unlocked, new secrets can be stored. The error
// persists until the unreadable secrets are deleted.
func TestRotationRecoversFromLostRing(t *testing.T) {
	m, ctx := new(fakeStore), t.Context()
	sealed, err := New(m, file(1)).Seal(ctx, SecretPurpose("a"), []byte("x"))
	require.NoError(t, err)
	m.keys = []*metapb.AccessKeyRow{{AccessKey: "a", Secret: sealed}}
	r := New(m, file(2))
	require.NoError(t, r.Rotate(ctx, true))
	_, err = r.Seal(ctx, "p", []byte("y"))
	require.NoError(t, err)
	require.True(t, errs.Is(r.tend(ctx), errs.Locked))
	m.keys = nil
	require.NoError(t, r.tend(ctx))
}

// A running gateway loses its only key file, and recovers with a rotation.
func TestRotationReplacesALostKeyFile(t *testing.T) {
	m, ctx := new(fakeStore), t.Context()
	key, readErr := bytes.Repeat([]byte{1}, keyLen), error(nil)
	r := New(m, File{
		Read: func() ([]byte, error) { return key, readErr },
		Make: func() ([]byte, error) { key = bytes.Repeat([]byte{2}, keyLen); return key, nil },
	})
	secret, err := r.Seal(ctx, SecretPurpose("a"), []byte("x"))
	require.NoError(t, err)
	m.keys = append(m.keys, &metapb.AccessKeyRow{AccessKey: "a", Secret: secret})
	trouble := func() string {
		st, err := r.Status(ctx)
		require.NoError(t, err)
		return st.Trouble
	}

	key, readErr = nil, errs.E("", errs.Corrupt, "ring.key is damaged")
	require.Contains(t, trouble(), "Do not restart")
	err = r.Rotate(ctx, false)
	require.Equal(t, errs.Locked, errs.KindOf(err))
	require.ErrorContains(t, err, "move the file")

	readErr = nil
	require.NoError(t, r.Rotate(ctx, false))
	require.NotEmpty(t, trouble(), "the old key still encrypts a secret")
	require.NoError(t, r.tend(ctx))
	require.Empty(t, trouble())
}

// After a restore from a backup, a key's number may be reused for a different key. A gateway that
// still has the first key in its cache must encrypt secrets that all other gateways can decrypt.
func TestRestoreInvalidatesCachedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ctx := new(fakeStore), t.Context()
		outlived := New(m, file(1))
		_, err := outlived.Seal(ctx, "p", nil)
		require.NoError(t, err)
		backup := slices.Clone(m.rows)
		require.NoError(t, outlived.Rotate(ctx, false))
		_, err = outlived.Seal(ctx, "p", nil)
		require.NoError(t, err)

		m.rows, m.cluster = backup, "restored"
		opens := func() {
			sealed, err := outlived.Seal(ctx, "p", []byte("x"))
			require.NoError(t, err)
			_, err = New(m, file(1)).Open(ctx, "p", sealed)
			require.NoError(t, err)
		}
		opens()
		time.Sleep(time.Second)
		require.NoError(t, New(m, file(1)).Rotate(ctx, false))
		time.Sleep(refreshInterval)
		opens()
	})
}

func TestALockedRingIsReportedUnlessAnotherGatewayUnlocksItSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &fakeStore{cluster: "a"}
		_, err := New(m, file(1)).Seal(t.Context(), "p", []byte("x"))
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var reports atomic.Int32
		joined, stranger := New(m, long), New(m, file(2))
		go joined.Tend(ctx, func(err error) { t.Error(err) })
		go stranger.Tend(ctx, func(error) { reports.Add(1) })
		time.Sleep(time.Second)
		require.NotEmpty(t, joined.Trouble())

		go New(m, file(1), long).Tend(ctx, func(err error) { t.Error(err) })
		time.Sleep(time.Second)
		require.Empty(t, joined.Trouble())
		time.Sleep(unlockWait)
		require.EqualValues(t, 1, reports.Load())
	})
}
