//go:build e2e

package space

import (
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/vfs"
)

// smallDisk returns a data directory on a tmpfs of the given size.
func smallDisk(t *testing.T, size string) string {
	if os.Geteuid() != 0 {
		t.Skip("needs root, to mount a small file system")
	}
	return filepath.Join(harness.SmallDisk(t, size), "data")
}

func TestSmallStoreTakesLittleSpace(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	n := harness.Start(t, harness.Options{Data: data})
	fill(t, n, mib, []int{100, 3000, 20_000, 500_000})
	n.Kill()
	var used int64
	require.NoError(t, filepath.Walk(data, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			used += vfs.Allocated(info)
		}
		return err
	}))
	require.LessOrEqual(t, used, int64(32*mib))
}

func TestObjectThatCannotFitCostsNoHistory(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Data: smallDisk(t, "100m")})
	c := fill(t, n, mib, []int{mib})
	require.Zero(t, n.CLI(t, "rm", "s3://"+c.bucket+"/0").Code)
	_, err := c.client.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &c.bucket, Key: new("large"), Body: harness.Repeat(noise, 200*mib)},
		func(o *s3.Options) {
			o.HTTPClient = &http.Client{Transport: &http.Transport{ExpectContinueTimeout: time.Minute}}
		})
	harness.RequireStatus(t, err, http.StatusInsufficientStorage, "InsufficientStorage")
	require.Regexp(t, `lacks space for at least 1[23]\d MiB.*volume\.reserve`, err.Error())
	require.Zero(t, n.CLI(t, "undelete", "--yes", "s3://"+c.bucket+"/0").Code)
	c.check()
}
