//go:build e2e && long

package space

import (
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestTinyVolume fills a volume of 100 MiB, and checks I11 there.
func TestTinyVolume(t *testing.T) {
	t.Parallel()
	for _, size := range []int{4096, 30_000, mib, 10 * mib} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			data := smallDisk(t, "100m")
			n := harness.Start(t, harness.Options{Data: data})
			c := fill(t, n, 60*mib, []int{size})
			// A compaction can fill the disk for a moment. It is full if the next write fails too.
			var refusal, next error
			for i := 0; refusal == nil || next == nil; i++ {
				refusal = next
				next = harness.PutKey(t.Context(), c.client, c.bucket, fmt.Sprint("more/", i), noise[:mib])
				if next != nil {
					harness.RequireStatus(t, next, http.StatusInsufficientStorage, "InsufficientStorage")
				}
			}
			require.Regexp(t, `needs [\d.]+ \w+ more free space.*volume\.reserve`, refusal.Error())

			n.Kill()
			require.Error(t, os.WriteFile(data+".other", make([]byte, 100*mib), 0o600))
			n.Run()
			c.check()
			require.NoError(t, c.eachObject(func(i int) error {
				_, err := c.client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &c.bucket, Key: new(fmt.Sprint(i))})
				return err
			}))
			require.NoError(t, c.put(0), "the write waits for the deleted space")
		})
	}
}
