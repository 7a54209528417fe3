//go:build e2e && long

package backup

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

var damageSeed = flag.Uint64("damage.seed", 0, "seed that chooses the damaged files and bytes; 0: that of MINIKV_TEST_SEED")

// The ways in which a target delivers a damaged file.
const (
	wrongBytes   = "wrong bytes"
	readError    = "error"
	halfResponse = "half"
)

// The newest backup of a damage case has one pack with these objects.
const (
	damageObjects     = 6
	damageObjectBytes = 100_000
	damageRecordBytes = damageObjectBytes + 28
)

// damageCase is a repository with one damaged file.
type damageCase struct {
	repository
	store  *harness.Node
	way    string
	name   string
	offset int
	wrap   func(*exec.Cmd) // makes a process see the damage
}

func TestDamageCostsOnlyTheDamagedBytes(t *testing.T) {
	t.Parallel()
	seed := *damageSeed
	if seed == 0 {
		seed = testenv.Seed(t)
	}
	t.Logf("-damage.seed %d", seed)
	seeds := rand.New(rand.NewPCG(seed, 0))
	minio := harness.StartMinIO(t)
	credentials := onServer(t, minio, false).env
	for _, folder := range []string{"keys", "heads", "manifests", "catalog", "metadata", "packs", "spare"} {
		for _, way := range []string{wrongBytes, readError, halfResponse} {
			caseSeed := seeds.Uint64()
			t.Run("directory/"+folder+"/"+way, func(t *testing.T) {
				t.Parallel()
				d := &damageCase{repository: inDirectory(t), way: way}
				d.run(folder, caseSeed, d.sizesInDirectory, d.damageInDirectory)
			})
			t.Run("MinIO/"+folder+"/"+way, func(t *testing.T) {
				t.Parallel()
				d := &damageCase{repository: inDirectory(t), way: way}
				p, prefix := startProxy(t, minio), fmt.Sprint(caseSeed, "/")
				d.url = p.url + "/" + targetBucket + "/store/" + prefix
				d.env = credentials
				sizes := func() map[string]int { return sizesOnServer(t, minio, prefix) }
				d.run(folder, caseSeed, sizes, func() int { return d.damageAt(p) })
			})
		}
	}
}

// run damages a file of the second of two backups. damage returns how many records of a pack that
// costs.
func (d *damageCase) run(folder string, seed uint64, sizes func() map[string]int, damage func() int) {
	t := d.t
	d.wrap = func(*exec.Cmd) {}
	d.store = d.newStore()
	putMany(t, d.store, "old", 2, damageObjectBytes)
	first := backUp(t, d.store).Backup
	older := sizes()
	putMany(t, d.store, "data", damageObjects, damageObjectBytes)
	second := backUp(t, d.store).Backup

	files := sizes()
	maps.DeleteFunc(files, func(name string, _ int) bool {
		shared := folder == "keys" || folder == "spare"
		return !strings.HasPrefix(name, folder) || (older[name] > 0 && !shared)
	})
	// The names are random, so a seed chooses by size.
	bySize := slices.SortedFunc(maps.Keys(files), func(a, b string) int { return files[a] - files[b] })
	random := rand.New(rand.NewPCG(seed, 0))
	d.name = bySize[random.IntN(len(bySize))]
	d.offset = random.IntN(min(files[d.name], damageObjects*damageRecordBytes))
	t.Logf("byte %d of %s", d.offset, d.name)
	lost := damage()

	if folder != "spare" {
		require.Contains(t, d.cli(8, "repo", "verify", "--deep"), d.name)
	}
	restorable := folder != "manifests" && folder != "metadata"
	switch {
	case !restorable:
		require.Contains(t, d.cli(1, "restore", "--data", t.TempDir()), "with intact metadata is "+first.ID)
		data := t.TempDir()
		d.cli(0, "restore", "--data", data, "--backup", first.ID)
		require.Equal(t, objectsIn(t, d.store, "old"), objectsIn(t, d.serve(data), "old"))
	case folder == "packs":
		d.requireRestore(lost)
	default:
		d.requireRestore(0)
	}

	if folder == "heads" {
		require.Contains(t, run(t, d.store, 1, "repo", "backup").Err, "minikv repo adopt")
		run(t, d.store, 0, "repo", "adopt")
	}
	ran := d.store.CLI(t, "repo", "backup", "--check")
	require.NotContains(t, ran.Out, "deleted")
	if restorable {
		require.Zero(t, ran.Code, ran.Err)
		d.requireRestore(0, "--backup", second.ID)
		return
	}
	require.Contains(t, []int{0, 8}, ran.Code, ran.Err)
	d.requireRestore(0)
}

// cli is like repository.offline, and returns all output.
func (d *damageCase) cli(code int, args ...string) string {
	d.t.Helper()
	cmd := d.command(args...)
	cmd.Stderr = nil
	d.wrap(cmd)
	out, err := cmd.CombinedOutput()
	require.Equal(d.t, code, cmd.ProcessState.ExitCode(), "minikv %q: %v\n%s", args, err, out)
	return string(out)
}

// requireRestore requires that a restore names a number of lost objects, and has all the others.
func (d *damageCase) requireRestore(lost int, flags ...string) {
	t, data := d.t, d.t.TempDir()
	code := 0
	if lost > 0 {
		code = 8
	}
	out := d.cli(code, append([]string{"restore", "--data", data}, flags...)...)
	require.Equal(t, lost, strings.Count(out, "lost: "), out)
	restored := harness.Start(t, harness.Options{Data: data})
	require.Equal(t, objectsIn(t, d.store, "old"), objectsIn(t, restored, "old"))
	for key, want := range objectsIn(t, d.store, "data") {
		if !strings.Contains(out, fmt.Sprintf("%q of bucket data", key)) {
			require.Equal(t, want, describeObject(t, restored.AWS(), "data", key, nil))
			continue
		}
		_, err := restored.AWS().GetObject(t.Context(), &s3.GetObjectInput{Bucket: new("data"), Key: &key})
		require.Error(t, err)
	}
}

func (d *damageCase) sizesInDirectory() map[string]int {
	sizes := map[string]int{}
	for name, content := range filesIn(d.t, d.url) {
		sizes[name] = len(content)
	}
	return sizes
}

func sizesOnServer(t *testing.T, server *harness.Node, prefix string) map[string]int {
	sizes := map[string]int{}
	for _, v := range targetVersions(t, server, prefix) {
		sizes[strings.TrimPrefix(*v.Key, "store/"+prefix)] = int(*v.Size)
	}
	return sizes
}

func (d *damageCase) damageInDirectory() (lost int) {
	name := filepath.Join(d.url, d.name)
	switch d.way {
	case wrongBytes:
		content, err := os.ReadFile(name)
		require.NoError(d.t, err)
		content[d.offset] ^= 1
		require.NoError(d.t, os.WriteFile(name, content, 0o600))
		return 1
	case halfResponse:
		require.NoError(d.t, os.Truncate(name, int64(d.offset)))
		return damageObjects - d.offset/damageRecordBytes
	}
	errno := []string{"EIO", "EBADMSG", "EUCLEAN"}[d.offset%3]
	strace := testenv.Need(d.t, "strace")
	d.wrap = func(cmd *exec.Cmd) {
		// With -D, the child of the test is minikv, and gets its signals.
		cmd.Args = append([]string{
			strace, "-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-P", name, "-e", "trace=pread64", "-e", "inject=pread64:error=" + errno,
		}, cmd.Args...)
		cmd.Path = strace
	}
	d.store.SetWrap(d.wrap)
	d.store.Restart()
	return damageObjects
}

// damageAt makes a proxy spoil each response that has the damaged byte.
func (d *damageCase) damageAt(p *proxy) (lost int) {
	p.intercept.Store(new(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		var first, last int
		_, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last)
		hasByte := err == nil && first <= d.offset && d.offset <= last
		if !hasByte || !strings.HasSuffix(r.URL.Path, path.Join("/", d.name)) {
			forward.ServeHTTP(w, r)
			return
		}
		if d.way == readError {
			w.WriteHeader(http.StatusInternalServerError)
			_, _ = io.WriteString(w, "<Error><Code>InternalError</Code></Error>")
			return
		}
		intact := httptest.NewRecorder()
		forward.ServeHTTP(intact, r)
		maps.Copy(w.Header(), intact.Header())
		w.WriteHeader(intact.Code)
		body := intact.Body.Bytes()
		switch {
		case intact.Code != http.StatusPartialContent:
		case d.way == wrongBytes:
			body[d.offset-first] ^= 1
		default:
			body = body[:d.offset-first]
		}
		_, _ = w.Write(body)
	}))
	return 1
}
