//go:build e2e && long

package miniofolder

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func policyWithoutDeletes(bucket, allowed string) []byte {
	const statement = `{"Effect":%q,"Principal":"*","Action":[%q],"Resource":["arn:aws:s3:::%s/*"]}`
	allow, deny := fmt.Sprintf(statement, "Allow", allowed, bucket), fmt.Sprintf(statement, "Deny", "s3:DeleteObject", bucket)
	return []byte(`{"Version":"2012-10-17","Statement":[` + allow + "," + deny + "]}")
}

func TestUpgradeCompletesADenyOrNamesItsBucket(t *testing.T) {
	t.Parallel()
	f := newFolder(t, newest, oneDrive)
	old, stop := f.startMinIO(t)
	versions := map[string]string{}
	for _, bucket := range []string{"untouched", "edited"} {
		old.put(bucket, "")
		old.versioning(bucket, "Enabled")
		versions[bucket] = old.put(bucket+"/a", "text").versionID()
		old.must("PUT", bucket+"?policy", policyWithoutDeletes(bucket, "s3:*"))
	}
	stop()
	n := f.startImageOf050(t)
	c := rootClient(t, n)
	harness.AwaitText(t, func() string { return fmt.Sprint(strings.Contains(n.CLI(t, "origin", "list").Out, "edited")) }, "false")
	translated := c.must("GET", "edited?policy", nil).body
	c.must("PUT", "edited?policy", bytes.Replace(translated, []byte(`"s3:*"`), []byte(`"s3:Delete*"`), 1))
	n.SetRelease(false)
	n.Restart()

	st := harness.StatusShows(t, n, "the edited bucket", func(st ops.StatusAnswer) bool {
		return strings.Contains(strings.Join(st.Reasons, " "), "edited")
	})
	require.EqualValues(t, "degraded", st.Health)
	require.NotContains(t, strings.Join(st.Reasons, " "), "untouched")
	visitor, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, n.S3+"/untouched/a?versionId="+versions["untouched"], nil)
	require.NoError(t, err)
	answer, err := http.DefaultClient.Do(visitor)
	require.NoError(t, err)
	require.NoError(t, answer.Body.Close())
	require.Equal(t, http.StatusForbidden, answer.StatusCode)

	c.must("PUT", "edited?policy", policyWithoutDeletes("edited", "s3:GetObject"))
	harness.StatusShows(t, n, "no bucket", func(st ops.StatusAnswer) bool { return len(st.Reasons) == 0 })
}
