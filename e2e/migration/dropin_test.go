//go:build e2e

package migration

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// deployment describes how a compose file, a Helm chart or a CI workflow uses the images
// minio/minio, bitnami/minio and minio/mc.
type deployment struct {
	name    string
	env     string            // the server's environment variables, separated by spaces
	files   map[string]string // contents of the mounted files, by path
	command string            // the server's entry point and arguments, as a shell command
	// health is a command that is repeated until it succeeds. If it is empty, the readiness endpoint
	// is polled.
	health     string
	execScript string // run in the server's container once the server is healthy
	setup      string // script that runs in a second container
	setupEnv   string // environment variables of the setup script
	bucket     string // the bucket that the application uses
	key        string // the application's access key; minioadmin if empty
	secret     string
	wantLog    string // text that the server's log must contain
	refused    bool   // if true, the server must exit with an error
	// check, if not nil, makes additional assertions with the application's client.
	check func(t *testing.T, app *s3.Client, r *sandbox)
}

// TestDropInReplacementForMinIO checks that deployments that were written for MinIO work when the
// minikv binary is installed under the names minio, mc, curl and docker-entrypoint.sh. Each case
// represents many public compose files, charts and workflows.
func TestDropInReplacementForMinIO(t *testing.T) {
	t.Parallel()
	for _, s := range deployments {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.run(t)
		})
	}
}

// sandbox simulates containers without Docker. A temporary directory is their root file system, and
// free loopback ports replace MinIO's ports.
type sandbox struct {
	t       *testing.T
	dir     string
	s3      string // host:port of the S3 API
	console string // host:port of the console
	// rewriter replaces the paths and ports of a container with those of the sandbox.
	rewriter *strings.Replacer

	bucket string // the bucket that the application uses
}

// containerDirs lists the absolute paths in containers that the sandbox maps into its own
// directory.
var containerDirs = []string{"/data", "/export", "/storage", "/minio_data", "/config", "/policies", "/certs", "/secrets", "/seed", "/tmp"}

func newSandbox(t *testing.T) *sandbox {
	r := &sandbox{t: t, dir: t.TempDir(), s3: harness.FreePort(t), console: harness.FreePort(t)}
	binary, err := filepath.Abs(harness.Binary(t))
	require.NoError(t, err)
	for _, d := range []string{"bin", "home", "tmp"} {
		require.NoError(t, os.Mkdir(filepath.Join(r.dir, d), 0o755))
	}
	for _, name := range []string{"minikv", "minio", "mc", "curl", "docker-entrypoint.sh"} {
		require.NoError(t, os.Symlink(binary, filepath.Join(r.dir, "bin", name)))
	}
	names := []string{"minio:9000", r.s3, "localhost:9000", r.s3, ":9000", r.s3, "localhost:9001", r.console, ":9001", r.console, "/usr/bin/", r.dir + "/bin/"}
	for _, m := range containerDirs {
		names = append(names, m, r.dir+m)
	}
	r.rewriter = strings.NewReplacer(names...)
	return r
}

// container returns a command that runs a shell line as if in a container with the given
// environment variables.
func (r *sandbox) container(ctx context.Context, env, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-c", r.rewriter.Replace(line))
	cmd.Dir = r.dir
	// MINIO_ADDRESS applies only if the command has no --address flag.
	cmd.Env = []string{"PATH=" + r.dir + "/bin:/usr/bin:/bin", "HOME=" + r.dir + "/home", "MINIO_ADDRESS=" + r.s3,
		"MINIKV_REST=127.0.0.1:0"}
	for pair := range strings.FieldsSeq(r.rewriter.Replace(env)) {
		cmd.Env = append(cmd.Env, pair)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 10 * time.Second
	return cmd
}

func (r *sandbox) do(env, line string) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	out, err := r.container(ctx, env, line).CombinedOutput()
	require.NoError(r.t, err, "%s\n%s", line, out)
}

type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *syncBuffer) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *syncBuffer) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

func (s *deployment) run(t *testing.T) {
	r := newSandbox(t)
	r.bucket = s.bucket
	for name, text := range s.files {
		name = r.rewriter.Replace(name)
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		require.NoError(t, os.WriteFile(name, []byte(r.rewriter.Replace(text)), 0o644))
	}
	var log syncBuffer
	server := r.container(t.Context(), s.env, "exec "+s.command)
	server.Stdout, server.Stderr = &log, &log
	require.NoError(t, server.Start())
	ended := make(chan error, 1)
	go func() { ended <- server.Wait() }()
	if s.refused {
		require.Error(t, <-ended, log.String())
		require.Contains(t, log.String(), s.wantLog)
		return
	}
	defer func() {
		_ = syscall.Kill(-server.Process.Pid, syscall.SIGTERM)
		// A wrapping shell is itself terminated by the signal, so its exit status is not 0.
		if err := <-ended; err != nil && !strings.Contains(s.command, "sh -c") {
			t.Errorf("the server ended with %v", err)
		}
		if t.Failed() {
			t.Log(log.String())
		}
	}()
	health := s.health
	if health == "" {
		health = "curl -fsS http://localhost:9000/minio/health/ready"
	}
	harness.Eventually(t, time.Minute, health, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		select {
		case err := <-ended:
			ended <- err
			t.Fatalf("the server ended: %v\n%s", err, log.String())
		default:
		}
		out, err := r.container(ctx, s.env, health).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w %s", err, out)
		}
		return nil
	})
	if s.execScript != "" {
		r.do(s.env, s.execScript)
	}
	if s.setup != "" {
		r.do(s.setupEnv, s.setup)
	}
	harness.AwaitText(t, log.String, s.wantLog)
	r.actAsApplication(s)
}

// actAsApplication sends the typical first requests of an application: an upload, a download, a
// listing and a presigned GET. It then calls the deployment's check function.
func (r *sandbox) actAsApplication(s *deployment) {
	t, key, secret := r.t, s.key, s.secret
	if key == "" {
		key, secret = "minioadmin", "minioadmin"
	}
	node := &harness.Node{S3: "http://" + r.s3}
	app := node.AWSAs(key, secret)
	ctx, name := t.Context(), aws.String("a folder/first.txt")
	harness.Eventually(t, time.Minute, "the bucket "+s.bucket, func() error {
		_, err := app.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &s.bucket})
		return err
	})
	_, err := app.PutObject(ctx, &s3.PutObjectInput{Bucket: &s.bucket, Key: name, Body: strings.NewReader("text"), ContentType: aws.String("text/plain")})
	require.NoError(t, err)
	require.Equal(t, "text", string(harness.Get(t, app, s.bucket, *name)))
	list, err := app.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: aws.String("a folder/")})
	require.NoError(t, err)
	require.Len(t, list.Contents, 1)
	link, err := s3.NewPresignClient(app).PresignGetObject(ctx, &s3.GetObjectInput{Bucket: &s.bucket, Key: name})
	require.NoError(t, err)
	require.Equal(t, "text", fetch(t, link.URL))
	if s.check != nil {
		s.check(t, app, r)
	}
}

// fetch sends a GET without credentials, and returns the response body. It returns "" if the status
// is not 200.
func fetch(t *testing.T, address string) string {
	a, err := http.Get(address)
	require.NoError(t, err)
	defer a.Body.Close()
	if a.StatusCode != http.StatusOK {
		return ""
	}
	b, err := io.ReadAll(a.Body)
	require.NoError(t, err)
	return string(b)
}
