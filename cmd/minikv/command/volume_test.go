package command

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/volume/store"
)

// TestVolumeTools checks that a stopped volume can be inspected, verified and compacted, and that a
// volume in use and a directory that is not a volume are rejected.
func TestVolumeTools(t *testing.T) {
	ctx, dir := context.Background(), filepath.Join(t.TempDir(), "v")
	st, err := store.Open(dir, store.Options{Ballast: -1, Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	for n := range uint32(20) {
		id := object.NewRunBase(0, [12]byte{1}).Blob(n)
		if _, err := st.Prepare(ctx, id, object.Epochs{Cluster: 1}, [][]byte{make([]byte, 5000)}); err != nil {
			t.Fatal(err)
		}
		if n%2 == 0 {
			if err := st.Delete(ctx, id); err != nil {
				t.Fatal(err)
			}
		}
	}
	run := func(args ...string) (map[string]any, error) {
		var out, errOut bytes.Buffer
		e := &env{out: &out, err: &errOut}
		c := newVolume(e)
		c.SetArgs(args)
		c.SetOut(&out)
		c.SetErr(&errOut)
		err := c.ExecuteContext(ctx)
		report := map[string]any{}
		if err == nil {
			err = json.Unmarshal(out.Bytes(), &report)
		}
		return report, err
	}
	if _, err := run("inspect", "--json", dir); err == nil {
		t.Fatal("a volume in use was opened")
	}
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"inspect", "verify", "compact", "verify"} {
		report, err := run(command, "--json", dir)
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		if report["blobs"] != 10.0 || report["bytes"] != 50000.0 {
			t.Fatalf("%s: %v", command, report)
		}
		if command == "verify" && report["verified_records"].(float64) < 10 {
			t.Fatalf("%v", report)
		}
	}
	data := t.TempDir()
	if err := os.Rename(dir, filepath.Join(data, "volume-1")); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		"no VOLUME file":                      {"inspect", t.TempDir()},
		"its volume is " + data + "/volume-1": {"verify", data},
		"allowed: 0 to 1":                     {"compact", "--dead", "1.5", data},
		"no such file":                        {"inspect", dir},
		"not a directory":                     {"inspect", filepath.Join(data, "volume-1", "VOLUME")},
	} {
		if _, err := run(args...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v; want %s", args, err, want)
		}
	}
}

// TestStoppedVolumeUsesOnlyExistingBallast checks that the offline commands adopt an existing
// ballast file of any size, so that they can release it, and never create one.
func TestStoppedVolumeUsesOnlyExistingBallast(t *testing.T) {
	dir := t.TempDir()
	if o := stoppedOptions(dir, t.Logf); o.Ballast != -1 {
		t.Errorf("%d bytes without one", o.Ballast)
	}
	if err := os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, 1234), 0o600); err != nil {
		t.Fatal(err)
	}
	if o := stoppedOptions(dir, t.Logf); o.Ballast != 1234 {
		t.Errorf("%d bytes", o.Ballast)
	}
}

// TestCompactReportsReclaimedBytes checks that returned_bytes is the size of the removed segments
// minus the copied bytes, regardless of the space that new segments preallocate.
func TestCompactReportsReclaimedBytes(t *testing.T) {
	ctx, dir := context.Background(), filepath.Join(t.TempDir(), "v")
	st, err := store.Open(dir, store.Options{Ballast: -1, Reserve: -1, CompactDead: -1, SmallSegment: 512 << 10, GroupBytes: 300 << 10})
	if err != nil {
		t.Fatal(err)
	}
	var dead []object.BlobID
	for n := range uint32(200) {
		id := object.NewRunBase(0, [12]byte{1}).Blob(n)
		if _, err := st.Prepare(ctx, id, object.Epochs{Cluster: 1}, [][]byte{make([]byte, 10_000)}); err != nil {
			t.Fatal(err)
		}
		if n%10 > 0 {
			dead = append(dead, id)
		}
	}
	if err := st.Delete(ctx, dead...); err != nil {
		t.Fatal(err)
	}
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	var out, errOut bytes.Buffer
	c := newVolume(&env{out: &out, err: &errOut})
	c.SetArgs([]string{"compact", "--json", dir})
	if err := c.ExecuteContext(ctx); err != nil {
		t.Fatal(err)
	}
	var report struct {
		Returned int64 `json:"returned_bytes"`
		Copied   int64 `json:"copied_bytes"`
		Removed  int64 `json:"removed_segments"`
	}
	if err := json.Unmarshal(out.Bytes(), &report); err != nil {
		t.Fatal(err)
	}
	if report.Removed == 0 || report.Copied == 0 || report.Returned != report.Removed*(512<<10)-report.Copied {
		t.Fatalf("%+v", report)
	}
}

func TestExitCodeOfAFullDisk(t *testing.T) {
	if got := exitCode(fmt.Errorf("opening: %w", errs.E("store.Open", errs.StorageFull, "no room"))); got != ExitFull {
		t.Fatalf("%d, not %d", got, ExitFull)
	}
}
