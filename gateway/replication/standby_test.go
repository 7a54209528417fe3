package replication_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/gateway/replication/standbyrpc"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/ops"
)

// pair sets up the site a as the primary and the site b as its standby.
func pair(t *testing.T, a, b *site) {
	_, err := b.Standby(t.Context(), a.asRemote())
	require.NoError(t, err)
	q := &ops.PrimaryRequest{RemoteAddRequest: *b.asRemote(), EnableVersioning: true}
	// A new standby calls its primary back. The gateway's own Service cannot dial a pipe, so the first
	// attempt fails, and the test performs the callback itself.
	_, err = a.Primary(t.Context(), q)
	require.ErrorContains(t, err, "cannot reach the primary")
	claimed := a.row().Pair.State
	require.NoError(t, b.ConfirmPrimary(t.Context(), b.row(), claimed))
	require.NoError(t, (&standbyrpc.Local{Meta: b.meta, Row: b.row()}).Meet(t.Context(), &standbypb.Request{State: claimed}, nil))
	_, err = a.Primary(t.Context(), q)
	require.NoError(t, err)
}

func (s *site) acceptsWrites() bool {
	_, _, err := s.try(http.MethodPut, "probe", "")
	return err == nil
}

func TestABucketCannotBeItsOwnStandby(t *testing.T) {
	withSites(t, func(t *testing.T, a, _ *site) {
		for _, address := range []string{a.address, otherAddressOfA} {
			q := a.asRemote()
			q.Endpoint = "http://" + address
			_, err := a.Standby(t.Context(), q)
			require.ErrorContains(t, err, "it is this bucket itself")
		}
		advanceTime(2 * time.Second)
		q := a.asRemote()
		q.RemoteBucket = bucket + "--" + time.Now().Add(-time.Second).UTC().Format("20060102t150405z") + "-s3alias"
		_, err := a.Standby(t.Context(), q)
		require.ErrorContains(t, err, "as the other site", "an alias of the bucket")
		require.Nil(t, a.row().Pair)
		require.True(t, a.acceptsWrites())
	})
}

func TestASwitchLosesNoWrite(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("existing", "0")
		pair(t, a, b)
		a.sync()
		require.False(t, b.acceptsWrites())
		version := a.put("key", "1")
		a.remove("key")
		_, err := a.Switch(t.Context(), &ops.SwitchRequest{Bucket: bucket})
		require.NoError(t, err)
		require.Equal(t, []string{"existing=0", "key deleted", "key=1"}, b.contents())
		require.Equal(t, "1", b.get("key?versionId="+version))
		require.False(t, a.acceptsWrites())

		b.put("key", "2")
		b.sync()
		assert.Equal(t, b.contents(), a.contents())
		assert.Equal(t, []string{"REPLICA", "COMPLETED"}, []string{a.header("key"), b.header("key")})
	})
}

// refusesData is a fault that refuses requests with a large body, such as a primary's upload of
// large.
var refusesData = refuse(http.StatusForbidden, "QuotaExceeded", func(r *http.Request) bool { return r.ContentLength > largeBytes })

const largeBytes = 10_000

var large = string(make([]byte, largeBytes))

func TestStandbyThatLacksAVersionIsDegradedAndBlocksASwitch(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		pair(t, a, b)
		a.sync()
		b.fail(refusesData)
		a.put("key", large)
		require.EqualValues(t, 1, a.wait().Parked)
		assert.Equal(t, ops.ReplicationDegraded, b.status().State, "the standby asks its primary")

		_, err := a.Switch(t.Context(), &ops.SwitchRequest{Bucket: bucket})
		require.ErrorContains(t, err, "the standby refuses 1 changes")
		assert.True(t, a.acceptsWrites())
		assert.False(t, b.acceptsWrites())
	})
}

func TestAnIncompleteStandbyIsPromotedOnlyByForce(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.put("existing", large)
		b.fail(refusesData)
		pair(t, a, b)
		require.EqualValues(t, 1, a.wait().Parked)
		a.stop()
		a.fail(down)
		_, err := b.Promote(t.Context(), &ops.PromoteRequest{Bucket: bucket})
		require.ErrorContains(t, err, "has not got all existing objects")
		_, err = b.Promote(t.Context(), &ops.PromoteRequest{Bucket: bucket, Force: true})
		require.NoError(t, err)
		assert.True(t, b.acceptsWrites())
	})
}

func TestAPrimaryThatReturnsAfterAPromotionStopsAndKeepsItsWrites(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		pair(t, a, b)
		a.put("key", "shared")
		a.sync()
		_, err := b.Promote(t.Context(), &ops.PromoteRequest{Bucket: bucket})
		require.ErrorContains(t, err, "is running")

		a.fail(down)
		b.fail(down)
		a.put("key", "old primary")
		_, err = b.Promote(t.Context(), &ops.PromoteRequest{Bucket: bucket})
		require.NoError(t, err)
		b.put("key", "new primary")

		a.fail(nil)
		b.fail(nil)
		advanceTime(10 * time.Second)
		assert.False(t, a.acceptsWrites())
		assert.Equal(t, []string{"key=old primary", "key=shared"}, a.contents())
		assert.Equal(t, []string{"key=new primary", "key=shared"}, b.contents())
		d := a.status()
		assert.Equal(t, ops.ReplicationFailing, d.State)
		assert.Contains(t, d.Error, "this site has diverged")
		assert.EqualValues(t, 1, d.Pending, "a rejoin needs the position")
	})
}

// A bucket that has only handed its role over has no complete index, but needs no cut either.
func TestAnUnconfirmedHandoverIsTakenBackWithoutACut(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		pair(t, a, b)
		a.put("key", "1")
		a.sync()
		b.stop()
		b.fail(refuse(http.StatusServiceUnavailable, "ServiceUnavailable", func(*http.Request) bool { return a.row().Pair.State.Handover }))
		_, err := a.Switch(t.Context(), &ops.SwitchRequest{Bucket: bucket, TimeoutMs: 5000})
		require.ErrorContains(t, err, "take the bucket back")
		answer, err := a.PromoteConsistent(t.Context(), &ops.PromoteConsistentRequest{Buckets: []ops.CutMoment{{Bucket: bucket}}}, noProgress)
		require.NoError(t, err)
		require.Equal(t, ops.RemedyTakeBack, answer.LeftOut[0].Remedy)
	})
}
