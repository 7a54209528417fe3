package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"minikv/internal/throttle"
	"minikv/sigv4"
)

var signer = sigv4.Signer{AccessKey: "bench", SecretKey: "bench-secret", Region: "us-east-1"}

// kind is a program that serves S3.
type kind struct {
	name    string
	command func(address, dir string) *exec.Cmd
}

var kinds = []kind{
	{"`minikv run`", func(address, _ string) *exec.Cmd {
		return exec.Command(*minikv, "run", "--s3", address, "--access-key", signer.AccessKey, "--secret-key", signer.SecretKey)
	}},
	{"MinIO", func(address, dir string) *exec.Cmd {
		return exec.Command(*minio, "server", "--quiet", "--address", address, dir+"/data")
	}},
}

type server struct {
	cmd          *exec.Cmd
	address, dir string
	firstPUT     time.Duration
}

// start starts a server, and returns when it has created a bucket and stored an object.
func start(ctx context.Context, k kind) (*server, error) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	s := &server{address: free.Addr().String()}
	if err := free.Close(); err != nil {
		return nil, err
	}
	if s.dir, err = os.MkdirTemp("", "throwaway-"); err != nil {
		return nil, err
	}
	s.cmd = k.command(s.address, s.dir)
	s.cmd.Env = []string{
		"HOME=" + s.dir, "TMPDIR=" + s.dir, "MINIO_ROOT_USER=" + signer.AccessKey, "MINIO_ROOT_PASSWORD=" + signer.SecretKey,
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off",
	}
	began := time.Now()
	if err := s.cmd.Start(); err != nil {
		return nil, errors.Join(err, os.Remove(s.dir))
	}
	if err := s.putFirst(ctx); err != nil {
		s.stop()
		return nil, fmt.Errorf("%s: %w", k.name, err)
	}
	s.firstPUT = time.Since(began)
	return s, nil
}

func (s *server) putFirst(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for s.send(ctx, "PUT", "/tests", nil) != nil {
		if err := throttle.Sleep(ctx, time.Millisecond); err != nil {
			return err
		}
	}
	return s.send(ctx, "PUT", "/tests/first", []byte("first"))
}

func (s *server) send(ctx context.Context, method, path string, body []byte) error {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+s.address+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if _, err := signer.Sign(r, sigv4.UnsignedPayload, time.Now()); err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", method, path, resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// stop ignores errors, because they do not affect the figures.
func (s *server) stop() {
	_ = s.cmd.Process.Signal(syscall.SIGTERM)
	_ = s.cmd.Wait()
	_ = os.RemoveAll(s.dir)
}

// memoryOf returns the proportional set size (PSS) of the servers and their child processes in KiB.
// It counts shared pages, such as those of the binary, once.
func memoryOf(servers []*server) (total int, err error) {
	for _, s := range servers {
		for _, pid := range withChildren(strconv.Itoa(s.cmd.Process.Pid)) {
			text, err := os.ReadFile("/proc/" + pid + "/smaps_rollup")
			if err != nil {
				return 0, err
			}
			_, value, _ := strings.Cut(string(text), "\nPss:")
			var kib int
			if _, err := fmt.Sscan(value, &kib); err != nil {
				return 0, err
			}
			total += kib
		}
	}
	return total, nil
}

func withChildren(pid string) []string {
	pids := []string{pid}
	files, _ := filepath.Glob("/proc/[0-9]*/status") // the pattern is valid
	for _, file := range files {
		status, _ := os.ReadFile(file) // the process may have ended
		if bytes.Contains(status, []byte("\nPPid:\t"+pid+"\n")) {
			pids = append(pids, filepath.Base(filepath.Dir(file)))
		}
	}
	return pids
}
