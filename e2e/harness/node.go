// Package harness runs the real minikv binary for end-to-end tests. It starts processes, waits
// until they are ready, kills and restarts them, and provides clients for them.
//
// Begin reading at Start, which returns a Node: one "minikv serve" process. A Cluster is a set of
// nodes with all roles. A Fleet is a cluster with separate roles if desired, whose nodes
// communicate through a Network that can inject faults.
package harness

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// These are the root credentials of every node that the harness starts.
const (
	RootUser     = "rootkey"
	RootPassword = "root-secret-key-0123456789"
	readyWithin  = 2 * time.Minute
)

// Options configures a Node.
type Options struct {
	Args []string          // additional flags for "minikv serve"
	Env  map[string]string // additional environment variables
	TLS  bool              // serve S3 and REST over TLS, with a generated certificate
	Data string            // data directory; if empty, a temporary one
	// Disks, if more than 1, is the number of data directories. They share a file system.
	Disks int
	// Faults runs the binary of the fault suite, which supports Node.SetClock and Node.SetDisk.
	Faults bool
	// Release runs an earlier release instead of the binary under test. See also Node.SetRelease.
	Release bool
	// ReleaseCommit is the commit of the release that Release runs. If it is empty, the latest release
	// is used.
	ReleaseCommit string
	// Wrap, if not nil, is called with the command before it is started. It can change how the process
	// is run, for example to put it into a cgroup.
	Wrap func(*exec.Cmd)
}

// Node is one "minikv serve" process and its data directory.
type Node struct {
	Name     string // set only for the nodes of a Fleet
	S3, REST string // base URLs of the two APIs
	Data     string
	Disks    []string       // with Options.Disks, all data directories; Data is the first
	CA       *x509.CertPool // trusts the node's certificate; nil without TLS

	t    testing.TB
	opts Options
	args []string
	cert *certificate

	mu   sync.Mutex
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended
	err  error         // the result of cmd.Wait, once done is closed
	log  *bytes.Buffer

	// parts holds the processes of the cluster that this Node represents if Tiers is true. In that
	// case cmd is nil.
	parts []*Node

	frozen bool
}

// Start starts a node and waits until it is ready. The node is killed when the test ends.
func Start(t testing.TB, opts Options) *Node {
	t.Helper()
	if Tiers() {
		return startTiers(t, opts)
	}
	n := &Node{t: t, opts: opts, Data: opts.Data, log: &bytes.Buffer{}}
	if n.Data == "" {
		n.Data = filepath.Join(t.TempDir(), "data")
	}
	s3, rest := freePort(t), freePort(t)
	n.args = slices.Concat([]string{"serve", "--data", n.Data, "--s3", s3, "--rest", rest}, n.diskFlags(), opts.Args)
	n.S3, n.REST = "http://"+s3, "http://"+rest
	if opts.TLS {
		n.UseTLS()
	}
	n.Run()
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("log of %s:\n%s", n.S3, tail(n.Log(), 6000))
		}
	})
	return n
}

// UseTLS makes a node serve S3 and REST over TLS from its next start, with a generated certificate.
func (n *Node) UseTLS() {
	n.cert = newCertificate(n.t)
	n.CA = n.cert.pool
	n.args = append(n.args, "--tls-cert", n.cert.certFile, "--tls-key", n.cert.keyFile)
	n.S3, n.REST = "https"+strings.TrimPrefix(n.S3, "http"), "https"+strings.TrimPrefix(n.REST, "http")
}

// Run starts the process of a stopped node and waits until it is ready.
func (n *Node) Run() {
	n.t.Helper()
	if err := n.Launch(); err != nil {
		n.t.Fatalf("start: %v", err)
	}
	n.WaitReady()
}

// Launch starts the process without waiting for it to be ready.
func (n *Node) Launch() error {
	if n.parts != nil {
		return n.launchParts()
	}
	binary, faults := Binary, []string(nil)
	if n.opts.Faults {
		var err error
		if faults, err = n.prepareFaults(); err != nil {
			return err
		}
		binary = FaultBinary
	}
	if n.release() {
		binary = func(t testing.TB) string { return BinaryOfRelease(t, n.opts.ReleaseCommit) }
	}
	cmd := exec.Command(binary(n.t), n.args...)
	cmd.Env = append(os.Environ(), "MINIKV_ROOT_USER="+RootUser, "MINIKV_ROOT_PASSWORD="+RootPassword)
	cmd.Env = append(cmd.Env, "CHECK_MINIKV_KEY_FILTER=1")
	cmd.Env = append(cmd.Env, faults...)
	for k, v := range n.opts.Env {
		cmd.Env = append(cmd.Env, k+"="+v)
	}
	w := &lockedWriter{n: n}
	cmd.Stdout, cmd.Stderr = w, w
	if n.opts.Wrap != nil {
		n.opts.Wrap(cmd)
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	done := make(chan struct{})
	n.mu.Lock()
	n.cmd, n.done, n.err, n.frozen = cmd, done, nil, false
	n.mu.Unlock()
	go func() {
		err := cmd.Wait()
		n.mu.Lock()
		n.err = err
		n.mu.Unlock()
		close(done)
	}()
	return nil
}

// WaitReady waits until the node's readiness check succeeds.
func (n *Node) WaitReady() {
	n.t.Helper()
	if n.parts != nil {
		for _, p := range n.parts[len(n.parts)-tierGateways:] {
			p.WaitReady()
		}
		return
	}
	client := n.HTTPClient()
	ctx, cancel := context.WithTimeout(context.Background(), readyWithin)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		if ready(ctx, client, n.REST) {
			return
		}
		select {
		case <-n.done:
			n.t.Fatalf("the node ended before it was ready: %v\n%s", n.err, tail(n.Log(), 4000))
		case <-ctx.Done():
			n.t.Fatalf("the node was not ready within %v\n%s", readyWithin, tail(n.Log(), 4000))
		case <-tick.C:
		}
	}
}

func ready(ctx context.Context, client *http.Client, rest string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, rest+"/health/ready", nil)
	if err != nil {
		return false
	}
	resp, err := client.Do(req)
	if err != nil {
		return false
	}
	defer func() { _ = resp.Body.Close() }()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode == http.StatusOK
}

// Kill sends SIGKILL to the process and waits for it to exit.
func (n *Node) Kill() { _ = n.signal(syscall.SIGKILL) }

// Stop sends SIGTERM to the process and waits for it to exit. It returns nil if the exit status is
// 0.
func (n *Node) Stop() error { return n.signal(syscall.SIGTERM) }

func (n *Node) signal(sig syscall.Signal) error {
	if n.parts != nil {
		return n.eachPart(func(p *Node) error { return p.signal(sig) })
	}
	n.mu.Lock()
	cmd, done := n.cmd, n.done
	n.mu.Unlock()
	if cmd == nil {
		return nil
	}
	if err := cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		n.t.Errorf("signal %v: %v", sig, err)
	}
	select {
	case <-done:
	case <-time.After(60 * time.Second):
		_ = cmd.Process.Kill()
		<-done
		n.t.Errorf("the process did not end within a minute of %v", sig)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cmd = nil
	return n.err
}

// Wait waits for the process to exit on its own, and returns the result of exec.Cmd.Wait.
func (n *Node) Wait(ctx context.Context) error {
	select {
	case <-n.done:
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Restart kills the process without warning and runs it again on the same directory.
func (n *Node) Restart() {
	n.t.Helper()
	n.Kill()
	n.Run()
}

// Set adds flags for the following starts of the node. They override earlier flags of the same
// name.
func (n *Node) Set(flags ...string) { n.args = append(n.args, flags...) }

// SetWrap replaces Options.Wrap for the following starts of the node.
func (n *Node) SetWrap(wrap func(*exec.Cmd)) { n.opts.Wrap = wrap }

// Pid returns the process ID.
func (n *Node) Pid() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cmd.Process.Pid
}

// Log returns everything that the node has written to standard output and standard error. The last
// lines of a running node may be missing, so use AwaitLog to check that a line is there.
func (n *Node) Log() string {
	if n.parts != nil {
		return n.partLogs()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.String()
}

// HTTPClient returns a client that trusts the node's certificate and keeps many idle connections.
func (n *Node) HTTPClient() *http.Client {
	return &http.Client{Transport: &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: n.CA, MinVersion: tls.VersionTLS12},
		MaxIdleConnsPerHost: 256,
	}}
}

// CertFile returns the path of the node's self-signed TLS certificate, in PEM format.
func (n *Node) CertFile() string { return n.cert.certFile }

type lockedWriter struct{ n *Node }

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.n.mu.Lock()
	defer w.n.mu.Unlock()
	return w.n.log.Write(p)
}

func tail(s string, n int) string {
	if len(s) > n {
		return "..." + s[len(s)-n:]
	}
	return s
}

// notableLogLines returns the last n lines of a log that are warnings or errors, or that report a
// 5xx response or a change of leader.
func notableLogLines(log string, n int) string {
	var lines []string
	for line := range strings.Lines(log) {
		if strings.Contains(line, "/admin/status") { // Tests poll the status, so its errors are noise.
			continue
		}
		for _, mark := range []string{"\tWARN\t", "\tERROR\t", "\"status\": 5", " leads"} {
			if strings.Contains(line, mark) {
				lines = append(lines, line)
				break
			}
		}
	}
	return strings.Join(lines[max(0, len(lines)-n):], "")
}

// stripFlag makes go build leave out the debug data, which takes much of the time of linking.
const stripFlag = "-ldflags=-s -w"

var build struct {
	once sync.Once
	path string
	err  error
}

// Binary returns the path of the binary under test. That is $MINIKV_BIN, or else a binary that it
// builds once from this module.
func Binary(t testing.TB) string {
	t.Helper()
	if p := os.Getenv("MINIKV_BIN"); p != "" {
		// Stat also makes go test invalidate its cached results when the binary changes.
		if _, err := os.Stat(p); err != nil {
			t.Fatal(err)
		}
		return p
	}
	build.once.Do(func() {
		dir, err := os.MkdirTemp("", "minikv-bin")
		if err != nil {
			build.err = err
			return
		}
		build.path = filepath.Join(dir, "minikv")
		cmd := exec.Command("go", "build", stripFlag, "-o", build.path, "minikv/cmd/minikv")
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		out, err := cmd.CombinedOutput()
		if err != nil {
			build.err = fmt.Errorf("go build: %w\n%s", err, out)
		}
	})
	if build.err != nil {
		t.Fatalf("build the binary: %v", build.err)
	}
	return build.path
}

// Main runs the tests and then calls Cleanup. A package whose tests call Binary uses it as its
// TestMain.
func Main(m *testing.M) {
	defer Cleanup()
	m.Run()
}

// Cleanup removes the binaries that the harness has built. TestMain should call it.
func Cleanup() {
	for _, path := range slices.AppendSeq([]string{build.path, faultBuild.path}, maps.Values(releases.paths)) {
		if path != "" {
			_ = os.RemoveAll(filepath.Dir(path))
		}
	}
}
