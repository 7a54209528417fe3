//go:build e2e

package cli

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestDownloadsStayInsideTheirTarget(t *testing.T) {
	skipped := []string{"../escaped", "/absolute", "x/../good", "x//y", "out/secret", "file/below"}
	s := start(t, append(skipped, "good", "empty/", "link", "file")...)
	dir := tree(t, "outside/secret", "target/file")
	require.NoError(t, os.Symlink("../outside", dir+"/target/out"))
	require.NoError(t, os.Symlink("../outside/secret", dir+"/target/link"))
	r := s.run(8, "cp -r s3://photos", dir+"/target")
	for _, key := range skipped {
		require.Contains(t, r.Err, "s3://photos/"+key+": ")
	}
	require.Equal(t, map[string]string{"outside/secret": "local", "target/file": "file", "target/good": "good", "target/link": "link"}, filesIn(t, dir))
	require.DirExists(t, dir+"/target/empty")
	replaced, err := os.Stat(dir + "/target/file")
	require.NoError(t, err)
	require.EqualValues(t, 0o600, replaced.Mode())

	s.run(0, "cp s3://photos/x/../good", dir+"/named")
	require.Equal(t, "x/../good", filesIn(t, dir)["named"])
	s.run(0, "mb copy")
	s.run(0, "cp -r s3://photos s3://copy")
	require.Equal(t, s.keys("photos"), s.keys("copy"))
}

func TestUploadsNameWhatTheySkip(t *testing.T) {
	s := start(t)
	dir := tree(t, "good", "latin\xe4", "folder\xe4/a")
	require.NoError(t, errors.Join(os.Symlink(".", dir+"/loop"), os.Symlink("nowhere", dir+"/broken"), syscall.Mkfifo(dir+"/pipe", 0o600)))
	r := s.run(8, "cp -r", dir, "s3://photos")
	for _, name := range []string{"/loop", "/broken", "/pipe", "/latin", "/folder"} {
		require.Contains(t, r.Err, name)
	}
	require.Equal(t, []string{"good"}, s.keys("photos"))
	s.run(0, "quota set photos 6B")
	s.run(7, "cp", dir+"/good", "s3://photos/more")
}

func TestBrokenDownloadResumesOrKeepsTheFile(t *testing.T) {
	s := start(t, "unchanged", "replaced")
	// The proxy ends each download after three bytes.
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		FlushInterval: -1,
		Rewrite:       func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(s.S3, "://") },
		ModifyResponse: func(r *http.Response) error {
			if r.Request.Method != http.MethodGet || r.StatusCode >= 300 || r.Header.Get("ETag") == "" {
				return nil
			}
			defer r.Body.Close()
			b, err := io.ReadAll(io.LimitReader(r.Body, 3))
			r.Body = io.NopCloser(bytes.NewReader(b))
			if strings.HasSuffix(r.Request.URL.Path, "replaced") {
				return harness.PutKey(t.Context(), s.AWS(), "photos", "replaced", []byte("REPLACED"))
			}
			return err
		},
	})
	defer proxy.Close()
	dir := tree(t, "unchanged", "replaced")
	require.Contains(t, s.run(8, "cp -r s3://photos", dir, "--endpoint", proxy.URL).Err, "s3://photos/replaced: ")
	require.Equal(t, map[string]string{"unchanged": "unchanged", "replaced": "local"}, filesIn(t, dir))
}

func TestStreamsShowProgressAndCanBeInterrupted(t *testing.T) {
	s := start(t)
	data := harness.Noise(1, 20<<20)
	cmd := s.command("cp - s3://photos/big")
	cmd.Stdin = bytes.NewReader(data)
	require.NoError(t, cmd.Run())

	cmd = s.command("cp - s3://photos/big")
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	screen := s.startOnTerminal(cmd)
	_, err = in.Write(make([]byte, len(data)))
	for shown := ""; err == nil && !strings.Contains(shown, "20.0 MiB"); {
		shown, err = screen.ReadString('\r')
	}
	require.NoError(t, err)
	require.NoError(t, cmd.Process.Signal(os.Interrupt))
	require.Error(t, cmd.Wait())
	uploads, err := s.AWS().ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: new("photos")})
	require.NoError(t, err)
	require.Empty(t, uploads.Uploads)
	require.True(t, string(data) == s.run(0, "cat photos/big").Out)
}
