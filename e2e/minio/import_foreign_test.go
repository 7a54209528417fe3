//go:build e2e

package minio

import (
	"encoding/json"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testenv"
)

// startVersityGW starts VersityGW, which e2e/versitygw builds.
func startVersityGW(t *testing.T) *harness.Node {
	t.Helper()
	bin := testenv.Need(t, "versitygw")
	addr := harness.FreePort(t)
	cmd := exec.Command(bin, t.TempDir(), addr)
	cmd.Env = []string{"ROOT_ACCESS_KEY=" + harness.RootUser, "ROOT_SECRET_KEY=" + harness.RootPassword}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	harness.Eventually(t, time.Minute, "the other server", func() error {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			err = c.Close()
		}
		return err
	})
	return &harness.Node{S3: "http://" + addr}
}

// portableProperties is what of an object any S3 server shows.
func portableProperties(t *testing.T, c *s3.Client, bucket string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for key, text := range visibleProperties(t, c, bucket) {
		var fields []any
		require.NoError(t, json.Unmarshal([]byte(text), &fields))
		// Neither the storage class, which is a name here, nor a checksum that the other
		// server does not have.
		tags, _ := fields[11].([]any) // a set: each answer has its own order
		slices.SortFunc(tags, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		all[key] = fmt.Sprint(fields[0], fields[1], fields[3:10], tags)
	}
	return all
}
