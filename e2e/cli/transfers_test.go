//go:build e2e

package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// editingResponses returns a shell whose responses pass through edit.
func (s shell) editingResponses(edit func(*http.Response) error) shell {
	return s.with("MINIKV_S3_ENDPOINT", s.proxy(edit))
}

// stalling returns a shell that never gets the bodies of the responses that match.
func (s shell) stalling(matches func(*http.Request) bool) shell {
	return s.editingResponses(func(r *http.Response) error {
		if !matches(r.Request) {
			return nil
		}
		defer r.Body.Close()
		stalled, w := io.Pipe()
		context.AfterFunc(r.Request.Context(), func() { _ = w.Close() })
		r.Body = stalled
		return nil
	})
}

func getOf(key string) func(*http.Request) bool {
	return func(r *http.Request) bool { return r.Method == http.MethodGet && r.URL.Path == "/photos/"+key }
}

func awaitPartial(t *testing.T, dir string) (name string) {
	require.Eventually(t, func() bool {
		parts, err := filepath.Glob(dir + "/*.part.minio")
		name = strings.Join(parts, "")
		return err == nil && len(parts) == 1
	}, time.Minute, 10*time.Millisecond)
	return name
}

func TestPartialDownloadsAreNeverUploadedAndRemovedOnceAbandoned(t *testing.T) {
	s := start(t, "video")
	dir := t.TempDir()
	download := s.stalling(getOf("video")).command("sync s3://photos " + dir)
	require.NoError(t, download.Start())
	partial := awaitPartial(t, dir)
	s.run(0, "sync --delete s3://photos", dir)
	require.FileExists(t, partial, "its download is still running")
	require.NoError(t, download.Process.Kill())
	require.Error(t, download.Wait())

	require.NoError(t, writesFile(dir+"/notes.part.minio", "a user's file")())
	for _, line := range []string{"cp -r", "sync", "mv -r"} {
		require.Contains(t, s.run(0, line, dir, "s3://photos").Err, "is an unfinished download", line)
	}
	s.run(1, "cp", partial, "s3://photos")
	require.Equal(t, []string{"notes.part.minio", "video"}, s.keys("photos"))
	require.Contains(t, s.run(0, "sync --dry-run s3://photos", dir).Err, "would remove")
	require.Contains(t, s.run(0, "sync s3://photos", dir).Err, "an interrupted download had left")
	require.Equal(t, []string{"notes.part.minio", "video"}, namesIn(t, dir))

	s.put("photos", filepath.Base(partial))
	s.run(8, "mv -r s3://photos", dir)
	require.Equal(t, []string{filepath.Base(partial)}, s.keys("photos"))
}

func TestClosedOutputLeavesNoPartialDownload(t *testing.T) {
	s := start(t, "quick", "video")
	dir := t.TempDir()
	release := make(chan struct{})
	cmd := s.stalling(func(r *http.Request) bool {
		if getOf("quick")(r) {
			<-release
		}
		return getOf("video")(r)
	}).command("sync s3://photos " + dir)
	out, err := cmd.StdoutPipe()
	require.NoError(t, errors.Join(err, cmd.Start(), out.Close()))
	awaitPartial(t, dir)
	close(release)
	require.ErrorContains(t, cmd.Wait(), syscall.SIGPIPE.String())
	require.Equal(t, []string{"quick"}, namesIn(t, dir))
}

func TestSyncNoticesARenamedFolder(t *testing.T) {
	s := start(t)
	const large = 2 << 20
	top := t.TempDir()
	for _, name := range []string{"site/live", "site/next", "site/next2", "other/live"} {
		require.NoError(t, os.MkdirAll(top+"/"+name+"/deep", 0o700))
		require.NoError(t, writesFile(top+"/"+name+"/deep/small", fmt.Sprintf("%-20s", name))())
		require.NoError(t, writesFile(top+"/"+name+"/large", fmt.Sprintf("%-20s", name)+strings.Repeat("x", large))())
	}
	// Times count only if they are more than two seconds apart, and objects have whole seconds.
	harness.Pause(t.Context(), 3500*time.Millisecond)
	for _, folder := range []string{"a", "b", "c"} {
		s.run(0, "sync", top+"/site", "s3://photos/"+folder)
	}
	requireLive := func(folder, want string, keys ...string) {
		t.Helper()
		s.run(0, "sync --delete", top+"/site", "s3://photos/"+folder)
		for _, key := range keys {
			require.Equal(t, want, strings.TrimSpace(s.run(0, "cat photos/"+folder+"/live/"+key).Out[:20]), key)
		}
		require.Empty(t, s.run(0, "sync --delete", top+"/site", "s3://photos/"+folder).Out)
	}
	require.NoError(t, errors.Join(os.RemoveAll(top+"/site/live"), os.Rename(top+"/site/next", top+"/site/live")))
	requireLive("a", "site/next", "deep/small", "large")

	// A new file hides the rename.
	require.NoError(t, errors.Join(os.RemoveAll(top+"/site/live"), os.Rename(top+"/site/next2", top+"/site/live")))
	require.NoError(t, writesFile(top+"/site/live/new", "")())
	requireLive("b", "site/next2", "deep/small")

	require.NoError(t, errors.Join(os.RemoveAll(top+"/site"), os.Rename(top+"/other", top+"/site")))
	requireLive("c", "other/live", "deep/small", "large")
}

func TestUploadsDoNotHoldFilesInMemory(t *testing.T) {
	s := start(t)
	dir := t.TempDir()
	for i := range 12 {
		name := fmt.Sprint(dir, "/", i)
		require.NoError(t, errors.Join(writesFile(name, name)(), os.Truncate(name, int64(i+10)<<20)))
	}
	// The peak that wait4 reports includes that of the test, from which the command was forked.
	cmd := s.command("sync " + dir + " s3://photos")
	out, err := cmd.StdoutPipe()
	require.NoError(t, errors.Join(err, cmd.Start()))
	peak := 0
	for buffer := make([]byte, 4096); err == nil; _, err = out.Read(buffer) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid)) // it may have ended
		if _, rest, found := bytes.Cut(status, []byte("VmHWM:")); found {
			_, err := fmt.Sscan(string(rest), &peak)
			require.NoError(t, err)
		}
	}
	require.NoError(t, cmd.Wait())
	require.Positive(t, peak)
	require.Less(t, peak>>10, 128, "MiB")
	require.Empty(t, s.run(0, "sync --checksum", dir, "s3://photos").Out, "the ETags are those of 8 MiB parts")
}

func TestFileThatIsRewrittenDuringItsUploadIsNotMixed(t *testing.T) {
	s := start(t)
	for command, code := range map[string]int{"cp -r": 0, "sync": 0, "mv -r": 4} {
		key, dir := strings.Fields(command)[0], t.TempDir()
		contents := func(fill string) string { return strings.Repeat(fill, 17<<20) }
		require.NoError(t, writesFile(dir+"/"+key, contents("a"))())
		s.after("PUT", key, writesFile(dir+"/"+key, contents("b"))).run(code, command+" --parallel 1", dir, "s3://photos")
		require.FileExists(t, dir+"/"+key)
		if code == 0 {
			require.True(t, s.run(0, "cat photos/"+key).Out == contents("b"), command)
		}
	}
	require.Equal(t, []string{"cp", "sync"}, s.keys("photos"))
}

// intercepting returns a shell whose requests go to handle, which may pass them to the store.
func (s shell) intercepting(handle func(w http.ResponseWriter, r *http.Request, store http.Handler)) shell {
	store := s.reverseProxy()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, store) }))
	s.t.Cleanup(server.Close)
	return s.with("MINIKV_S3_ENDPOINT", server.URL)
}

func TestFileThatChangesAfterItsRequestIsSignedIsSentAgain(t *testing.T) {
	s := start(t)
	const size = 15 << 20 // one request, whose body does not fit into the socket's buffers
	name, longer := t.TempDir()+"/log", strings.Repeat("b", size+1)
	require.NoError(t, writesFile(name, strings.Repeat("a", size))())
	var puts atomic.Int64
	s.intercepting(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodPut && puts.Add(1) == 1 {
			assert.NoError(t, overwriteInPlace(name, longer))
		}
		store.ServeHTTP(w, r)
	}).run(0, "cp", name, "s3://photos")
	require.EqualValues(t, 2, puts.Load())
	require.True(t, s.run(0, "cat photos/log").Out == longer)
}

// A program that truncates a file and writes it again makes it look like one that only grows.
func TestHalfRewrittenFileIsNotUploaded(t *testing.T) {
	s := start(t)
	const size = 15 << 20 // one request, whose body does not fit into the socket's buffers
	name, whole := t.TempDir()+"/dump", strings.Repeat("b", size)
	require.NoError(t, writesFile(name, strings.Repeat("a", size))())
	var puts atomic.Int64
	s.intercepting(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		if r.Method == http.MethodPut && puts.Add(1) == 1 {
			assert.NoError(t, writesFile(name, whole[:size-1])())
		} else if puts.Load() == 2 {
			assert.NoError(t, overwriteInPlace(name, whole))
		}
		store.ServeHTTP(w, r)
	}).run(0, "cp", name, "s3://photos")
	require.Equal(t, size, len(s.run(0, "cat photos/dump").Out))
}

// overwriteInPlace does not truncate the file, so a concurrent reader never finds it shorter.
func overwriteInPlace(name, text string) error {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

func TestFailedUploadIsAbortedOrNamed(t *testing.T) {
	s := start(t)
	dir := tree(t, "large")
	require.NoError(t, os.Truncate(dir+"/large", 17<<20))
	refusing := func(methods ...string) shell {
		return s.intercepting(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			if !slices.Contains(methods, r.Method) {
				store.ServeHTTP(w, r)
				return
			}
			_, _ = io.Copy(io.Discard, r.Body) // The client cancels its other parts.
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		})
	}
	unfinished := func() int {
		out, err := s.AWS().ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: new("photos")})
		require.NoError(t, err)
		return len(out.Uploads)
	}
	const warning = `the unfinished upload to "s3://photos/large" stays on the server`

	require.NotContains(t, refusing("PUT").run(6, "cp", dir+"/large", "s3://photos").Err, warning)
	require.Zero(t, unfinished())
	require.Contains(t, refusing("PUT", "DELETE").run(6, "cp", dir+"/large", "s3://photos").Err, warning)
	require.Equal(t, 1, unfinished())
}

func TestParallelLimitsTheRequests(t *testing.T) {
	s := start(t)
	dir := tree(t, strings.Split("abcdefghijkl", "")...)
	for _, want := range []int64{1, 12} {
		var running, peak atomic.Int64
		s.editingResponses(func(r *http.Response) error {
			if r.Request.Method != http.MethodPut {
				return nil
			}
			defer running.Add(-1)
			now := running.Add(1)
			if now >= want {
				peak.Store(max(now, peak.Load()))
			}
			for peak.Load() < want && r.Request.Context().Err() == nil {
				harness.Pause(r.Request.Context(), time.Millisecond)
			}
			return nil
		}).run(0, "cp -r --parallel", fmt.Sprint(want), dir, "s3://photos")
		require.Equal(t, want, peak.Load())
	}
	s.run(2, "cp -r --parallel 0", dir, "s3://photos")
}

func TestBandwidthIsLimitedAndProgressIsTrue(t *testing.T) {
	s := start(t)
	dir := t.TempDir()
	for i := range 20 {
		require.NoError(t, os.WriteFile(fmt.Sprint(dir, "/", i), harness.Noise(uint64(i), 512<<10), 0o600))
	}
	require.NoError(t, os.Symlink("0", dir+"/link"))
	for _, line := range []string{"mv -r " + dir + " s3://photos", "sync s3://photos " + dir} {
		begun := time.Now()
		shown := s.onTerminal(line+" --bandwidth 5MiB/s", "")
		require.Greater(t, time.Since(begun), 2*time.Second)
		require.Regexp(t, `% .* of 10.5 MiB`, shown)
		require.NotRegexp(t, `% [^\r]* of (\d|\d\d\d)\.\d .iB`, shown)
		require.Regexp(t, `(moved|copied) 21 objects \(10.5 MiB\) in \d`, shown)
	}
	require.NoError(t, writesFile(dir+"/extra", "")())
	require.Regexp(t, `copied 0 objects in \S+; 21 unchanged, 1 deleted`, s.onTerminal("sync --delete s3://photos "+dir, ""))
	require.Empty(t, s.run(0, "sync s3://photos", dir).Err, "scripts get no summary")
	s.run(2, "sync --bandwidth fast s3://photos", dir)
}

func TestSlowListingsShowProgress(t *testing.T) {
	s := start(t, "a")
	slow := s.stalling(func(r *http.Request) bool { return r.URL.Path == "/photos" && r.URL.Query().Has("list-type") })
	for _, line := range []string{"du photos --depth 1", "sync " + t.TempDir() + " s3://photos", "rm -r photos"} {
		cmd := slow.command(line)
		screen := slow.startOnTerminal(cmd)
		for shown := ""; !strings.Contains(shown, "listing"); {
			var err error
			shown, err = screen.ReadString('\r')
			require.NoError(t, err, line)
		}
		require.NoError(t, cmd.Process.Signal(os.Interrupt))
		require.Error(t, cmd.Wait())
	}
}

func TestCacheControlIsStored(t *testing.T) {
	s := start(t)
	dir := tree(t, "small", "large")
	require.NoError(t, os.Truncate(dir+"/large", 17<<20))
	s.run(0, "sync --cache-control max-age=60", dir, "s3://photos")
	s.run(0, "cp --cache-control no-store s3://photos/small s3://photos/copy")
	for key, want := range map[string]string{"small": "max-age=60", "large": "max-age=60", "copy": "no-store"} {
		require.Contains(t, s.run(0, "stat photos/"+key).Out, want)
	}
	s.run(2, "cp --cache-control no-store s3://photos/small", dir)
}
