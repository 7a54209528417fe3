package engines

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// A primary with a slow link fails under PyIceberg and restic. Their small commits have overtaken
// their data, so the standby is torn until a consistent promotion.
func TestClientsSurviveAConsistentPromotion(t *testing.T) {
	if !harness.InNetworkNamespace(t) {
		return
	}
	options := harness.Options{Args: []string{"--iceberg", "--reach.allow", "127.0.0.0/8"}}
	primary, standby := harness.Start(t, options), harness.Start(t, options)
	replicate := func(at *harness.Node, args ...string) string {
		r := at.CLI(t, append([]string{"replicate"}, args...)...)
		require.Zero(t, r.Code, "%v: %s%s", args, r.Out, r.Err)
		return r.Out
	}
	bucket := primary.Bucket(t)
	keys := []string{"--remote-access-key", harness.RootUser, "--remote-secret-key", harness.RootPassword}
	require.Zero(t, primary.CLI(t, "mb", "s3://backups").Code)
	replicate(standby, append([]string{"standby", "--all", primary.S3}, keys...)...)
	replicate(primary, append([]string{"primary", "--all", standby.S3, "--enable-versioning", "--bandwidth", "1MiB"}, keys...)...)
	here, there := warehouse{t, primary, bucket, "oauth2"}, warehouse{t, standby, bucket, "oauth2"}
	files := t.TempDir()
	backUp := func(ctx context.Context, seed uint64, size int) error {
		require.NoError(t, os.WriteFile(filepath.Join(files, fmt.Sprint(seed)), harness.Noise(seed, size), 0o600))
		return restic(ctx, t, primary, "backup", files)
	}
	here.python("create_events")
	require.NoError(t, restic(t.Context(), t, primary, "init"))
	require.NoError(t, backUp(t.Context(), 0, 1000))
	replicate(primary, "wait", bucket)
	replicate(primary, "wait", "backups")

	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	stop := func() { cancel(); writers.Wait() }
	defer stop()
	writers.Go(func() { _ = here.command(ctx, "pyiceberg-python", "testdata/steps.py", "append_events").Run() })
	writers.Go(func() {
		for seed := uint64(1); backUp(ctx, seed, int(seed)*(4<<20)) == nil; {
			seed++
		}
	})
	harness.Eventually(t, 3*time.Minute, "a torn standby", func() error {
		_, scanErr := there.command(t.Context(), "pyiceberg-python", "testdata/steps.py", "scan_events").Output()
		if checkErr := restic(t.Context(), t, standby, "check", "--no-lock"); scanErr == nil || checkErr == nil {
			return fmt.Errorf("the scan: %w; the check: %w", scanErr, checkErr)
		}
		return nil
	})
	primary.Kill()
	stop()

	out := replicate(standby, "promote", "--all", "--yes")
	require.Contains(t, out, "backups\tdelete\t")
	require.Contains(t, out, bucket+"\trevert\t")
	there.python("scan_events", "append_one_event", "scan_events")
	require.NoError(t, restic(t.Context(), t, standby, "unlock", "--remove-all"))
	require.NoError(t, restic(t.Context(), t, standby, "check", "--read-data"))
	require.NoError(t, restic(t.Context(), t, standby, "restore", "latest", "--verify", "--target", t.TempDir()))
}

// restic runs a command for the repository in the bucket backups.
func restic(ctx context.Context, t *testing.T, at *harness.Node, args ...string) error {
	cmd := exec.CommandContext(ctx, testenv.Need(t, "restic"), append(args, "--no-cache", "--repo", "s3:"+at.S3+"/backups")...)
	cmd.Env = []string{"RESTIC_PASSWORD=secret", "AWS_ACCESS_KEY_ID=" + harness.RootUser, "AWS_SECRET_ACCESS_KEY=" + harness.RootPassword}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("restic %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}
