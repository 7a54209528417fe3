//go:build e2e && long

package replication

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// A pair that 0.5.0 has set up gets a complete index once the standby is upgraded,
// although its primary reports less.
func TestConsistentPromotionOfAnUpgradedStandby(t *testing.T) {
	t.Parallel()
	a, b := startDRSite(t, harness.FifthRelease), startDRSite(t, harness.FifthRelease)
	a.create("photos")
	b.replicate(0, "standby photos "+a.S3, drKeys...)
	a.replicate(0, "primary photos --enable-versioning "+b.S3, drKeys...)
	a.put("key", "old")
	a.wait()
	require.NoError(t, b.Stop())
	b.SetRelease(false)
	b.Run()
	b.awaitPlan("photos", "photos goes back")

	a.holdBack()
	a.put("key", "new")
	b.awaitPlan("photos", "photos\trevert\tkey\n")
	a.Kill()
	b.replicate(0, "promote photos")
	require.Equal(t, map[string]string{"key": "old"}, b.contents())
}
