//go:build e2e

package monitoring

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

var realDelay = flag.Bool("alerts.real-delay", false, "wait the 2 minutes of MinikvNodeDown, not 1 s")

// TestPrometheus has a real Prometheus scrape three nodes under load. Every dashboard query must
// return data, no alert may fire while the cluster is healthy, and killing a node must raise
// alerts.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(collector.Close)
	repository, passphrase := t.TempDir(), filepath.Join(t.TempDir(), "passphrase")
	require.NoError(t, os.WriteFile(passphrase, []byte("a passphrase for this test"), 0o600))
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Args: []string{harness.StableLeader}, Change: func(name string, o *harness.Options) {
		o.Env["MINIKV_BACKUP_TO"], o.Env["MINIKV_BACKUP_PASSWORD_FILE"] = repository, passphrase
		if name == "n1" { // with tracing on, n1 serves OpenMetrics; the others serve text
			o.Env["OTEL_EXPORTER_OTLP_ENDPOINT"] = collector.URL
		}
	}})
	p := startPrometheus(t, f.Gateways())
	stop := load(t, f.Nodes["n1"])

	awaitAlerts := func(names string, want int) {
		harness.Eventually(t, time.Minute, fmt.Sprint(want, " alerts ", names), func() error {
			alerts, err := p.query(`ALERTS{alertname=~"` + names + `"}`)
			if err == nil && len(alerts) != want {
				err = fmt.Errorf("%v", alerts)
			}
			return err
		})
	}
	awaitAlerts("MinikvBackupTooOld|MinikvBackupProblems", 2) // both are pending without a repository
	created := f.Nodes["n1"].CLI(t, "repo", "init")
	require.Zero(t, created.Code, "%+v", created)
	awaitAlerts("MinikvBackupTooOld", 0)

	variables := strings.NewReplacer("$job", "minikv", "$node", ".*", "$__rate_interval", "1m")
	for name, expr := range panelQueries(t) {
		harness.Eventually(t, time.Minute, "data in the panel "+name, func() error {
			samples, err := p.query(variables.Replace(expr))
			if err == nil && !slices.ContainsFunc(samples, sample.finite) {
				err = fmt.Errorf("%s: %v", expr, samples)
			}
			return err
		})
	}
	for _, r := range readRules(t) {
		_, err := p.query(r.Expr)
		require.NoError(t, err, r.Alert)
	}
	harness.Eventually(t, time.Minute, "an exemplar", func() error {
		var series []struct {
			Exemplars []struct{ Labels map[string]string }
		}
		err := p.get("query_exemplars", "minikv_s3_request_seconds_bucket", &series)
		if err == nil && (len(series) == 0 || len(series[0].Exemplars[0].Labels["trace_id"]) != 32) {
			err = fmt.Errorf("%v", series)
		}
		return err
	})
	stop()
	firing, err := p.query(`ALERTS{alertstate="firing"}`)
	require.NoError(t, err)
	require.Empty(t, firing, "a healthy cluster")

	killed := f.Nodes["n3"]
	killed.Kill()
	for _, alert := range []string{`alertname="MinikvNodeDown",alertstate="firing"`, `alertname="MinikvNodeUnreachable"`} {
		harness.Eventually(t, 3*time.Minute, alert, func() (err error) {
			if firing, err = p.query("ALERTS{" + alert + "}"); err == nil && len(firing) == 0 {
				err = errors.New("no alert")
			}
			return err
		})
		if strings.Contains(alert, "NodeDown") {
			require.Len(t, firing, 1)
			require.Equal(t, killed.REST, "http://"+firing[0].Metric["instance"])
		}
	}
}

// load writes, reads, lists and deletes objects until stop is called.
func load(t *testing.T, n *harness.Node) (stop func()) {
	c, bucket := n.AWS(harness.Retries), n.Bucket(t)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, size := range []int{1 << 10, 128 << 10} {
		wg.Go(func() {
			body := harness.Noise(1, size)
			for i := 0; ctx.Err() == nil; i++ {
				key := fmt.Sprint(size, "/", i)
				errs := []error{harness.PutKey(ctx, c, bucket, key, body), nil, nil, nil}
				var out *s3.GetObjectOutput
				if out, errs[1] = c.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: &key}); out != nil {
					out.Body.Close()
				}
				_, errs[2] = c.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &bucket, Prefix: &key})
				if i%2 == 1 {
					_, errs[3] = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
				}
				if err := errors.Join(errs...); err != nil && ctx.Err() == nil {
					t.Error(err)
					return
				}
				harness.Pause(ctx, 50*time.Millisecond) // leave CPU time for other tests
			}
		})
	}
	stop = func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return stop
}

// prometheus is the base URL of a Prometheus server.
type prometheus string

func startPrometheus(t *testing.T, nodes []*harness.Node) prometheus {
	dir, address := t.TempDir(), harness.FreePort(t)
	rules := readFile(t, rulesFile)
	if !*realDelay {
		rules = bytes.Replace(rules, []byte("for: 2m"), []byte("for: 1s"), 1)
	}
	var targets []string
	for _, n := range nodes {
		targets = append(targets, strings.TrimPrefix(n.REST, "http://"))
	}
	config := fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [rules.yaml]
scrape_configs:
  - {job_name: minikv, static_configs: [{targets: ["%s"]}]}
`, strings.Join(targets, `", "`))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "rules.yaml"), rules, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600))
	var log bytes.Buffer
	cmd := exec.CommandContext(t.Context(), testenv.Need(t, "prometheus"), "--config.file", filepath.Join(dir, "prometheus.yml"),
		"--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", address, "--enable-feature=exemplar-storage")
	cmd.Stdout, cmd.Stderr = &log, &log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // canceling the test's context has killed the process
		if t.Failed() {
			t.Logf("log of Prometheus:\n%s", &log)
		}
	})
	p := prometheus("http://" + address)
	harness.Eventually(t, 2*time.Minute, "Prometheus", func() error {
		_, err := p.query("up")
		return err
	})
	return p
}

func (p prometheus) get(api, expr string, data any) error {
	resp, err := http.Get(string(p) + "/api/v1/" + api + "?query=" + url.QueryEscape(expr))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	answer := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s, %v: %s", expr, resp.Status, err, answer.Error)
	}
	return nil
}

type sample struct {
	Metric map[string]string
	Value  [2]any // the timestamp, and the value as a string
}

func (s sample) finite() bool {
	v, err := strconv.ParseFloat(fmt.Sprint(s.Value[1]), 64)
	return err == nil && !math.IsNaN(v) && !math.IsInf(v, 0)
}

func (p prometheus) query(expr string) ([]sample, error) {
	var data struct{ Result []sample }
	err := p.get("query", expr, &data)
	return data.Result, err
}
