package node

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/telemetry"
)

// TestMetricsAreDeclared checks that a node exports only metrics from telemetry's table, with the
// type and the help text that the table gives them.
func TestMetricsAreDeclared(t *testing.T) {
	r := start(t, testConfig(t))
	r.do("PUT", "/k", "value")
	r.s3Do("PUT", "/minikv/s", "value")
	status, answer := r.do("POST", "/admin/v1/iam/CreateUser", `{"UserName": "ann"}`) // the usage of buckets is counted from this point on
	require.Equal(t, 200, status, answer)
	r.s3Do("PUT", "/counted", "")
	r.s3Do("PUT", "/counted/k", "value")
	r.s3Do("GET", "/no-such-bucket/k", "")
	status, answer = r.do("POST", "/admin/v1/usage/PutQuota", `{"AccountName": "`+RootAccount().AccountID+`", "Objects": 4}`)
	require.Equal(t, 200, status, answer)
	_, text := r.do("GET", "/metrics", "")
	require.Contains(t, text, `minikv_bucket_traffic_bytes_total{bucket="counted",direction="in"} 5`)
	require.NotContains(t, text, "no-such-bucket")
	root := `{account="root",account_id="` + RootAccount().AccountID + `"} `
	require.Contains(t, text, "minikv_account_requests_total"+root)
	require.Contains(t, text, "minikv_account_quota_used_ratio"+root+"0.75")
	require.Contains(t, text, `minikv_bucket_bytes{bucket="counted"} 5`)
	require.NoError(t, r.shutdown())

	declared := map[string][]string{}
	for _, g := range telemetry.MetricGroups() {
		for _, m := range g.Metrics {
			require.NotContains(t, declared, m.Name, "declared twice")
			declared[m.Name] = []string{m.Help, string(m.Type)}
		}
	}
	exported := regexp.MustCompile(`(?m)^# HELP (minikv_\w+) (.*)\n# TYPE \w+ (\w+)$`).FindAllStringSubmatch(text, -1)
	require.Greater(t, len(exported), 50)
	for _, m := range exported {
		require.Equal(t, declared[m[1]], m[2:], m[1])
	}
}
