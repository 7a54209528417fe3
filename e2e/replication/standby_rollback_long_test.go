//go:build e2e && long

package replication

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func TestStandbyIsPromotedAfterARollback(t *testing.T) {
	t.Parallel()
	a, b := startDRPair(t, "")
	began := time.Now()
	common := a.write("common", 2)
	b.wait()
	harness.Eventually(t, time.Minute, "the standby stores how complete it is", func() error {
		if st, _ := harness.StatusOf(t, b.Node); st.BucketWorkers[0].Pair.CompleteMs <= began.UnixMilli() {
			return fmt.Errorf("%+v", st.BucketWorkers[0].Pair)
		}
		return nil
	})
	putBack := b.archive()
	archived := time.Now()
	delivered := a.write("delivered", 5)
	a.wait()
	a.Kill()
	putBack()
	b.Run()
	var promoted ops.PairAnswer
	require.NoError(t, json.Unmarshal([]byte(b.replicate(0, "promote photos --consistent=false --json")), &promoted))
	require.WithinRange(t, time.UnixMilli(promoted.CompleteMs), began, archived)
	a.Run()
	a.replicate(0, "rejoin photos --save-in saved")
	require.ElementsMatch(t, delivered, a.bodies("saved"))
	b.requireEqual(a)
	require.ElementsMatch(t, common, a.bodies("photos"))
}

// TestReplicationRuleAfterSourceRollback rolls back the source of a bucket replication rule (I18).
// New writes must replace the replicas of the writes that the rollback lost, but an older write
// that the source sends again must not.
func TestReplicationRuleAfterSourceRollback(t *testing.T) {
	t.Parallel()
	a, remote := startDRSite(t, ""), startDRSite(t, "")
	a.create("photos")
	a.replicate(0, "add photos "+remote.S3+"/photos", drKeys...)
	a.wait()
	put := func(key, body string) {
		in := &s3.PutObjectInput{Bucket: drBucket, Key: &key, Body: strings.NewReader(body)}
		// This much user metadata leaves room for the replica's mark (minikv-replica), but not for the
		// source's log position.
		if key == "crowded" {
			in.Metadata = map[string]string{"a": strings.Repeat("x", 1900)}
		}
		_, err := a.AWS().PutObject(t.Context(), in)
		require.NoError(t, err)
	}
	remote.Kill()
	put("pending", "old")
	putBack := a.archive()
	remote.Run()
	put("pending", "lost")
	for i := range 50 {
		put("state", fmt.Sprint("lost ", i))
	}
	put("crowded", "lost")
	a.wait()
	putBack()
	a.Run()
	put("state", "new")
	a.wait()
	put("crowded", "new")
	a.wait()
	require.Equal(t, "new", string(harness.Get(t, remote.AWS(), "photos", "crowded")))
	require.Equal(t, "new", string(harness.Get(t, remote.AWS(), "photos", "state")))
	require.Equal(t, "lost", string(harness.Get(t, remote.AWS(), "photos", "pending")))
	require.Contains(t, a.replicate(8, "verify photos --deep"), "3 keys compared, 1 differ")
}

func TestStandbyPairWithAStoreWithoutTimelines(t *testing.T) {
	t.Parallel()
	const blind = "cannot detect a rollback"
	older, newer := startDRPair(t, harness.ThirdRelease)
	var acked []string
	switchTwice := func(name string) {
		t.Helper()
		for _, sites := range [][2]drSite{{older, newer}, {newer, older}} {
			acked = append(acked, sites[0].write(name+sites[0].S3, 3)...)
			sites[0].requireEqual(sites[1])
			sites[0].replicate(0, "switch photos")
			require.ElementsMatch(t, acked, sites[1].bodies("photos"))
		}
	}
	acked = older.write("old", 3)
	older.requireEqual(newer)
	require.Contains(t, newer.replicate(0, "status"), blind)

	putBack := older.archive()
	older.SetRelease(false)
	older.Restart()
	switchTwice("migrated")
	for _, s := range []drSite{older, newer} {
		require.NotContains(t, s.replicate(0, "status"), blind)
	}

	// Roll the site back to a copy from before its migration.
	putBack()
	older.Run()
	older.awaitStatus("diverged")
	newer.replicate(0, "promote photos --force")
	older.replicate(0, "rejoin photos")
	newer.requireEqual(older)
	require.ElementsMatch(t, acked, older.bodies("photos"))
}

func TestStandbyDetectsRollbackToBeforePairing(t *testing.T) {
	t.Parallel()
	a, b := startDRSite(t, ""), startDRSite(t, "")
	a.create("photos")
	putBack := a.archive()
	b.replicate(0, "standby photos "+a.S3, drKeys...)
	a.replicate(0, "primary photos --enable-versioning "+b.S3, drKeys...)
	b.wait()
	putBack()
	a.Run()
	require.Contains(t, b.replicate(8, "status"), "rolled back to a time before the pair")
	require.Contains(t, b.replicate(0, "promote photos"), "is not part of this pair, and accepts writes")
}

func TestStandbyDataIsReplacedByADeepResync(t *testing.T) {
	t.Parallel()
	a, b := startDRPair(t, "")
	body := harness.Noise(1, 3<<20)
	_, err := drWrite{"state", string(body)}.send(t.Context(), a.AWS())
	require.NoError(t, err)
	a.wait()
	require.NoError(t, b.Stop())
	damaged := 0
	require.NoError(t, filepath.WalkDir(b.Data, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.Contains(path, "volume-") {
			return err
		}
		data, err := os.ReadFile(path)
		if at := bytes.Index(data, body[2<<20+100:][:64]); err == nil && at >= 0 {
			data[at] ^= 1
			damaged++
			err = os.WriteFile(path, data, 0o600)
		}
		return err
	}))
	require.Equal(t, 1, damaged)
	b.Run()
	report := a.replicate(8, "verify photos --deep")
	require.Contains(t, report, "unreadable")
	require.Contains(t, report, "minikv replicate resync --deep sends it again")
	a.replicate(0, "resync photos --deep")
	a.requireEqual(b)
	require.Equal(t, body, harness.Get(t, b.AWS(), "photos", "state"))
}

func TestStandbyOfAllBuckets(t *testing.T) {
	t.Parallel()
	a, b := startDRSite(t, ""), startDRSite(t, "")
	require.Contains(t, a.replicate(8, "switch --all"), "nothing was done")
	a.replicate(2, "switch photos --all")
	a.create("photos")
	for i := range 49 {
		a.create(fmt.Sprint("bucket-", i))
	}
	require.NotContains(t, a.CLI(t, "status").Out, "without a standby")
	b.replicate(0, "standby --all "+a.S3, drKeys...)
	a.create("late")
	out := a.replicate(8, "primary --all --enable-versioning "+b.S3, drKeys...)
	require.Contains(t, out, "failed: late: ")
	require.Contains(t, out, "succeeded: 50, failed: 1")
	for _, out := range []string{a.CLI(t, "status").Out, a.replicate(0, "status")} {
		require.Contains(t, out, "note: buckets without a standby: late\n")
	}
	require.Contains(t, a.replicate(8, "status late"), "is not replicated")
	a.write("first", 1)
	const all = "buckets: 50, succeeded: 50, failed: 0"
	require.Contains(t, a.replicate(0, "switch --all"), all)
	require.Contains(t, b.replicate(0, "switch --all"), all)
	require.Contains(t, a.replicate(0, "verify --all --deep"), all)

	b.Kill()
	unsent := a.write("unsent", 2)
	a.Freeze()
	b.Run()
	out = b.replicate(0, "promote --all --consistent=false")
	require.Contains(t, out, all)
	require.Equal(t, 50, strings.Count(out, "it is complete up to 20"), out)
	a.Thaw()
	out = a.replicate(0, "rejoin --all")
	require.Contains(t, out, all)
	require.Equal(t, 2, strings.Count(out, "photos\tput\tstate\t"), out)
	require.ElementsMatch(t, unsent, a.bodies("photos-diverged-2"))
	require.Contains(t, b.replicate(0, "rejoin --all"), "photos is the primary and has not diverged")
	b.requireEqual(a)
}

// TestStandbyOfARolledBackPrimary lets a rolled-back primary and its standby diverge (I34).
// Whichever site the operator promotes, each write must either stay in the bucket or be saved by
// the rejoin.
func TestStandbyOfARolledBackPrimary(t *testing.T) {
	t.Parallel()
	for _, keepRestored := range []bool{false, true} {
		t.Run(fmt.Sprint("keep the restored state: ", keepRestored), func(t *testing.T) {
			t.Parallel()
			a, b := startDRPair(t, "")
			common := a.write("common", 2)
			a.wait()
			putBack := a.archive()
			lost := a.write("lost", 30)
			a.wait()
			b.Kill()
			putBack()
			a.Run()
			// These writes make the primary's log longer than it was before the rollback. They succeed
			// because clients do not wait for the standby.
			again := a.write("again", 60)
			before := drVersions(t, a.Node, "photos")
			b.Run()
			reused := 0
			for id, version := range drVersions(t, b.Node, "photos") {
				if before[id] != "" && before[id][:40] != version[:40] {
					reused++
				}
			}
			require.Positive(t, reused, "the test needs version ids that were used twice")
			a.awaitStatus("this site was rolled back")
			require.Contains(t, a.replicate(1, "switch photos"), "diverged")
			require.Equal(t, 8, a.CLI(t, "status").Code)
			require.ElementsMatch(t, append(lost, common...), b.bodies("photos"))

			primary, other, kept, saved := b, a, lost, again
			if keepRestored {
				primary, other, kept, saved = a, b, again, lost
			}
			primary.replicate(0, "promote photos --force")
			other.replicate(0, "rejoin photos --save-in saved")
			primary.requireEqual(other)
			require.ElementsMatch(t, append(kept, common...), other.bodies("photos"))
			require.ElementsMatch(t, saved, other.bodies("saved"))
			primary.replicate(0, "switch photos")
		})
	}
}

func TestSitesOfAnOldPairAreMigratedInEitherOrder(t *testing.T) {
	t.Parallel()
	for first, name := range []string{"primary first", "standby first"} {
		t.Run(name, func(t *testing.T) {
			a, b := startDRSite(t, harness.ThirdRelease), startDRSite(t, harness.ThirdRelease)
			a.create("photos")
			b.replicate(0, "standby photos "+a.S3, drKeys...)
			a.replicate(0, "primary photos --enable-versioning "+b.S3, drKeys...)
			a.wait()
			sites := []drSite{a, b}
			migrate := func(s drSite) {
				s.SetRelease(false)
				s.Restart()
			}
			b.Kill()
			acked := a.write("unsent", 3)
			b.Run()
			migrate(sites[first])
			acked = append(acked, a.write("between", 3)...)
			a.wait()

			a.Kill()
			b.replicate(0, "promote photos --force --consistent=false")
			acked = append(acked, b.write("promoted", 3)...)
			a.Run()
			migrate(sites[1-first])
			a.replicate(0, "rejoin photos")
			b.requireEqual(a)
			require.ElementsMatch(t, acked, a.bodies("photos"))
		})
	}
}
