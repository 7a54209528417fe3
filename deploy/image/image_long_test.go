//go:build long

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"minikv/e2e/harness"
)

// TestImageRunsInDocker loads the image into a Docker engine, and starts and stops a container
// twice. It is skipped without an engine.
func TestImageRunsInDocker(t *testing.T) {
	binary := harness.Binary(t)
	docker := func(args ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "docker", args...).CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	if _, err := docker("info"); err != nil {
		t.Skip("needs access to a Docker engine; .ci/run full docker tests the images in its own")
	}
	_, img := buildImage(t, binary)
	file := filepath.Join(t.TempDir(), "image.tar")
	if err := save(file, img, "minikv-test:v1", "minikv-test:latest"); err != nil {
		t.Fatal(err)
	}
	if out, err := docker("load", "-i", file); err != nil || !strings.Contains(out, "minikv-test:v1") {
		t.Fatal(err, out)
	}
	s3, rest := freePorts(t)
	name := fmt.Sprint("minikv-test-", os.Getpid())
	t.Cleanup(func() {
		_ = exec.Command("docker", "rm", "-f", name).Run() // a failed test may have left the container behind
		for _, args := range [][]string{{"volume", "rm", name}, {"rmi", "minikv-test:v1", "minikv-test:latest"}} {
			if out, err := exec.Command("docker", args...).CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		}
	})
	start := []string{"run", "-d", "--name", name, "--network", "host", "-v", name + ":/data", "-e", "MINIKV_DEFAULT_BUCKETS=photos",
		"-e", "minikv-test:v1", "serve", "--s3", s3, "--rest", rest}
	for range 2 { // the second start reuses the volume's data and credentials
		if out, err := docker(start...); err != nil {
			t.Fatal(err, out)
		}
		eventually(t, "it is not healthy", func() (string, bool) {
			out, _ := docker("inspect", "-f", "{{.State.Health.Status}} {{json .State.Health.Log}}", name)
			return out, strings.HasPrefix(out, "healthy")
		})
		if out, err := docker("exec", name, "minikv", "usage", "--endpoint", "http://"+rest); err != nil || !strings.Contains(out, "photos") {
			t.Error(err, out)
		}
		if out, err := docker("stop", name); err != nil {
			t.Error(err, out)
		}
		if out, _ := docker("inspect", "-f", "{{.State.ExitCode}}", name); out != "0" {
			t.Error("it ended with", out)
		}
		if out, err := docker("rm", name); err != nil {
			t.Error(err, out)
		}
	}
}
