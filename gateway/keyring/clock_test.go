package keyring

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Even if its clock makes a new key look 37 hours old, a gateway keeps the previous key until all
// gateways have had time to see the new one.
func TestClockAheadDoesNotRemoveOldKeyEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ctx := new(fakeStore), t.Context()
		ahead, other := New(m, file(1)), New(m, file(1))
		_, err := other.Seal(ctx, "session", []byte("x"))
		require.NoError(t, err)
		require.NoError(t, ahead.Rotate(ctx, false))
		m.rows[1].CreatedMs -= (37 * time.Hour).Milliseconds()
		require.NoError(t, ahead.tend(ctx))
		require.Len(t, m.rows, 2)
		stored, err := other.SealStored(ctx, SecretPurpose("a"), []byte("x"))
		require.NoError(t, err)
		require.Equal(t, uint32(2), sealedBy(stored))
		time.Sleep(settleFor + time.Second)
		require.NoError(t, ahead.tend(ctx))
		require.Len(t, m.rows, 1)
	})
}

func TestTheOldKeyStaysForADeletedBucketWithRemotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ctx := new(fakeStore), t.Context()
		r := New(m, file(1))
		secret, err := r.SealStored(ctx, "remote", []byte("x"))
		require.NoError(t, err)
		now := time.Now().UnixMilli()
		m.deleted = []*metapb.BucketHistory{{Bucket: &metapb.BucketRow{HasRemotes: true, CreatedMs: now}, DeletedMs: now}}
		require.NoError(t, r.Rotate(ctx, false))
		for range 3 {
			require.NoError(t, r.tend(ctx))
			time.Sleep(tokenLifetimeMax)
		}
		_, err = New(m, file(1)).Open(ctx, "remote", secret)
		require.NoError(t, err)
		m.deleted = nil
		require.NoError(t, r.tend(ctx))
		require.Len(t, m.rows, 1)
	})
}

func TestCheckNeedsNoTend(t *testing.T) {
	m, ctx := new(fakeStore), t.Context()
	require.NoError(t, New(m, file(2)).Check(ctx), "an empty ring")
	require.NoError(t, New(m, file(1)).Rotate(ctx, false))
	require.NoError(t, New(m, file(1)).Check(ctx))
	require.True(t, errs.Is(New(m, file(2)).Check(ctx), errs.Locked))
}
