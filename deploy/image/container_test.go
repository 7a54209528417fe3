//go:build long

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/certs"
	"minikv/internal/testutil/foldertest"
	"minikv/internal/testutil/testenv"
)

// podAddress is an address in the test's own network namespace. MinIO refuses drives at loopback.
const podAddress = "10.99.0.1"

// TestPublicSetups runs each setup in a chroot with the image's files: first on volumes that MinIO
// has filled, then after a restart, and then on empty volumes.
func TestPublicSetups(t *testing.T) {
	minio := testenv.Need(t, "minio")
	if !harness.InNetworkNamespace(t) {
		return
	}
	onHost(t, "ip", "address", "add", podAddress+"/32", "dev", "lo")
	img, config := buildMinIOImage(t)
	for _, s := range setups {
		t.Run(s.name, func(t *testing.T) {
			c := container{s, t, newRoot(t, img), config.Config.Env}
			c.mount()
			c.fill(minio)
			const hasObject = `[ "$(mc cat m/app/invoice)" = paid ]`
			c.serve(hasObject + "; echo new | mc pipe m/app/new")
			c.serve(hasObject + "; mc cat m/app/new")
			require.FileExists(t, c.drive()+"/.minikv/minikv.json")
			c.mount()
			c.serve("fails mc cat m/app/invoice")
			require.FileExists(t, c.drive()+"/minikv.json")
		})
	}
}

func onHost(t *testing.T, program string, args ...string) {
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// container runs the server and the job of a setup in one root directory.
type container struct {
	setup
	t        *testing.T
	root     string
	imageEnv []string
}

func (c container) drive() string { return c.root + strings.Fields(c.volumes)[0] }

func (c container) write(path, text string) {
	require.NoError(c.t, os.MkdirAll(filepath.Dir(c.root+path), 0o755))
	require.NoError(c.t, os.WriteFile(c.root+path, []byte(text), 0o644))
}

// mount creates empty volumes, and the mounted files.
func (c container) mount() {
	for volume := range strings.FieldsSeq(c.volumes + " " + c.certs) {
		require.NoError(c.t, os.RemoveAll(c.root+volume))
		require.NoError(c.t, os.MkdirAll(c.root+volume, 0o755))
		require.NoError(c.t, os.Chown(c.root+volume, int(c.uid), int(c.uid)))
	}
	for path, text := range c.files {
		c.write(path, text)
	}
	c.write("/etc/hosts", "127.0.0.1 localhost\n"+podAddress+" minio "+lokiHost+"\n")
	if c.certs == "" {
		return
	}
	ca, err := certs.NewCA("setup", time.Now(), 0)
	require.NoError(c.t, err)
	pair, err := ca.Issue(certs.Request{Identity: certs.Identity{Node: "minio", Roles: certs.AllRoles}, Hosts: []string{"minio"}})
	require.NoError(c.t, err)
	c.write(c.certs+"/public.crt", string(pair.Cert))
	c.write(c.certs+"/private.key", string(pair.Key))
	c.write("/.mc/certs/CAs/public.crt", string(ca.Pair().Cert))
}

// shell returns a command that has its own /proc, as in a container.
func (c container) shell(script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	c.t.Cleanup(cancel)
	const enter = `mkdir -p $0/proc; mount -t proc proc $0/proc; ln -sfn /proc/self/fd $0/dev/fd; exec chroot --userspec=$USER_ID $0 env -i "$@"`
	inside := slices.Concat(c.imageEnv, strings.Fields(c.env), []string{"/bin/bash", "-exc", script})
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", enter, c.root}, inside...)...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin", fmt.Sprintf("USER_ID=%d:%[1]d", c.uid)}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	return cmd
}

func (c container) run(script string) {
	out, err := c.shell(script).CombinedOutput()
	require.NoError(c.t, err, "%s", out[max(0, len(out)-2000):])
}

// runAsRoot runs a script with the alias m, once the server is ready.
func (c container) runAsRoot(script string) {
	c.run(`fails() { ! "$@"; }
		until mc alias set m ` + c.url + " " + c.user + " " + c.password + `; do sleep 0.2; done; mc ready m
		` + script)
}

func (c container) start(command string) (stop func()) {
	var log strings.Builder
	server := c.shell("exec " + command)
	server.Stdout, server.Stderr = &log, &log
	require.NoError(c.t, server.Start())
	return func() {
		_, _ = server.Process.Kill(), server.Wait()
		if c.t.Failed() {
			c.t.Log(log.String())
		}
	}
}

// fill stores an object in MinIO's format.
func (c container) fill(minio string) {
	if c.minio == "" {
		f := foldertest.New(foldertest.Layout{Format: foldertest.FS})
		f.Put("app", "invoice", foldertest.Version{Data: []byte("paid")})
		require.NoError(c.t, os.CopyFS(c.drive(), f.Drives[0]))
		return
	}
	onHost(c.t, "cp", minio, c.root+"/original")
	defer c.start("env MINIO_CI_CD=1 MINIO_UPDATE=off MINIO_BROWSER=off " + c.minioEnv + " /original " + c.minio)()
	c.runAsRoot("mc mb m/app; echo paid | mc pipe m/app/invoice")
}

// serve starts the image, and runs the setup's job and check, and then the script.
func (c container) serve(script string) {
	defer c.start(c.command)()
	c.run(c.job)
	c.runAsRoot(strings.Join([]string{
		"curl -fk " + c.url + "/minio/health/live",
		"fails mc alias set default " + c.url + " minioadmin minioadmin",
		c.check, script,
	}, "\n"))
}
