//go:build e2e

package limits

import (
	"bytes"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/sigv4"
)

func sendAsRoot(t *testing.T, method, url string, body io.Reader, length int) (*http.Response, error) {
	req, err := http.NewRequestWithContext(t.Context(), method, url, body)
	if err != nil {
		return nil, err
	}
	req.ContentLength = int64(length)
	signer := sigv4.Signer{AccessKey: harness.RootUser, SecretKey: harness.RootPassword, Region: "us-east-1", Service: "s3"}
	if _, err := signer.Sign(req, sigv4.UnsignedPayload, time.Now()); err != nil {
		return nil, err
	}
	return http.DefaultClient.Do(req)
}

func putAndCheck(t *testing.T, url string, body io.Reader, want []byte) {
	resp, err := sendAsRoot(t, http.MethodPut, url, body, len(want))
	if !assert.NoError(t, err) {
		return
	}
	assert.NoError(t, resp.Body.Close())
	assert.Equal(t, http.StatusOK, resp.StatusCode)
	if resp, err = sendAsRoot(t, http.MethodGet, url, nil, 0); !assert.NoError(t, err) {
		return
	}
	got, err := io.ReadAll(resp.Body)
	assert.NoError(t, err)
	assert.NoError(t, resp.Body.Close())
	assert.Equal(t, md5.Sum(want), md5.Sum(got), url)
}

// pausingBody stops after its first part, until resume is closed.
type pausingBody struct {
	first, rest io.Reader
	paused      func()
	resume      <-chan struct{}
}

func (b *pausingBody) Read(p []byte) (int, error) {
	if n, _ := b.first.Read(p); n > 0 {
		return n, nil
	}
	b.paused()
	<-b.resume
	return b.rest.Read(p)
}

// Clients that pause with more data than the budget holds neither fail nor keep out another one.
func TestPausedUploadsWaitInTheSpool(t *testing.T) {
	t.Parallel()
	const budget, clients, size, sent = 64 << 20, 24, 5 << 20, 3 << 20
	flags := []string{"--body.budget", fmt.Sprint(budget), "--idle-timeout=10m"}
	for name, start := range map[string]func(*testing.T) *harness.Node{
		"one disk": func(t *testing.T) *harness.Node { return harness.Start(t, harness.Options{Args: flags}) },
		"coded, compressed and encrypted": func(t *testing.T) *harness.Node {
			return harness.Start(t, harness.Options{Disks: 4, Args: append([]string{"--code=2+2", "--encrypt", "--compression=encrypted"}, flags...)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t)
			url := n.S3 + "/" + n.Bucket(t) + "/"
			data := harness.Noise(1, size)
			clear(data[:64<<10]) // so that the first frame compresses
			resume := make(chan struct{})
			var uploads sync.WaitGroup
			finish := sync.OnceFunc(func() {
				close(resume)
				uploads.Wait()
			})
			defer finish()
			for i := range clients {
				paused := make(chan struct{})
				body := &pausingBody{bytes.NewReader(data[:sent]), bytes.NewReader(data[sent:]), sync.OnceFunc(func() { close(paused) }), resume}
				uploads.Go(func() {
					defer body.paused()
					putAndCheck(t, fmt.Sprint(url, i), body, data)
				})
				<-paused
				harness.Eventually(t, time.Minute, "half of the memory is free", func() error {
					if used := harness.Metric(t, n, `minikv_gateway_body_bytes{direction="in"}`); used > budget/2 {
						return fmt.Errorf("uploads hold %v bytes", used)
					}
					return nil
				})
			}
			putAndCheck(t, url+"fast", bytes.NewReader(data), data)
			require.Positive(t, harness.Metric(t, n, "minikv_gateway_spool_bytes"))
			harness.Eventually(t, time.Minute, "no spool file has a name", func() error { return checkNoSpoolFile(n.Data) })

			finish()
			harness.AwaitMetric(t, n, "minikv_gateway_spool_bytes", 0)
			require.Zero(t, harness.Metric(t, n, "minikv_gateway_bodies_stalled_total"))
		})
	}
}

// A large batch waits in the spool while its client pauses, and so does a large response.
func TestPausedBatchesWaitInTheSpool(t *testing.T) {
	t.Parallel()
	const values, valueBytes = 8, 900_000
	n := harness.Start(t, harness.Options{Args: []string{"--body.budget=16MiB"}})
	value := strings.Repeat("v", valueBytes)
	var puts, gets []string
	for i := range values {
		puts = append(puts, fmt.Sprintf(`{"op":"put","key":"k%d","value":%q}`, i, value))
		gets = append(gets, fmt.Sprintf(`{"op":"get","key":"k%d"}`, i))
	}
	awaitSpool := func() {
		harness.Eventually(t, time.Minute, "the spool is in use", func() error {
			if harness.Metric(t, n, "minikv_gateway_spool_bytes") == 0 {
				return errors.New("it is empty")
			}
			return nil
		})
	}

	text := "[" + strings.Join(puts, ",") + "]"
	resume := make(chan struct{})
	var upload sync.WaitGroup
	finish := sync.OnceFunc(func() {
		close(resume)
		upload.Wait()
	})
	defer finish()
	upload.Go(func() {
		body := &pausingBody{strings.NewReader(text[:1<<20]), strings.NewReader(text[1<<20:]), func() {}, resume}
		if resp, err := sendAsRoot(t, http.MethodPost, n.REST+"/batch", body, len(text)); assert.NoError(t, err) {
			assert.Equal(t, http.StatusOK, resp.StatusCode)
			assert.NoError(t, resp.Body.Close())
		}
	})
	awaitSpool()
	finish()
	harness.AwaitMetric(t, n, "minikv_gateway_spool_bytes", 0)

	query := "[" + strings.Join(slices.Repeat(gets, 3), ",") + "]" // more than the sockets' buffers hold
	resp, err := sendAsRoot(t, http.MethodPost, n.REST+"/batch", strings.NewReader(query), len(query))
	require.NoError(t, err)
	awaitSpool()
	got, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, 3*values, bytes.Count(got, []byte(value)))
	harness.AwaitMetric(t, n, "minikv_gateway_spool_bytes", 0)
}

func checkNoSpoolFile(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.Contains(e.Name(), "spool") {
			return fmt.Errorf("%s has %s", dir, e.Name())
		}
	}
	return err
}
