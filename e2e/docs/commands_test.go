//go:build e2e

package docs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// notRun maps the prefix of each documented command that TestDocumentedCommands skips to the
// reason. Every other command in an sh block is run and must succeed.
var notRun = map[string]string{
	"make ":                                  "takes minutes, but for `make run`, and `make e2e` is what runs this",
	".ci/":                                   "takes minutes",
	"go run ./e2e/":                          "measures, which takes a while",
	"go test ":                               "takes minutes",
	"minikv bench":                           "takes a minute; TestBench does",
	"minikv run ":                            "needs test runners and their files; TestTestingGuide does",
	"k6 ":                                    "needs k6; e2e/tools/k6 runs the scenarios without",
	"kubectl ":                               "needs a cluster of Kubernetes",
	"sudo":                                   "changes the machine; .ci/packages does",
	"docker ":                                "needs a Docker engine: .ci/docker runs the images in one",
	"helm ":                                  "needs a cluster of Kubernetes; e2e/deploy/chart tests the chart",
	"minio ":                                 "needs a MinIO server",
	"minikv import --fo":                     "needs a MinIO server; TestImportFollows does",
	"minikv import --us":                     "needs a MinIO server; the tests in e2e/migration do",
	"minikv origin ":                         "needs a MinIO server; TestReadThrough does",
	"minikv import --re":                     "likewise",
	"MINIKV_REACH_ALLOW":                     "starts the server for the command above",
	"aws --endpoint-url https://localhost ":  "needs nginx; TestNginx runs it",
	"curl --cacert tls/ca.crt ":              "needs nginx; TestNginx runs it",
	"minikv serve --data /mnt/":              "needs several disks; TestEachLoopDiskFails does",
	"minikv disk ":                           "needs several disks; the tests in e2e/storage do",
	"minikv restore --from-coordinator DIR ": "needs damaged metadata; the tests in e2e/storage/damage do",
	"minikv node remove":                     "waits until the node is empty; TestClusterGrowsAndShrinks does",
}

// slowGuides have the commands that take longest. The long test TestSlowGuides runs them.
var slowGuides = []string{
	"../../docs/guides/disaster-recovery.md",
	"../../docs/guides/encryption.md",
	"../../docs/guides/replication.md",
	"../../docs/guides/soft-delete.md",
	"../../docs/guides/temporary-credentials.md",
	"../../docs/guides/users.md",
	"../../docs/guides/versioning.md",
}

// TestDocumentedCommands runs the commands in the sh blocks of the README and of the hand-written
// pages, against servers that it starts for each page.
func TestDocumentedCommands(t *testing.T) {
	isLong := func(page string) bool {
		return page == icebergGuide || page == recipes || slices.Contains(slowGuides, page)
	}
	runPages(t, slices.DeleteFunc(docPages(t), isLong))
}

func runPages(t *testing.T, pages []string) {
	t.Parallel()
	binary, err := filepath.Abs(harness.Binary(t))
	require.NoError(t, err)
	for _, page := range pages {
		for _, script := range scriptsOf(t, page) {
			t.Run(filepath.Base(page), func(t *testing.T) {
				t.Parallel()
				runCommands(t, binary, script, page == "../../README.md")
			})
		}
	}
}

// These pages need programs that only the long tests TestIcebergGuide and TestRecipes have.
const (
	icebergGuide = "../../docs/guides/iceberg.md"
	recipes      = "../../docs/guides/applications.md"
)

const (
	// setupLink is how a page says that its examples need the commands of the manual's index.
	setupLink = "README.md#run-the-examples"
	// newStore divides a page into parts whose commands are independent.
	newStore = "\n<!-- new store -->\n"
)

var shBlock = regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```$")

// scriptsOf returns the commands of each part of a page, and none if the page is generated.
func scriptsOf(t *testing.T, page string) (scripts []string) {
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	if isGenerated(text) {
		return nil
	}
	setup := ""
	if strings.Contains(string(text), setupLink) && strings.HasPrefix(page, "../../docs/") {
		setup = scriptsOf(t, "../../docs/README.md")[0]
	}
	for part := range strings.SplitSeq(string(text), newStore) {
		var commands strings.Builder
		for _, block := range shBlock.FindAllStringSubmatch(part, -1) {
			commands.WriteString(block[1])
		}
		if commands.Len() > 0 {
			scripts = append(scripts, setup+commands.String())
		}
	}
	return scripts
}

// externalProgram matches a call of a program that may be missing on a machine with only Go and
// make.
var externalProgram = regexp.MustCompile(`(?:^|[|;&(]) *(?:\w+=\S* +)*(aws|curl|jq|litestream|mc|nginx|openssl|promtool|python3|rclone|restic|s3cmd|sccache) `)

// programsOf lists the external programs that the commands of a page call.
func programsOf(commands string) []string {
	programs := []string{"bash"}
lines:
	for line := range strings.Lines(strings.ReplaceAll(commands, "\\\n", " ")) {
		for prefix := range notRun {
			if strings.HasPrefix(strings.TrimSpace(line), prefix) {
				continue lines
			}
		}
		for _, call := range externalProgram.FindAllStringSubmatch(line, -1) {
			programs = append(programs, call[1])
		}
	}
	return programs
}

// runCommands runs the commands of one page in bash, after testdata/docs.sh, with the documented
// addresses replaced by free ports. If inRepository is true, they run in the repository, where
// `make` works. Otherwise they run in a temporary directory with links to README.md, docs and
// deploy.
func runCommands(t *testing.T, binary, commands string, inRepository bool) {
	testenv.NeedAll(t, programsOf(commands)...)
	scratch, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	repository, err := filepath.Abs("../..")
	require.NoError(t, err)
	dir := repository
	if !inRepository {
		dir = scratch
		for _, name := range []string{"README.md", "docs", "deploy"} {
			require.NoError(t, os.Symlink(filepath.Join(repository, name), filepath.Join(dir, name)))
		}
	}
	require.NoError(t, os.Mkdir(scratch+"/bin", 0o755))
	require.NoError(t, os.Symlink(binary, scratch+"/bin/minikv"))

	if !regexp.MustCompile(`(?m)^(make run|minikv serve|deploy/serve.sh)`).MatchString(commands) {
		commands = "export MINIKV_ROOT_USER=admin MINIKV_ROOT_PASSWORD=change-me-please\nminikv serve\n" + commands
	}

	port := reservePortRange(t, 600) // deploy/serve.sh uses ports above the REST port
	at := func(offset int) string { return fmt.Sprintf("127.0.0.1:%d", port+offset) }
	s3, rest := []string{at(0)}, []string{at(10)}
	replacements := []string{"127.0.0.1:9000", s3[0], "0.0.0.0:9000", s3[0], "127.0.0.1:5000", rest[0], "0.0.0.0:", "127.0.0.1:", "/tmp/", scratch + "/"}
	replacements = append(replacements, "# Stop the server", "stop_servers #")
	for i := range 5 {
		s3, rest = append(s3, at(41+4*i)), append(rest, at(42+4*i))
		replacements = append(replacements, fmt.Sprintf("host%d:5001", i+1), at(20+4*i)) // Raft uses the next port
	}
	for n := 1; n <= 3; n++ { // the tutorial's nodes, which run beside its first server
		replacements = append(replacements, fmt.Sprintf("127.0.0.1:900%d", n), s3[n],
			fmt.Sprintf("127.0.0.1:50%d0", n), rest[n], fmt.Sprintf("127.0.0.1:50%d1", n), at(16+4*n))
	}
	replacements = append(replacements, "--sftp-port 9003", "--sftp-port "+strings.TrimPrefix(s3[3], "127.0.0.1:"))
	prelude, err := os.ReadFile("testdata/docs.sh")
	require.NoError(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	caches, err := exec.CommandContext(ctx, "go", "env", "GOPATH", "GOMODCACHE", "GOCACHE", "GOENV").Output()
	require.NoError(t, err)
	cache := strings.Fields(string(caches))
	var skipped []string
	for command := range notRun {
		skipped = append(skipped, command)
	}
	bash := exec.CommandContext(ctx, "bash", "-c", string(prelude)+strings.NewReplacer(replacements...).Replace(commands)+"\ntrap - DEBUG\n")
	bash.Dir = dir
	bash.Env = append(os.Environ(), "GOPATH="+cache[0], "GOMODCACHE="+cache[1], "GOCACHE="+cache[2], "GOENV="+cache[3],
		"GIT_CONFIG_GLOBAL="+os.Getenv("HOME")+"/.gitconfig", // so that make builds the same version despite the new HOME
		"HOME="+scratch, "SCRATCH="+scratch, "PATH="+scratch+"/bin:"+os.Getenv("PATH"), "DATA="+scratch+"/data",
		"MINIKV_BIN="+binary, "MINIKV_DATA="+scratch+"/data", "MINIKV_S3="+s3[0], "MINIKV_REST="+rest[0], "MINIKV_ENDPOINT=http://"+rest[0], "MINIKV_S3_ENDPOINT=http://"+s3[0],
		"AWS_EC2_METADATA_DISABLED=true", fmt.Sprint("SCCACHE_SERVER_PORT=", port+5),
		// A dead proxy keeps a command that lacks an endpoint from reaching a real service.
		"HTTPS_PROXY=http://127.0.0.1:9", "https_proxy=http://127.0.0.1:9",
		"NO_PROXY=127.0.0.1", "no_proxy=127.0.0.1",
		"NODES_S3="+strings.Join(s3, " "), "NODES_REST="+strings.Join(rest, " "), "NOT_RUN="+strings.Join(skipped, "\n"))
	if strings.Contains(commands, " ldap:") {
		for name, value := range harness.StartSlapd(t).Env() {
			bash.Env = append(bash.Env, name+"="+value)
		}
	}
	bash.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	bash.Cancel = func() error { return syscall.Kill(-bash.Process.Pid, syscall.SIGTERM) }
	bash.WaitDelay = 10 * time.Second
	out, err := bash.CombinedOutput()
	_ = syscall.Kill(-bash.Process.Pid, syscall.SIGKILL) // kill any remaining processes
	if err != nil {
		log, _ := os.ReadFile(scratch + "/servers.log")
		t.Fatalf("%v\n%s\nthe servers' log:\n%s", err, out, log)
	}
	t.Logf("%s", out)
}

// reservePortRange returns the first of n consecutive free ports, below the range that the harness
// uses. It listens on the last port until the test ends, so that no other test picks the same
// range.
func reservePortRange(t *testing.T, n int) int {
	const first, end = 2000, 10240
	listen := func(port int) net.Listener {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			return nil
		}
		return l
	}
next:
	for _, block := range rand.Perm((end - first) / n) {
		port := first + block*n
		claim := listen(port + n - 1)
		if claim == nil {
			continue
		}
		t.Cleanup(func() { _ = claim.Close() })
		for i := range n - 1 {
			l := listen(port + i)
			if l == nil {
				continue next
			}
			_ = l.Close()
		}
		return port
	}
	t.Fatal("no free ports")
	return 0
}
