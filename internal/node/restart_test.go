package node

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
)

// What was fixed when the data directory was made is told when a start asks for something else; a
// default asks for nothing.
func TestChangedFixedSettingsAreLogged(t *testing.T) {
	cfg := testConfig(t)
	cfg.Shards, cfg.BlobSize = 16, 1<<20
	require.NoError(t, start(t, cfg).shutdown())
	for _, c := range []struct {
		shards, blob int64
		told         string
	}{{16, 1 << 20, ""}, {256, 4 << 20, ""}, {32, 1 << 20, `{"setting": "shards", "asked": 32, "used": 16}`}, {256, 2 << 20, `{"setting": "blob.size", "asked": 2097152, "used": 1048576}`}} {
		cfg.Shards, cfg.BlobSize = int(c.shards), c.blob
		r := start(t, cfg)
		require.NoError(t, r.shutdown())
		if c.told == "" {
			require.NotContains(t, r.log.String(), "was fixed when")
		} else {
			require.Contains(t, r.log.String(), c.told)
		}
	}
}

// On a full disk a start says that it cannot make a bucket only of one that is not there.
func TestStartOnFullDiskLogsOnlyMissingBuckets(t *testing.T) {
	cfg := testConfig(t)
	require.NoError(t, start(t, cfg).shutdown())
	cfg.VolumeReserve, cfg.DefaultBuckets = 1<<60, []string{"later"}
	r := start(t, cfg)
	require.NoError(t, r.shutdown())
	require.Contains(t, r.log.String(), `no disk space to create a bucket	{"bucket": "later"}`)
	require.NotContains(t, r.log.String(), `no disk space to create a bucket	{"bucket": "minikv"}`)
}

// What settings say there should be, and what can't be made yet, keeps no node from serving.
func TestSetupOnFullDiskDoesNotBlockStart(t *testing.T) {
	cfg := testConfig(t)
	require.NoError(t, start(t, cfg).shutdown())
	reserve := cfg.VolumeReserve
	cfg.VolumeReserve, cfg.Setup = 1<<60, "buckets: [later]"
	r := start(t, cfg)
	status, text := r.do("GET", "/range", "")
	require.Equal(t, 200, status, text)
	require.NoError(t, r.shutdown())
	require.Contains(t, r.log.String(), "setup: the remaining resources will be created in the background")
	cfg.VolumeReserve = reserve
	r = start(t, cfg)
	require.NoError(t, r.shutdown())
	require.Contains(t, r.log.String(), `setup: bucket created	{"bucket": "later"}`)
}

// A coordinator that is gone is not replaced by an empty one beside a volume with blobs: they would
// be nobody's, and be collected.
func TestBlobsWithoutMetadataAreRefused(t *testing.T) {
	cfg := testConfig(t)
	cfg.StagingMode = "off"
	r := start(t, cfg)
	status, text := r.do("PUT", "/k", "value")
	require.Equal(t, 200, status, text)
	require.NoError(t, r.shutdown())
	coordinator := filepath.Join(cfg.Data, "coordinator")
	require.NoError(t, os.Rename(coordinator, coordinator+".away"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // of one that serves
	defer cancel()
	for range 2 {
		err := runQuietly(ctx, t, cfg)
		require.True(t, errs.Is(err, errs.Conflict), "%v", err)
		require.ErrorContains(t, err, "volume-1 holds 1 blobs")
		require.ErrorContains(t, err, "minikv restore")
		require.NoDirExists(t, coordinator)
	}
	require.NoError(t, os.Rename(filepath.Join(cfg.Data, "volume-1"), filepath.Join(cfg.Data, "volume-1.away")))
	require.NoError(t, start(t, cfg).shutdown(), "an empty store")
}

// The same of a store whose bytes were all in the metadata: it has a volume without blobs.
func TestEmptyVolumeWithoutMetadataIsRefused(t *testing.T) {
	cfg := testConfig(t)
	require.NoError(t, start(t, cfg).shutdown())
	coordinator := filepath.Join(cfg.Data, "coordinator")
	require.NoError(t, os.Rename(coordinator, coordinator+".away"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // of one that serves
	defer cancel()
	err := runQuietly(ctx, t, cfg)
	require.True(t, errs.Is(err, errs.Conflict), "%v", err)
	require.ErrorContains(t, err, "volume-1 holds 0 blobs")
	require.NoDirExists(t, coordinator)
	require.NoError(t, os.Rename(coordinator+".away", coordinator))
	require.NoError(t, start(t, cfg).shutdown(), "it came back")

	require.NoError(t, os.RemoveAll(coordinator))
	require.NoError(t, os.Remove(filepath.Join(cfg.Data, "FOUNDED"))) // as of a first start that was cut off before it had metadata
	require.NoError(t, start(t, cfg).shutdown())
}

// The leader checks a volume when it hears of its start, which must not wait for an interval: until
// then, the status does not show what the volume has lost.
func TestVolumeReportsItsStartImmediately(t *testing.T) {
	cfg := testConfig(t)
	require.NoError(t, start(t, cfg).shutdown())
	r := startWith(t, cfg, Options{Intervals: Intervals{Reports: time.Hour}})
	require.Eventually(t, func() bool {
		return strings.Contains(r.log.String(), "compared the replicas of a restarted volume")
	}, 30*time.Second, 10*time.Millisecond)
	require.NoError(t, r.shutdown())
}
