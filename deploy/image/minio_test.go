//go:build long

package main

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// TestMinIOImageRunsMinIOCommands runs commands that are typical of compose files for MinIO, in a
// chroot that has only the image's files.
func TestMinIOImageRunsMinIOCommands(t *testing.T) {
	img, config := buildMinIOImage(t)
	root := newRoot(t, img)
	address, page := freePorts(t)
	_, port, _ := net.SplitHostPort(address)
	in := func(args ...string) *exec.Cmd {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		t.Cleanup(cancel)
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Path, cmd.Err, cmd.Dir = args[0], nil, "/" // the path refers to a file in the image
		cmd.Env = append(config.Config.Env, "MINIO_ROOT_USER=minio", "MINIO_ROOT_PASSWORD=miniosecret", "MINIO_API_PORT_NUMBER="+port,
			"MINIKV_REST=127.0.0.1:0")
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: 1001, Gid: 1001}}
		return cmd
	}
	server := in(append(config.Config.Entrypoint, "sh", "-c",
		"mkdir -p /data/langfuse && exec minio server --address "+address+" --console-address "+page+" /data")...)
	var log strings.Builder
	server.Stdout, server.Stderr = &log, &log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if t.Failed() {
			t.Log(log.String())
		}
	}()
	for _, line := range []string{
		"timeout 20 mc ready local && wait-for-port --host=127.0.0.1 " + port,
		"curl -fsS http://localhost:" + port + "/minio/health/live && wget -q -O /dev/null http://" + page,
		"mc alias set m http://" + address + " minio miniosecret && mc ls m/langfuse && mc mb -p m/photos && echo text | mc pipe m/photos/a",
		`[ "$(mc cat local/photos/a)" = text ]`,
		`[ "$(echo name=ann | grep -oP '=\K.+')" = ann ]`,
	} {
		for _, shell := range []string{"/bin/sh", "/bin/bash"} {
			if out, err := in(shell, "-ec", line).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", line, err, out)
			}
		}
	}
	if err := server.Process.Signal(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	if err := server.Wait(); err != nil {
		t.Errorf("%v\n%s", err, log.String())
	}
}

func buildMinIOImage(t *testing.T) (v1.Image, *v1.ConfigFile) {
	if os.Getuid() != 0 {
		t.Skip("needs root, to change the root directory")
	}
	binary := harness.Binary(t)
	shellsDir = filepath.Join("..", "..", "bin", "shells")
	if _, err := os.Stat(filepath.Join(shellsDir, runtime.GOARCH)); err != nil {
		testenv.Missing(t, "the shells in bin/shells (make image-minio)")
	}
	dir := t.TempDir()
	if err := run([]string{"-image", "minikv-minio", "-out", dir, runtime.GOARCH + "=" + binary}); err != nil {
		t.Fatal(err)
	}
	img, err := tarball.ImageFromPath(filepath.Join(dir, "minikv-minio-image-"+runtime.GOARCH+".tar"), nil)
	if err != nil {
		t.Fatal(err)
	}
	config, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	return img, config
}

// newRoot returns a directory with the files of a new container.
func newRoot(t *testing.T, img v1.Image) string {
	root := filepath.Join(t.TempDir(), "root")
	unpack(t, img, root)
	if err := os.Mkdir(root+"/dev", 0o755); err != nil { // a container engine would create /dev
		t.Fatal(err)
	}
	if err := syscall.Mknod(root+"/dev/null", syscall.S_IFCHR|0o666, 1<<8|3); err != nil {
		t.Skip("needs the privilege to create a device: ", err)
	}
	if err := os.Chmod(root+"/dev/null", 0o666); err != nil {
		t.Fatal(err)
	}
	return root
}
