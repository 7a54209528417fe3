package main

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

func must[T any](t *testing.T) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// buildImage builds the image through the command line, and loads the resulting file as a container
// engine does.
func buildImage(t *testing.T, binary string) (file string, img v1.Image) {
	dir := t.TempDir()
	if err := run([]string{"-out", dir, "-version", "v1.2+3", "-time", "1700000000", runtime.GOARCH + "=" + binary}); err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(dir, "minikv-image-"+runtime.GOARCH+".tar")
	return file, must[v1.Image](t)(tarball.ImageFromPath(file, nil))
}

func TestMain(m *testing.M) { harness.Main(m) }

func TestEqualBinariesGiveEqualImages(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "minikv")
	if err := os.WriteFile(binary, []byte("a program"), 0o600); err != nil {
		t.Fatal(err)
	}
	a, _ := buildImage(t, binary)
	b, _ := buildImage(t, binary)
	if string(must[[]byte](t)(os.ReadFile(a))) != string(must[[]byte](t)(os.ReadFile(b))) {
		t.Error("two images of one binary differ")
	}
}

// A push uploads one image for all architectures. The tag "latest" follows final releases, and not
// release candidates.
func TestPushUploadsMultiArchImage(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "minikv")
	if err := os.WriteFile(binary, []byte("a program"), 0o600); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	repository := strings.TrimPrefix(server.URL, "http://") + "/minikv"
	for _, version := range []string{"v1.2.3", "v1.3.0-rc.1"} {
		if err := run([]string{"-out", t.TempDir(), "-version", version, "-push", repository, "amd64=" + binary, "arm64=" + binary}); err != nil {
			t.Fatal(err)
		}
	}
	latest := must[name.Reference](t)(name.ParseReference(repository))
	for _, arch := range []string{"amd64", "arm64"} {
		img := must[v1.Image](t)(remote.Image(latest, remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch})))
		c := must[*v1.ConfigFile](t)(img.ConfigFile())
		if c.Architecture != arch || c.Config.Labels["org.opencontainers.image.version"] != "v1.2.3" {
			t.Errorf("%s: %+v", arch, c)
		}
	}
}

// freePorts returns two unused loopback addresses, for the S3 and the REST API.
func freePorts(t *testing.T) (s3, rest string) {
	return testenv.ReservedAddress(t), testenv.ReservedAddress(t)
}

func eventually(t *testing.T, what string, ok func() (string, bool)) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		said, done := ok()
		if done {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s: %s", what, said)
		}
	}
}

// TestStartsInAnEmptyRoot runs the image's command as the image's user, in a chroot that has only
// the image's files.
func TestStartsInAnEmptyRoot(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root, to change the root directory: run .ci/run full image")
	}
	binary := harness.Binary(t)
	_, img := buildImage(t, binary)
	root := filepath.Join(t.TempDir(), "root")
	unpack(t, img, root)
	c := must[*v1.ConfigFile](t)(img.ConfigFile()).Config
	s3, rest := freePorts(t)
	command := func(args ...string) *exec.Cmd {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		t.Cleanup(cancel)
		cmd := exec.CommandContext(ctx, "/usr/bin/"+c.Entrypoint[0], args...)
		cmd.Err = nil // the path exists only in the image, so ignore a failed lookup
		cmd.Dir = c.WorkingDir
		cmd.Env = append(c.Env, "MINIKV_S3="+s3, "MINIKV_REST="+rest, "MINIKV_DEFAULT_BUCKETS=photos")
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: user, Gid: user}}
		return cmd
	}
	server := command(c.Cmd...)
	var said strings.Builder
	server.Stdout, server.Stderr = &said, &said
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it is not healthy", func() (string, bool) {
		out, err := command(c.Healthcheck.Test[2:]...).CombinedOutput()
		return string(out), err == nil
	})
	if out, err := command("usage", "--endpoint", "http://"+rest).CombinedOutput(); err != nil || !strings.Contains(string(out), "photos") {
		t.Errorf("as root of the store, by the credentials in /data: %v %s", err, out)
	}
	if err := errors.Join(server.Process.Signal(syscall.SIGTERM), server.Wait()); err != nil {
		t.Errorf("%v\n%s", err, said.String())
	}
}

func unpack(t *testing.T, img v1.Image, root string) {
	all := mutate.Extract(img)
	defer all.Close()
	for r := tar.NewReader(all); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Join(root, h.Name)
		if h.Typeflag == tar.TypeSymlink {
			if err := os.Symlink(h.Linkname, name); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if err = os.MkdirAll(filepath.Dir(name), 0o755); err == nil && h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(name, 0o755)
		} else if err == nil {
			err = os.WriteFile(name, must[[]byte](t)(io.ReadAll(r)), 0o600)
		}
		if err = errors.Join(err, os.Chown(name, h.Uid, h.Gid), os.Chmod(name, h.FileInfo().Mode())); err != nil {
			t.Fatal(err)
		}
	}
}
