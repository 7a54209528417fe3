//go:build e2e

// Package monitoring tests the alerting rules and the dashboard in deploy/. The tests in
// files_test.go check the files themselves, and TestPrometheus evaluates them in a real Prometheus.
package monitoring

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"minikv/e2e/harness"
	"minikv/internal/telemetry"
	"minikv/internal/testutil/testenv"
)

func TestMain(m *testing.M) { harness.Main(m) }

const (
	rulesFile     = "../../../deploy/prometheus/rules.yaml"
	ruleTestsFile = "../../../deploy/prometheus/rules_test.yaml"
	dashboardFile = "../../../deploy/grafana/minikv.json"
)

func readFile(t *testing.T, path string) []byte {
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return b
}

type rule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

func readRules(t *testing.T) []rule {
	var file struct{ Groups []struct{ Rules []rule } }
	require.NoError(t, yaml.Unmarshal(readFile(t, rulesFile), &file))
	require.Len(t, file.Groups, 1)
	return file.Groups[0].Rules
}

// panelQueries returns the dashboard's queries, keyed by the panel's title and the query's
// reference ID, such as A.
func panelQueries(t *testing.T) map[string]string {
	var dashboard struct {
		Panels []struct {
			ID          int
			Type, Title string
			Targets     []struct{ RefID, Expr string }
		}
	}
	require.NoError(t, json.Unmarshal(readFile(t, dashboardFile), &dashboard))
	queries, ids := map[string]string{}, map[int]bool{}
	for _, p := range dashboard.Panels {
		require.False(t, ids[p.ID], "panel id %d is used twice", p.ID)
		require.Equal(t, p.Type == "row", len(p.Targets) == 0, p.Title)
		ids[p.ID] = true
		for _, target := range p.Targets {
			require.NotContains(t, queries, p.Title+" "+target.RefID)
			queries[p.Title+" "+target.RefID] = target.Expr
		}
	}
	require.NotEmpty(t, queries)
	return queries
}

var (
	selector = regexp.MustCompile(`\b(minikv_\w+)(\{[^}]*\})?`)
	matcher  = regexp.MustCompile(`(\w+)(?:=~|!~|!=|=)"`)
)

// TestExpressionsUseDeclaredMetrics checks that the rules and the dashboard use only metrics and
// labels that minikv declares, and select only minikv's Prometheus jobs.
func TestExpressionsUseDeclaredMetrics(t *testing.T) {
	t.Parallel()
	labels := map[string][]string{}
	for _, g := range telemetry.MetricGroups() {
		for _, m := range g.Metrics {
			suffixes := []string{""}
			if m.Type == telemetry.Histogram {
				suffixes = []string{"_bucket", "_count", "_sum"}
			}
			for _, suffix := range suffixes {
				labels[m.Name+suffix] = append([]string{"job", "instance"}, m.Labels...)
			}
		}
	}
	check := func(name, expr, job string) {
		require.Contains(t, expr, job, name)
		for _, s := range selector.FindAllStringSubmatch(expr, -1) {
			require.NotEmpty(t, labels[s[1]], "%s: there is no metric %s", name, s[1])
			require.Contains(t, s[2], job, name)
			for _, m := range matcher.FindAllStringSubmatch(s[2], -1) {
				require.Contains(t, labels[s[1]], m[1], name)
			}
		}
	}
	for _, r := range readRules(t) {
		check(r.Alert, r.Expr, `{job=~".*minikv.*"`)
	}
	for name, expr := range panelQueries(t) {
		check(name, expr, `{job="$job"`)
	}
}

// TestEveryAlertFires checks that each alert fires in a promtool unit test, and has a severity, a
// summary and a remedy.
func TestEveryAlertFires(t *testing.T) {
	t.Parallel()
	var file struct {
		Tests []struct {
			Checks []struct {
				Name   string `yaml:"alertname"`
				Firing []any  `yaml:"exp_alerts"`
			} `yaml:"alert_rule_test"`
		}
	}
	require.NoError(t, yaml.Unmarshal(readFile(t, ruleTestsFile), &file))
	fired := map[string]bool{}
	for _, test := range file.Tests {
		for _, c := range test.Checks {
			fired[c.Name] = fired[c.Name] || len(c.Firing) > 0
		}
	}
	for _, r := range readRules(t) {
		require.True(t, fired[r.Alert], "no test fires %s", r.Alert)
		require.Contains(t, []string{"critical", "warning", "info"}, r.Labels["severity"], r.Alert)
		require.NotEmpty(t, r.Annotations["summary"], r.Alert)
		require.NotEmpty(t, r.Annotations["remedy"], r.Alert)
	}
	out, err := exec.CommandContext(t.Context(), testenv.Need(t, "promtool"), "test", "rules", ruleTestsFile).CombinedOutput()
	require.NoError(t, err, "%s", out)
}
