//go:build e2e

package cli

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func (s shell) contents(bucket string) map[string]string {
	all, c := map[string]string{}, s.AWS()
	for _, key := range s.keys(bucket) {
		all[key] = string(harness.Get(s.t, c, bucket, key))
	}
	return all
}

// after returns a shell that gets its first response to a method on a key only once do has run.
func (s shell) after(method, key string, do func() error) shell {
	once := sync.OnceValue(do)
	return s.with("MINIKV_S3_ENDPOINT", s.proxy(func(r *http.Response) error {
		if r.Request.Method != method || r.Request.URL.Path != "/photos/"+key {
			return nil
		}
		return once()
	}))
}

func (s shell) writesObject(key, text string) func() error {
	return func() error { return harness.PutKey(s.t.Context(), s.AWS(), "photos", key, []byte(text)) }
}

func writesFile(name, text string) func() error {
	return func() error { return os.WriteFile(name, []byte(text), 0o600) }
}

func TestSyncCopiesEditsOfTheSameSizeAndNothingElse(t *testing.T) {
	s := start(t, "up/", "up/empty/")
	from, to := t.TempDir(), t.TempDir()+"/new"
	require.NoError(t, os.WriteFile(from+"/multipart", make([]byte, 17<<20), 0o600))
	lines := []string{from + " s3://photos/up", "s3://photos/up s3://photos/up2", "s3://photos/up2 " + to}
	for _, text := range []string{"one", "two", "six"} {
		require.NoError(t, writesFile(from+"/a", text)())
		require.NoError(t, os.Chtimes(from+"/a", time.Time{}, time.Unix(1e9, 0)))
		for _, line := range lines {
			s.run(0, "sync --delete "+line)
		}
		require.Equal(t, text, filesIn(t, to)["a"])
	}
	for _, line := range lines {
		require.Empty(t, s.run(0, "sync --delete "+line).Out)
	}
	require.DirExists(t, to+"/empty")

	dir := tree(t, "edited")
	s.after("PUT", "edited", writesFile(dir+"/edited", "LOCAL")).run(0, "sync", dir, "s3://photos")
	s.run(0, "sync", dir, "s3://photos")
	require.Equal(t, "LOCAL", s.run(0, "cat photos/edited").Out)
}

func TestSyncDeletesOnlyAfterACompleteCopy(t *testing.T) {
	s := start(t, "d/odd/a", "d-sibling/a")
	for _, create := range []func(string) error{
		func(name string) error { return os.Symlink("nowhere", name) },
		func(name string) error { return os.Symlink(".", name) },
		func(name string) error { return syscall.Mkfifo(name, 0o600) },
	} {
		s.put("photos", "d/extra")
		dir := tree(t, "a")
		require.NoError(t, create(dir+"/odd"))
		require.Contains(t, s.run(8, "sync --delete", dir, "s3://photos/d").Err, "nothing was deleted")
		require.Equal(t, "deleted s3://photos/d/extra\n", s.run(0, "sync --delete --exclude odd", dir, "s3://photos/d").Out)
		require.Equal(t, []string{"d-sibling/a", "d/a", "d/odd/a"}, s.keys("photos"))
	}

	// Not even root can read a directory whose path is too long.
	dir := tree(t, "a")
	root, err := os.OpenRoot(dir)
	require.NoError(t, err)
	require.NoError(t, errors.Join(root.MkdirAll("odd/"+strings.Repeat(strings.Repeat("x", 200)+"/", 25), 0o700), root.Close()))
	require.Empty(t, s.run(8, "sync --delete --exclude * --include *a", dir, "s3://photos/d").Out)
	require.Empty(t, s.run(0, "sync --delete --exclude odd/*", dir, "s3://photos/d").Out)

	s.after("PUT", "d/b", s.writesObject("d/a", "fresh")).run(8, "sync --delete", tree(t, "b"), "s3://photos/d")
	require.Equal(t, []string{"d-sibling/a", "d/a", "d/b"}, s.keys("photos"))

	writer := s.asUser("writer", `{"Effect":"Allow","Action":["s3:ListBucket","s3:PutObject","s3:DeleteObject"],"Resource":"*"}`)
	writer.run(0, "sync --delete", tree(t, "c"), "s3://photos/d")
	require.Equal(t, []string{"d-sibling/a", "d/c"}, s.keys("photos"))
}

func TestInterruptedSyncAndMoveDeleteNothing(t *testing.T) {
	s := start(t, "extra")
	for name, line := range map[string]string{"a": "sync --delete ", "b": "mv -r "} {
		dir := tree(t, name)
		reached, ended := make(chan struct{}), make(chan struct{})
		cmd := s.after("PUT", name, func() error {
			close(reached)
			<-ended
			return nil
		}).command(line + dir + " s3://photos")
		require.NoError(t, cmd.Start())
		go func() {
			<-reached
			_ = cmd.Process.Signal(os.Interrupt)
		}()
		err := cmd.Wait()
		close(ended)
		require.Error(t, err)
		require.FileExists(t, dir+"/"+name)
		require.Subset(t, s.keys("photos"), []string{"extra", name})
	}
}

func TestMistakenMovesAndSyncsChangeNothing(t *testing.T) {
	s := start(t, "a", "d/a")
	s.run(0, "bucket photos --leading-slashes drop")
	s.run(0, "snapshot add photos old")
	dir := tree(t, "a", "b")
	for code, lines := range map[int][]string{
		0: {"mv -r --dryrun DIR @", "mv -r --dry-run @ DIR", "sync --delete --dryrun DIR @", "sync --delete --dryrun @ DIR", "cp -n DIR/a @"},
		1: {"sync --delete DIR @//d"},
		2: {
			"mv @/a @/a", "mv @/a @", "mv @/a @/d/a @/d/", "mv -r @/d @", "sync @ @/d", "sync @/d @/d/", "sync DIR DIR/x",
			"mv @/a @//a", "mv @//d//a @/d/", "mv -r @/d @//d/x", "sync --delete @/d @//",
			"mv @--old-s3alias/a @/b", "sync @--old-s3alias @", "mv @/a -", "mv @/a /dev/null", "mv - @/a", "sync DIR/a @", "sync @ DIR/a",
			"rm -r @ --include a", "mv -r @ DIR --include a", "rm -r @ --exclude=", "rm @/a --exclude a",
		},
		3: {"sync --delete DIR/x @", "sync --delete @/x DIR", "sync --delete @/a DIR", "sync --delete s3://nosuch DIR", "mv DIR/a s3://nosuch", "du @/x"},
		4: {"mv -n DIR/a @", "mv -n @/a DIR", "mv -n @/a @/d/"},
	} {
		for _, line := range lines {
			r := s.run(code, strings.NewReplacer("@", "s3://photos", "DIR", dir).Replace(line))
			t.Logf("minikv %s\n%s%s", line, r.Out, r.Err)
		}
	}
	require.Equal(t, map[string]string{"a": "a", "d/a": "d/a"}, s.contents("photos"))
	require.Equal(t, map[string]string{"a": "local", "b": "local"}, filesIn(t, dir))
}

func TestMoveKeepsASourceThatChanged(t *testing.T) {
	s := start(t, "a", "b", "c")
	dir := tree(t, "up")
	s.after("PUT", "up", writesFile(dir+"/up", "LOCAL")).run(4, "mv", dir+"/up", "s3://photos")
	s.after("GET", "a", s.writesObject("a", "A")).run(4, "mv s3://photos/a", dir)
	s.after("PUT", "copy", s.writesObject("b", "B")).run(4, "mv s3://photos/b s3://photos/copy")
	// The only HEAD of a recursive download comes just before the delete.
	s.after("HEAD", "c", s.writesObject("c", "C")).run(4, "mv -r --exclude * --include c s3://photos", dir)
	require.Equal(t, map[string]string{"a": "A", "b": "B", "c": "C", "copy": "b", "up": "local"}, s.contents("photos"))
	require.Equal(t, map[string]string{"a": "a", "c": "c", "up": "LOCAL"}, filesIn(t, dir))
}

func TestMoveLosesNothingToLinksAndCollisions(t *testing.T) {
	s := start(t, "../out", "/x", "x", "x/y", "link/a", "real/a", "marker/")
	dir := tree(t, "real/a", "x")
	require.NoError(t, os.Symlink("real", dir+"/link"))
	s.run(8, "mv -r s3://photos", dir)
	require.Equal(t, []string{"../out", "/x", "link/a", "x/y"}, s.keys("photos"))
	require.Equal(t, map[string]string{"real/a": "real/a", "x": "x"}, filesIn(t, dir))
	s.run(0, "mv s3://photos//x s3://photos/x")
	s.run(0, "mv s3://photos/x s3://photos//x")

	dir = tree(t, "a")
	require.NoError(t, errors.Join(os.Symlink("a", dir+"/b"), os.Symlink("b", dir+"/c"), os.Link(dir+"/a", dir+"/d")))
	s.run(0, "mv -r", dir, "s3://minikv")
	require.Equal(t, map[string]string{"a": "local", "b": "local", "c": "local", "d": "local"}, s.contents("minikv"))
	require.NoError(t, os.Remove(dir), "it is empty")

	dir = tree(t, "a", "saved")
	require.NoError(t, errors.Join(os.Symlink("a", dir+"/b"), os.Symlink("a", dir+"/c")))
	s.after("PUT", "new/b", func() error { return os.Rename(dir+"/saved", dir+"/b") }).run(4, "mv", dir+"/b", "s3://photos/new/")
	s.run(0, "mv s3://photos/new/b s3://photos/new/c")
	s.run(0, "sync --delete s3://photos/new", dir)
	require.Equal(t, map[string]string{"c": "local"}, filesIn(t, dir))
}

func TestNoClobberKeepsATargetThatAppearsMeanwhile(t *testing.T) {
	s := start(t, "a")
	dir := tree(t, "small")
	require.NoError(t, os.WriteFile(dir+"/large", make([]byte, 17<<20), 0o600))
	for key, source := range map[string]string{"small": dir + "/small", "large": dir + "/large", "copy": "s3://photos/a"} {
		r := s.after("HEAD", key, s.writesObject(key, "first")).run(0, "cp -n", source, "s3://photos/"+key)
		require.Equal(t, "kept the existing s3://photos/"+key+"\n", r.Out+r.Err)
	}
	dir = t.TempDir()
	s.after("GET", "a", writesFile(dir+"/a", "first")).run(4, "mv -n s3://photos/a", dir)
	s.run(0, "cp -n s3://photos/a", dir+"/b")
	require.Equal(t, map[string]string{"a": "first", "b": "a"}, filesIn(t, dir))
	require.Equal(t, map[string]string{"a": "a", "small": "first", "large": "first", "copy": "first"}, s.contents("photos"))
}

func TestGrowingFileIsUploadedAtItsFirstSize(t *testing.T) {
	s := start(t)
	name := tree(t, "log") + "/log"
	for command, code := range map[string]int{"cp": 0, "mv": 4} {
		require.NoError(t, os.Truncate(name, 17<<20))
		s.after("POST", command, func() error { return os.Truncate(name, 18<<20) }).run(code, command, name, "s3://photos/"+command)
		require.Contains(t, s.run(0, "ls -H photos/"+command).Out, "\t17.0 MiB\t")
		require.FileExists(t, name)
	}

	proxy := s.after("POST", "mc", func() error { return os.Truncate(name, 19<<20) }).env["MINIKV_S3_ENDPOINT"]
	alias := strings.Replace(proxy, "://", "://"+harness.RootUser+":"+harness.RootPassword+"@", 1)
	cmd := s.with("MC_HOST_m", alias).command("mv " + name + " m/photos/mc")
	cmd.Args[0] = "mc"
	out, err := cmd.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "changed while it was copied")
	require.FileExists(t, name)
}

func TestDuAddsUpFolders(t *testing.T) {
	s := start(t, "d/a", "d/bb", "d-sibling")
	require.Equal(t, "7\t2\ts3://photos/d\n3\t1\ts3://photos/d/a\n", s.run(0, "du photos/d photos/d/a").Out)
	require.Contains(t, s.run(0, "du -H --exclude d/*").Out, "9 B\t1\ts3://photos\n")
	s.run(3, "du photos/d-")
	s.run(0, "mb --versioning history")
	s.put("history", "a", "a")
	s.run(0, "mv s3://history/a s3://history/b")
	require.JSONEq(t, `{"path":"s3://history","size":3,"objects":3}`, s.run(0, "du history --versions --json").Out)
}

func TestMetadataFlagTakesAList(t *testing.T) {
	s := start(t, "a")
	s.run(0, `cp s3://photos/a s3://photos/b --metadata a=1,b=2 --metadata c=3,4 --metadata d=5\,e=6`)
	require.Contains(t, s.run(0, "stat --json photos/b").Out, `"x-amz-meta-a":"1","x-amz-meta-b":"2","x-amz-meta-c":"3,4","x-amz-meta-d":"5,e=6"`)
}

// onTerminal returns what a command shows. It must fail if and only if the user declines.
func (s shell) onTerminal(line, typed string) string {
	s.t.Helper()
	screen, terminal := harness.OpenTerminal(s.t)
	cmd := s.command(line)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
	_, err := screen.WriteString(typed)
	require.NoError(s.t, errors.Join(err, cmd.Start(), terminal.Close()))
	shown, _ := io.ReadAll(screen) // the read fails when the command ends
	require.Equal(s.t, typed == "n\n", cmd.Wait() != nil, "%s", shown)
	return string(shown)
}

func TestTerminalsHearOfReplacingAndEmptyingNeedsConsent(t *testing.T) {
	s := start(t, "a")
	const line = "cp s3://photos/a s3://photos/b"
	require.NotContains(t, s.onTerminal(line, ""), "replaced")
	require.Contains(t, s.onTerminal(line, ""), "(replaced)")
	require.Equal(t, "copied s3://photos/a to s3://photos/b\n", s.run(0, line).Out)
	require.Contains(t, s.onTerminal("rm -r photos/", "n\n"), "all objects in s3://photos (2).")
	require.Contains(t, s.run(2, "rm -r photos/").Err, "--yes")
	s.run(2, "rm -r photos --exclude *.log --include keep.log")
	s.run(2, "rm -r photos --exclude * --include *")
	s.onTerminal("rm -r photos --exclude a", "y\n")
	require.Equal(t, []string{"a"}, s.keys("photos"))
	s.onTerminal("rm -r --force photos", "")
	require.Empty(t, s.keys("photos"))
}

func TestSyncIgnoresTimes(t *testing.T) {
	s := start(t, "d/a")
	dir := t.TempDir()
	require.NoError(t, writesFile(dir+"/a", strings.ToUpper(s.run(0, "cat photos/d/a").Out))())
	later := s.with("MINIKV_S3_ENDPOINT", s.proxy(func(r *http.Response) error {
		body, err := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(bytes.ReplaceAll(body, []byte("<LastModified>20"), []byte("<LastModified>21"))))
		return err
	}))
	require.NotEmpty(t, later.run(0, "sync", dir, "s3://photos/d").Out)
	require.Empty(t, later.run(0, "sync --checksum", dir, "s3://photos/d").Out)
}

func TestSyncRollsBackWhateverTheEncryption(t *testing.T) {
	s := start(t)
	old, next := t.TempDir(), t.TempDir()
	for dir, fill := range map[string]string{old: "1", next: "2"} {
		require.NoError(t, errors.Join(writesFile(dir+"/small", fill)(), writesFile(dir+"/large", strings.Repeat(fill, 17<<20))()))
	}
	s.run(0, "mb sealed")
	_, err := s.AWS().PutBucketEncryption(t.Context(), &s3.PutBucketEncryptionInput{
		Bucket: new("sealed"), ServerSideEncryptionConfiguration: &types.ServerSideEncryptionConfiguration{Rules: []types.ServerSideEncryptionRule{
			{ApplyServerSideEncryptionByDefault: &types.ServerSideEncryptionByDefault{SSEAlgorithm: types.ServerSideEncryptionAwsKms}},
		}},
	})
	require.NoError(t, err)
	for _, bucket := range []string{"s3://photos", "s3://sealed"} {
		for _, dir := range []string{old, next, old} {
			require.Equal(t, 2, strings.Count(s.run(0, "sync", dir, bucket).Out, "copied"), bucket)
		}
		require.Equal(t, "1", s.run(0, "cat "+bucket+"/small").Out)
		require.Empty(t, s.with("XDG_CACHE_HOME", t.TempDir()).run(0, "sync", old, bucket).Out, "it needs no record")
	}
}

func TestMisspelledFiltersAndTargetsDeleteNothing(t *testing.T) {
	s := start(t, "cache/k")
	for _, filter := range []string{"--include *.jpg", "--exclude cache/", "--exclude ./cache/*"} {
		s.run(2, "sync --delete "+filter, t.TempDir(), "s3://photos")
	}
	s.run(2, "mv s3://photos/cache/k s3:/photos/new")
	require.Equal(t, []string{"cache/k"}, s.keys("photos"))
}
