package authzlog

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"minikv/gateway/auth/iam"
)

// Listing the first keys gives the same decisions as a map from the start.
func TestListedKeysHaveTheirDecisions(t *testing.T) {
	keys := []keyVersion{{"a", ""}, {"a", "null"}, {"b", ""}}
	decisions := []actionDecision{
		{iam.PutObject, iam.Decision{Allowed: true, By: iam.ByOwner}},
		{iam.PutObject, iam.Decision{Allowed: true, By: iam.ByPolicy}},
		{iam.GetObject, iam.Decision{Allowed: true, By: iam.ByOwner}},
		{iam.GetObject, iam.Decision{Denied: true, By: iam.ByPolicy}},
	}
	rapid.Check(t, func(t *rapid.T) {
		var listed, mapped keyDecisions
		mapped.buildMap()
		for range rapid.IntRange(0, 5).Draw(t, "decisions") {
			key, d := rapid.SampledFrom(keys).Draw(t, "key"), rapid.SampledFrom(decisions).Draw(t, "decision")
			listed.record(key, d)
			mapped.record(key, d)
		}
		want, _ := mapped.anyRefusal()
		got, _ := listed.anyRefusal()
		require.Equal(t, want, got)
		for _, key := range keys {
			require.Equal(t, mapped.get(key), listed.get(key))
		}
	})
}
