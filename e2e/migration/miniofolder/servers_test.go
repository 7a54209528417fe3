//go:build e2e && long

package miniofolder

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
)

const (
	// These are the programs of conda-forge's oldest and newest release.
	oldest = "minio-2023"
	newest = "minio"

	kmsVariable = "MINIO_KMS_SECRET_KEY"
	kmsKey      = "my-key:MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	wrongKMSKey = "my-key:QUJDMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="

	codeLosses = 8
	patience   = 5 * time.Minute
)

// layout is an arrangement of drives, which are named d1, d2 and so on.
type layout struct {
	name            string
	pools           []string // the arguments of `minio server`
	drives, setSize int
}

var (
	oneDrive   = layout{"one", []string{"d1"}, 1, 1}
	twoPlusTwo = layout{"2and2", []string{"d{1...4}"}, 4, 4}
	layouts    = []layout{oneDrive, twoPlusTwo, {"3and3", []string{"d{1...6}"}, 6, 6}, {"pools", []string{"d{1...8}", "d{9...12}"}, 12, 4}}
)

// folder is a deployment of MinIO, and the means to start each kind of server on it.
type folder struct {
	layout
	release, dir string
	kmsKey       string   // empty without a KMS
	variables    []string // more variables for MinIO and the image
}

func newFolder(t *testing.T, release string, l layout) folder {
	return folder{l, release, t.TempDir(), kmsKey, nil}
}

func forEachRelease(t *testing.T, test func(t *testing.T, release string)) {
	t.Parallel()
	for name, release := range map[string]string{"oldest": oldest, "newest": newest} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, release)
		})
	}
}

func (f folder) paths() (paths []string) {
	for i := range f.drives {
		paths = append(paths, fmt.Sprintf("%s/d%d", f.dir, i+1))
	}
	return paths
}

func (f folder) arguments() (args []string) {
	for _, pool := range f.pools {
		args = append(args, filepath.Join(f.dir, pool))
	}
	return args
}

func (f folder) env() map[string]string {
	env := map[string]string{"MINIO_ROOT_USER": harness.RootUser, "MINIO_ROOT_PASSWORD": harness.RootPassword}
	if f.kmsKey != "" {
		env[kmsVariable] = f.kmsKey
	}
	return env
}

// serverEnv returns the variables of a compose file, which MinIO and the image both get.
func (f folder) serverEnv(t *testing.T) []string {
	// The unreachable proxy keeps MinIO from contacting other hosts.
	env := []string{"HOME=" + t.TempDir(), "MINIO_UPDATE=off", "MINIO_BROWSER=off", "HTTPS_PROXY=http://" + testenv.RefusingAddress(t)}
	for name, value := range f.env() {
		env = append(env, name+"="+value)
	}
	return append(env, f.variables...)
}

func run(t *testing.T, program string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// clone returns a copy whose files are hard links, so they must be replaced instead of changed.
func (f folder) clone(t *testing.T) folder {
	from := f.dir
	f.dir = t.TempDir()
	run(t, "cp", "-al", from+"/.", f.dir)
	return f
}

// startMinIO starts the real MinIO, which compresses the keys that end in ".txt".
func (f folder) startMinIO(t *testing.T, flags ...string) (c client, stop func()) {
	address := harness.FreePort(t)
	cmd := exec.Command(testenv.Need(t, f.release),
		slices.Concat([]string{"server", "--quiet", "--address", address, "--console-address", harness.FreePort(t)}, flags, f.arguments())...)
	cmd.Env = append(f.serverEnv(t), "MINIO_CI_CD=1", // allows drives on the root file system
		"MINIO_COMPRESSION_ENABLE=on", "MINIO_COMPRESSION_ALLOW_ENCRYPTION=on", "MINIO_COMPRESSION_EXTENSIONS=.txt", "MINIO_COMPRESSION_MIME_TYPES=text/none")
	if f.drives > f.setSize {
		cmd.Env = append(cmd.Env, fmt.Sprint("MINIO_ERASURE_SET_DRIVE_COUNT=", f.setSize))
	}
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	require.NoError(t, cmd.Start())
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the end of MinIO's log: %q", log.Bytes()[max(0, log.Len()-2000):])
		}
	})
	t.Cleanup(stop)
	c = rootClient(t, &harness.Node{S3: "http://" + address})
	harness.AwaitMinIO(t, c.url)
	return c, stop
}

// mc runs MinIO's client with the alias "m" for c's server.
func (c client) mc(args ...string) {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), testenv.Need(c.t, "mc"), args...)
	cmd.Env = []string{"HOME=" + c.t.TempDir(), "MC_UPDATE=off", "MC_HOST_m=" + strings.Replace(c.url, "//", "//"+c.key+":"+c.secret+"@", 1)}
	out, err := cmd.CombinedOutput()
	require.NoError(c.t, err, "%s", out)
}

func startMinikv(t *testing.T) *harness.Node {
	return harness.Start(t, harness.Options{})
}

// importInto runs `minikv import`. Out of the result has both output streams.
func (f folder) importInto(t *testing.T, n *harness.Node, flags ...string) harness.Ran {
	env := f.env()
	env["MINIKV_ENDPOINT"], env["MINIKV_S3_ENDPOINT"] = n.REST, n.S3
	env["MINIKV_ACCESS_KEY"], env["MINIKV_SECRET_KEY"] = harness.RootUser, harness.RootPassword
	r := harness.Command(t, env, slices.Concat([]string{"import"}, flags, []string{"--from"}, f.arguments())...)
	r.Out += r.Err
	return r
}

func requireCode(t *testing.T, want int, r harness.Ran) string {
	t.Helper()
	require.Equal(t, want, r.Code, "%s%s", r.Out, r.Err)
	return r.Out
}

// asImage makes cmd run minikv as `minio server`, as the image does.
func (f folder) asImage(t *testing.T, cmd *exec.Cmd, s3, rest string, env ...string) {
	cmd.Args = append([]string{"minio", "server", "--address", s3}, f.arguments()...)
	cmd.Env = append(f.serverEnv(t), "MINIKV_REST="+rest)
	cmd.Env = append(cmd.Env, env...)
}

func (f folder) startImage(t *testing.T, env ...string) *harness.Node {
	return harness.Start(t, harness.Options{Wrap: func(cmd *exec.Cmd) {
		value := func(flag string) string { return cmd.Args[slices.Index(cmd.Args, flag)+1] }
		f.asImage(t, cmd, value("--s3"), value("--rest"), env...)
	}})
}

// imageFails requires that the image refuses to start, and returns its output.
func (f folder) imageFails(t *testing.T) string {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, harness.Binary(t))
	f.asImage(t, cmd, harness.FreePort(t), harness.FreePort(t))
	out, _ := cmd.CombinedOutput()
	require.Positive(t, cmd.ProcessState.ExitCode(), "%s", out)
	return string(out)
}

// startHeldImage starts the image with its store on a disk that is too full for the copy, until
// release is called.
func (f folder) startHeldImage(t *testing.T) (n *harness.Node, release func()) {
	disk := harness.SmallDisk(t, "1000m")
	run(t, "fallocate", "-l", "901MiB", disk+"/filler")
	return f.startImage(t, "MINIKV_DATA="+disk+"/store"), func() { require.NoError(t, os.Remove(disk+"/filler")) }
}

// pad makes a bucket wait in startHeldImage. A tiny one is copied also onto a crowded disk.
func (c client) pad(bucket string) { c.must("PUT", bucket+"/padding", make([]byte, 1<<20)) }

// copies returns the state of each bucket that is still served from the folder.
func copies(t *testing.T, n *harness.Node) map[string]ops.FolderCopy {
	var list ops.OriginListAnswer
	require.NoError(t, n.Operate(ops.OriginList.Name, ops.None{}, &list))
	all := map[string]ops.FolderCopy{}
	for _, o := range list.Origins {
		all[o.Bucket] = *o.Folder
	}
	return all
}

// awaitCopies waits until each bucket is detached from the folder, or has one of the given states.
func awaitCopies(t *testing.T, n *harness.Node, states ...string) (left map[string]ops.FolderCopy) {
	t.Helper()
	harness.Eventually(t, patience, "the copy", func() error {
		left = copies(t, n)
		for _, c := range left {
			if !slices.Contains(states, c.State) {
				require.NotContains(t, []string{ops.FolderHeld, ops.FolderFailing}, c.State, "%+v", c)
				return fmt.Errorf("%+v", c)
			}
		}
		return nil
	})
	return left
}

// fingerprint returns the mode, time and hash of each file and directory of MinIO.
func (f folder) fingerprint(t *testing.T) map[string]string {
	all := map[string]string{}
	for _, drive := range f.paths() {
		require.NoError(t, filepath.Walk(drive, func(path string, info fs.FileInfo, err error) error {
			if err != nil || path == drive {
				return err
			} else if path == drive+"/.minikv" {
				return filepath.SkipDir
			}
			var data []byte
			if !info.IsDir() {
				data, err = os.ReadFile(path)
			}
			all[path] = fmt.Sprint(info.Mode(), info.ModTime(), hashOf(data))
			return err
		}))
	}
	return all
}
