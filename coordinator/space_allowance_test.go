package coordinator_test

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// TestFullDiskLimitsGrowthOfPolicies checks that policies cannot use up the reserve of a full disk,
// and that a user can still be disabled and deleted once the allowance is used up (I11).
func TestFullDiskLimitsGrowthOfPolicies(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
	var free atomic.Uint64
	setFree := func(n uint64) { free.Store(n); ck.move(2 * time.Second) }
	cfg.Clock = ck
	cfg.Space = func() (uint64, uint64, error) { return free.Load(), 1 << 40, nil }
	setFree(1 << 40)
	m := connect(t, open(t, cfg))
	buckets := make([]*metapb.BucketRef, 20)
	for i := range buckets {
		buckets[i] = createBucket(t, m, fmt.Sprintf("bucket-%d", i))
	}
	policy := func(i, size int) error {
		r, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: &metapb.SetBucketConfig{
			Bucket: buckets[i], Name: "policy", Document: bytes.Repeat([]byte("x"), size),
		}}})
		if err == nil {
			buckets[i].Revision = r.GetBucket().Revision
		}
		return err
	}
	var revision uint64
	change := func(c *metapb.ChangeIdentity) error {
		c.Account, c.Any = "o", revision
		r, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_ChangeIdentity{ChangeIdentity: c}})
		revision = max(revision, r.GetChanged().GetAny())
		return err
	}
	bob := func(disabled bool) *metapb.ChangeIdentity {
		return &metapb.ChangeIdentity{
			Put:     []*metapb.IdentityRow{{Id: "bob", Kind: object.KindUser, Account: "o", Name: "bob", Disabled: disabled}},
			PutKeys: []*metapb.AccessKeyRow{{AccessKey: "key", Owner: "bob", Account: "o", Disabled: disabled}},
		}
	}

	setFree(1)
	require.NoError(t, policy(0, 100))
	require.Equal(t, errs.StorageFull, errs.KindOf(change(bob(false))), "a new user")
	setFree(1 << 40)
	require.NoError(t, change(bob(false)))
	setFree(1)

	for range 20 { // neither replaced policies nor refused commands use up the allowance
		require.NoError(t, policy(0, object.DocumentBytesMax))
		require.Equal(t, errs.LimitExceeded, errs.KindOf(policy(1, object.DocumentBytesMax+1)))
	}
	full := 1
	for ; policy(full, object.DocumentBytesMax) == nil; full++ {
	}
	require.Equal(t, 15, full, "4 MiB")
	for size, step := 0, object.DocumentBytesMax/2; step > 0; step /= 2 { // use up the allowance to the last byte
		if policy(full, size+step) == nil {
			size += step
		}
	}
	err := policy(full+1, 1)
	require.Equal(t, errs.StorageFull, errs.KindOf(err))
	require.ErrorContains(t, err, "remove some of them")

	require.NoError(t, change(bob(true)))
	require.NoError(t, change(&metapb.ChangeIdentity{Delete: []string{"bob"}, DeleteKeys: []string{"key"}}))
	require.NoError(t, policy(1, 0))
	require.NoError(t, policy(full+1, 1000), "removing gives the allowance back")
}

// A document that is rewritten periodically must not use up the allowance for revoking access.
func TestFullDiskChargesOnlyTheGrowthOfAStoreDocument(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/c")
	ck := &clock{now: time.UnixMilli(1_700_000_000_000)}
	var free atomic.Uint64
	free.Store(1 << 40)
	cfg.Clock = ck
	cfg.Space = func() (uint64, uint64, error) { return free.Load(), 1 << 40, nil }
	m := connect(t, open(t, cfg))
	free.Store(1)
	ck.move(2 * time.Second)
	for i := range byte(20) {
		op := &metapb.SetStoreDocument{Name: "rewritten", Document: bytes.Repeat([]byte{i}, object.DocumentBytesMax)}
		_, err := m.Do(t.Context(), &metapb.Command{Op: &metapb.Command_SetStoreDocument{SetStoreDocument: op}})
		require.NoError(t, err)
	}
}
