//go:build e2e

package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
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

func (s shell) reverseProxy() *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		FlushInterval: -1,
		Rewrite:       func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(s.S3, "://") },
	}
}

// proxy returns the URL of a proxy of the S3 API that changes its responses.
func (s shell) proxy(modify func(*http.Response) error) string {
	proxy := s.reverseProxy()
	proxy.ModifyResponse = modify
	server := httptest.NewServer(proxy)
	s.t.Cleanup(server.Close)
	return server.URL
}

func TestBrokenDownloadResumesOrKeepsTheFile(t *testing.T) {
	s := start(t, "unchanged", "replaced")
	// The proxy ends each download after three bytes.
	proxy := s.proxy(func(r *http.Response) error {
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
	})
	dir := tree(t, "unchanged", "replaced")
	require.Contains(t, s.run(8, "cp -r s3://photos", dir, "--endpoint", proxy).Err, "s3://photos/replaced: ")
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

// The writer of the pipe is slow, and ends just before the reader gets its signal.
func TestInterruptedPipelineStoresNothing(t *testing.T) {
	// The signal must arrive within 250 ms of the end of the stream.
	s := startSerial(t, harness.Options{})
	for _, line := range []string{"cp - s3://minikv/a", "cp /dev/stdin s3://minikv/b", "put c"} {
		cmd := s.command(line)
		in, err := cmd.StdinPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		// The data exceeds the pipe's buffer, so the pauses begin when the command is reading.
		writer := exec.CommandContext(t.Context(), "sh", "-c", `head -c 100000 /dev/zero; sleep 0.3; exec >&-; sleep 0.05; kill $0`, fmt.Sprint(cmd.Process.Pid))
		writer.Stdout = in
		require.NoError(t, errors.Join(writer.Start(), in.Close(), writer.Wait()))
		if cmd.Wait() == nil {
			t.Errorf("minikv %s succeeded", line)
		}
	}
	require.Empty(t, s.keys("minikv"))
}

func TestPartialDownloadIsPrivateAndRemovedOnHangup(t *testing.T) {
	s := start(t, "secret")
	dir := tree(t, "secret")
	// A command would inherit an ignored SIGHUP (nohup), but does not inherit a handler.
	_, stop := signal.NotifyContext(t.Context(), syscall.SIGHUP)
	cmd := s.stalling(getOf("secret")).command("cp s3://photos/secret " + dir)
	defer stop()
	require.NoError(t, cmd.Start())
	part, err := os.Stat(awaitPartial(t, dir))
	require.NoError(t, err)
	if part.Mode() != 0o600 {
		t.Errorf("the partial file has the mode %s", part.Mode())
	}
	require.NoError(t, cmd.Process.Signal(syscall.SIGHUP))
	require.Error(t, cmd.Wait())
	require.Equal(t, map[string]string{"secret": "local"}, filesIn(t, dir))
}

func TestConcurrentDownloadsShareNewDirectories(t *testing.T) {
	s := start(t)
	for i := range 120 {
		s.put("photos", fmt.Sprintf("%d/%s%d/", i/4, strings.Repeat("d/", 20), i))
	}
	for range 10 {
		s.run(0, "cp -rq s3://photos", t.TempDir())
	}
}

func TestLargeCopyStaysEncrypted(t *testing.T) {
	s := start(t, "plain")
	_, err := s.AWS().PutObject(t.Context(), &s3.PutObjectInput{Bucket: new("photos"), Key: new("secret"), Body: strings.NewReader("x"), ServerSideEncryption: "AES256"})
	require.NoError(t, err)
	// The proxy makes each object seem too large for CopyObject.
	large := s.with("MINIKV_S3_ENDPOINT", s.proxy(func(r *http.Response) error {
		if r.Request.Method == http.MethodHead {
			r.Header.Set("Content-Length", "6000000000")
		}
		return nil
	}))
	large.run(0, "cp s3://photos/plain s3://photos/secret s3://photos/copy/")
	require.Contains(t, s.run(0, "stat photos/copy/secret").Out, "AES256")
	require.NotContains(t, s.run(0, "stat photos/copy/plain").Out, "AES256")

	_, err = s.AWS().PutBucketEncryption(t.Context(), &s3.PutBucketEncryptionInput{
		Bucket: new("photos"),
		ServerSideEncryptionConfiguration: &types.ServerSideEncryptionConfiguration{Rules: []types.ServerSideEncryptionRule{
			{ApplyServerSideEncryptionByDefault: &types.ServerSideEncryptionByDefault{SSEAlgorithm: "aws:kms"}},
		}},
	})
	require.NoError(t, err)
	large.run(0, "cp s3://photos/secret s3://photos/copy/")
	require.Contains(t, s.run(0, "stat photos/copy/secret").Out, "aws:kms")
}
