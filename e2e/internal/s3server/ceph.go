package s3server

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// cephConfig describes a cluster of one monitor and one OSD, with its data in memory and without
// authentication. Its arguments are the directory, and the addresses of the monitor and of S3.
const cephConfig = `[global]
fsid = ` + cephID + `
mon host = [v2:%[2]s]
public addr = 127.0.0.1
cluster addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
ms bind msgr1 = false
run dir = %[1]s
admin socket =
crash dir = %[1]s
log file = %[1]s/$name.log
mon cluster log to file = false
mon data = %[1]s/mon
mon data avail crit = 0
osd data = %[1]s/osd
osd objectstore = memstore
memstore device bytes = 4294967296
osd pool default size = 1
osd pool default pg num = 4
osd pool default pgp num = 4
osd crush chooseleaf type = 0
rgw data = %[1]s
rgw frontends = beast endpoint=%[3]s
`

const cephID = "6d696e69-6b76-4000-8000-000000000001"

// Ceph starts Ceph's S3 gateway (RGW) with a cluster of its own.
func Ceph(t *testing.T) Server {
	dir, monitor, addr := t.TempDir(), harness.FreePort(t), harness.FreePort(t)
	config := filepath.Join(dir, "ceph.conf")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, cephConfig, dir, monitor, addr), 0o600))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "osd"), 0o700))
	env := []string{"CEPH_CONF=" + config, "HOME=" + dir, "PATH=" + os.Getenv("PATH")}
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), testenv.Need(t, program), args...)
		cmd.Env = env
		return cmd
	}
	run := func(program string, args ...string) {
		out, err := command(program, args...).CombinedOutput()
		require.NoError(t, err, "%s: %s", program, out)
	}
	start := func(program string, args ...string) {
		cmd := command(program, args...)
		cmd.Stderr = t.Output()
		require.NoError(t, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	}
	monitors := filepath.Join(dir, "monmap")
	run("monmaptool", "--create", "--fsid", cephID, "--addv", "a", "[v2:"+monitor+"]", monitors)
	run("ceph-mon", "--mkfs", "-i", "a", "--monmap", monitors)
	start("ceph-mon", "-f", "-i", "a")
	run("ceph", "osd", "create")
	run("ceph-osd", "--mkfs", "-i", "0")
	start("ceph-osd", "-f", "-i", "0")
	run("radosgw-admin", "user", "create", "--uid", "root", "--display-name", "root",
		"--access-key", harness.RootUser, "--secret", harness.RootPassword)
	// The gateway has defaults of its own for these two settings.
	return Start(t, addr, env, testenv.Need(t, "radosgw"), "-f", "--auth-client-required", "none", "--ms-mon-client-mode", "crc")
}
