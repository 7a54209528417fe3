package chart

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/stretchr/testify/require"
	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	corev1 "k8s.io/api/core/v1"
)

// TestAlertsAndDashboard checks that the chart contains the dashboard and the alerting rules of
// deploy/, with the rules limited to the release's own Prometheus job.
func TestAlertsAndDashboard(t *testing.T) {
	all := install(t, allValues, nil)
	dashboard, err := os.ReadFile("../../../deploy/grafana/minikv.json")
	require.NoError(t, err)
	configMap := findOne[*corev1.ConfigMap](t, all, "minikv-dashboard")
	require.JSONEq(t, string(dashboard), configMap.Data["minikv.json"])
	require.Equal(t, "1", configMap.Labels["grafana_dashboard"])

	source, err := os.ReadFile("../../../deploy/prometheus/rules.yaml")
	require.NoError(t, err)
	rules := findOne[*monitoring.PrometheusRule](t, all, "").Spec.Groups[0].Rules
	require.Len(t, rules, strings.Count(string(source), "- alert: "))
	for _, r := range rules {
		require.Contains(t, r.Expr.String(), `job="minikv",namespace="default"`, r.Alert)
		require.NotContains(t, r.Expr.String(), "job=~", r.Alert)
	}

	// The chart's directory has symbolic links to the two files, but a packaged chart must contain
	// their contents.
	c, err := loader.LoadDir(chartDir)
	require.NoError(t, err)
	archive, err := chartutil.Save(c, filepath.Join(t.TempDir(), "out"))
	require.NoError(t, err)
	c, err = loader.LoadFile(archive)
	require.NoError(t, err)
	packaged := map[string][]byte{}
	for _, f := range c.Files {
		packaged[f.Name] = f.Data
	}
	require.Equal(t, source, packaged["files/rules.yaml"])
	require.Equal(t, dashboard, packaged["files/minikv.json"])
}
