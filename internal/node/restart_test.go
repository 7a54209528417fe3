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

// A start logs a warning if a setting differs from the value that was fixed when the store was
// created, unless the setting has its default value.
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

// A start on a full disk logs that it cannot create a bucket only if that bucket does not exist
// yet.
func TestStartOnFullDiskLogsOnlyMissingBuckets(t *testing.T) {
	cfg := testConfig(t)
	require.NoError(t, start(t, cfg).shutdown())
	cfg.VolumeReserve, cfg.DefaultBuckets = 1<<60, []string{"later"}
	r := start(t, cfg)
	require.NoError(t, r.shutdown())
	require.Contains(t, r.log.String(), "the bucket later was not applied: the coordinator's disk is almost full")
	require.NotContains(t, r.log.String(), `no disk space to create a bucket	{"bucket": "minikv"}`)
}

// A node serves requests even if a full disk keeps it from creating the buckets that its setup
// declares.
func TestSetupOnFullDiskDoesNotBlockStart(t *testing.T) {
	cfg := testConfig(t)
	require.NoError(t, start(t, cfg).shutdown())
	reserve := cfg.VolumeReserve
	cfg.VolumeReserve, cfg.Setup = 1<<60, "buckets: [later]"
	r := start(t, cfg)
	status, text := r.do("GET", "/range", "")
	require.Equal(t, 200, status, text)
	require.NoError(t, r.shutdown())
	require.Contains(t, r.log.String(), "setup: the rest will be applied in the background")
	cfg.VolumeReserve = reserve
	r = start(t, cfg)
	require.NoError(t, r.shutdown())
	require.Contains(t, r.log.String(), `setup: bucket created	{"bucket": "later"}`)
}

// A missing coordinator directory must not be replaced by an empty one if the volume has blobs.
// They would be unreferenced, and would be garbage collected.
func TestBlobsWithoutMetadataAreRefused(t *testing.T) {
	cfg := testConfig(t)
	cfg.StagingMode = "off"
	r := start(t, cfg)
	status, text := r.do("PUT", "/k", "value")
	require.Equal(t, 200, status, text)
	require.NoError(t, r.shutdown())
	coordinator := filepath.Join(cfg.Data, "coordinator")
	require.NoError(t, os.Rename(coordinator, coordinator+".away"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // ends the node if it wrongly starts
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

// A missing coordinator directory is also refused if the volume has no blobs, because all objects
// may have been stored inline in the metadata.
func TestEmptyVolumeWithoutMetadataIsRefused(t *testing.T) {
	cfg := testConfig(t)
	require.NoError(t, start(t, cfg).shutdown())
	coordinator := filepath.Join(cfg.Data, "coordinator")
	require.NoError(t, os.Rename(coordinator, coordinator+".away"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // ends the node if it wrongly starts
	defer cancel()
	err := runQuietly(ctx, t, cfg)
	require.True(t, errs.Is(err, errs.Conflict), "%v", err)
	require.ErrorContains(t, err, "volume-1 holds 0 blobs")
	require.NoDirExists(t, coordinator)
	require.NoError(t, os.Rename(coordinator+".away", coordinator))
	require.NoError(t, start(t, cfg).shutdown(), "it came back")

	require.NoError(t, os.RemoveAll(coordinator))
	// Simulate a first start that was interrupted before it had created the metadata.
	require.NoError(t, os.Remove(filepath.Join(cfg.Data, "FOUNDED")))
	require.NoError(t, start(t, cfg).shutdown())
}

// The leader compares a volume's replicas when the volume reports its start. That report must not
// wait for the report interval, because until then the status does not show the blobs that the
// volume has lost.
func TestVolumeReportsItsStartImmediately(t *testing.T) {
	cfg := testConfig(t)
	require.NoError(t, start(t, cfg).shutdown())
	r := startWith(t, cfg, Options{Intervals: Intervals{Reports: time.Hour}})
	require.Eventually(t, func() bool {
		return strings.Contains(r.log.String(), "compared the replicas of a restarted volume")
	}, 30*time.Second, 10*time.Millisecond)
	require.NoError(t, r.shutdown())
}

func TestNewStoreIsNotReadyWithoutItsDeclaredBuckets(t *testing.T) {
	for _, setting := range []string{"default-buckets", "setup"} {
		t.Run(setting, func(t *testing.T) {
			cfg := testConfig(t)
			startWith := func(bucket string, reserve int64, readiness int) {
				cfg.VolumeReserve = reserve
				if setting == "setup" {
					cfg.Setup = "buckets: [" + bucket + "]"
				} else {
					cfg.DefaultBuckets = []string{bucket}
				}
				r := start(t, cfg)
				status, text := r.do("GET", "/health/ready", "")
				require.Equal(t, readiness, status, text)
				r.do("PUT", "/key", "value") // succeeds only with free space
				require.NoError(t, r.shutdown())
			}
			startWith("first", 1<<60, 503)
			startWith("first", 1<<20, 200)
			startWith("second", 1<<60, 200) // the store has an object to serve (I11)
		})
	}
}
