package harness

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// ReleaseLevel is the highest format level of the last release, which e2e/release/COMMIT names.
const ReleaseLevel = 24

// These are the commits of earlier releases, for long tests that need data that one of them wrote.
const (
	SecondRelease = "2790657" // format level 9
	ThirdRelease  = "599c349" // format level 14
	FourthRelease = "e603bd8" // format level 19
	FifthRelease  = "09fae68" // format level 22
)

// releases caches the paths of the release binaries that have been built, by commit.
var releases = struct {
	sync.Mutex
	paths map[string]string
}{paths: map[string]string{}}

// BinaryOfRelease returns the path of the binary for a commit, which it builds once. An empty
// commit means the latest release.
func BinaryOfRelease(t testing.TB, commit string) string {
	t.Helper()
	releases.Lock()
	defer releases.Unlock()
	if releases.paths[commit] == "" {
		path, err := buildRelease(commit)
		if err != nil {
			t.Fatalf("build a release: %v", err)
		}
		releases.paths[commit] = path
	}
	return releases.paths[commit]
}

func buildRelease(commit string) (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "minikv").Output()
	if err != nil {
		return "", fmt.Errorf("go list: %w", err)
	}
	repo := strings.TrimSpace(string(root))
	named, err := os.ReadFile(filepath.Join(repo, "e2e", "release", "COMMIT"))
	if err != nil {
		return "", err
	}
	commit = cmp.Or(commit, strings.TrimSpace(string(named)))
	dir, err := os.MkdirTemp("", "minikv-release")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "minikv")
	source := filepath.Join(dir, "source.tar")
	if out, err := exec.Command("git", "-C", repo, "archive", "-o", source, commit).CombinedOutput(); err != nil {
		return path, fmt.Errorf("this clone lacks commit %s; `git fetch --unshallow` brings it: %w\n%s", commit, err, out)
	}
	if out, err := exec.Command("tar", "-xf", source, "-C", dir, "--one-top-level=source").CombinedOutput(); err != nil {
		return path, fmt.Errorf("tar: %w\n%s", err, out)
	}
	build := exec.Command("go", "build", "-trimpath", stripFlag, "-o", path, "./cmd/minikv")
	build.Dir = filepath.Join(dir, "source")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return path, fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
}

// SetReleaseCommit selects the earlier release, as Options.ReleaseCommit does.
func (n *Node) SetReleaseCommit(commit string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.opts.ReleaseCommit = commit
}

// SetRelease selects whether the node's next start runs the earlier release or the binary under
// test.
func (n *Node) SetRelease(release bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.opts.Release = release
}

// SetEnv sets an environment variable for the following starts of the node.
func (n *Node) SetEnv(name, value string) {
	env := map[string]string{}
	maps.Copy(env, n.opts.Env)
	env[name] = value
	n.opts.Env = env
}

func (n *Node) release() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.opts.Release
}
