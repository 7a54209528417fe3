// Package s3server runs minikv, MinIO and other S3 servers as processes that a test can kill and
// restart.
package s3server

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// Server is a remote S3 server that a test can kill and restart with the same data.
type Server struct {
	*harness.Node
	Kill, Run func()
}

// Minikv starts the binary under test.
func Minikv(t *testing.T) Server {
	n := harness.Start(t, harness.Options{})
	return Server{n, n.Kill, n.Run}
}

// MinIO starts a MinIO server that has a KMS key.
func MinIO(t *testing.T) Server { return MinIOWith(t) }

// MinIOWith is like MinIO, with additional environment variables.
func MinIOWith(t *testing.T, env ...string) Server {
	addr := harness.FreePort(t)
	s := Start(t, addr, append(env,
		"HOME="+t.TempDir(), "MINIO_ROOT_USER="+harness.RootUser, "MINIO_ROOT_PASSWORD="+harness.RootPassword,
		"MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off", "MINIO_BROWSER=off", "MINIO_KMS_SECRET_KEY=test:"+strings.Repeat("A", 43)+"=",
	), testenv.Need(t, "minio"), "server", t.TempDir(), "--quiet", "--address", addr, "--console-address", harness.FreePort(t))
	harness.AwaitMinIO(t, s.S3)
	run := s.Run
	s.Run = func() {
		run()
		harness.AwaitMinIO(t, s.S3)
	}
	return s
}

// VersityGW starts the server that e2e/tools/versitygw builds.
func VersityGW(t *testing.T) Server {
	addr := harness.FreePort(t)
	return Start(t, addr, []string{"ROOT_ACCESS_KEY=" + harness.RootUser, "ROOT_SECRET_KEY=" + harness.RootPassword},
		testenv.Need(t, "versitygw"), t.TempDir(), addr)
}

// Start runs a program, and waits until it answers S3 requests at addr.
func Start(t *testing.T, addr string, env []string, program string, args ...string) Server {
	var cmd *exec.Cmd
	s := Server{Node: &harness.Node{S3: "http://" + addr}}
	s.Kill = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	s.Run = func() {
		cmd = exec.Command(program, args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = env, t.Output(), t.Output()
		require.NoError(t, cmd.Start())
		harness.Eventually(t, 3*time.Minute, program, func() error {
			_, err := s.AWS().ListBuckets(t.Context(), &s3.ListBucketsInput{})
			return err
		})
	}
	t.Cleanup(func() {
		if cmd != nil && cmd.Process != nil {
			s.Kill()
		}
	})
	s.Run()
	return s
}
