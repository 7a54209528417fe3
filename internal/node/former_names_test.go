package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/config"
)

// Earlier releases parsed unquoted names like 0123456 in the configuration file as numbers. Owners
// and buckets that a store has under those numeric names must keep working.
func TestNamesOnceParsedAsNumbersAreKept(t *testing.T) {
	cfg := testConfig(t)
	alice := config.User{AccessKey: testUser + "2", SecretKey: testSecret, CanonicalID: "42798", AccountID: "000000000001"}
	cfg.Users, cfg.RESTBucket, cfg.DefaultBuckets = []config.User{alice}, "1000", []string{"2000"}
	r := start(t, cfg)
	status, text := r.do("PUT", "/key", "value")
	require.Equal(t, 200, status, text)
	status, text = r.s3As(alice.AccessKey, "PUT", "/hers", "")
	require.Equal(t, 200, status, text)
	require.NoError(t, r.shutdown())

	cfg.Users[0].CanonicalID, cfg.RESTBucket, cfg.DefaultBuckets = "0123456", "1e3", []string{"2e3", "new"}
	cfg.Former = config.Former{Owners: map[string]string{"0123456": "42798"}, Buckets: map[string]string{"1e3": "1000", "2e3": "2000", "new": "none"}}
	r = start(t, cfg)
	_, text = r.do("GET", "/key", "")
	require.Equal(t, "value", text)
	status, text = r.s3As(alice.AccessKey, "GET", "/hers", "")
	require.Equal(t, 200, status, text)
	for name, want := range map[string]int{"1000": 200, "2000": 200, "new": 200, "1e3": 404, "2e3": 404} {
		status, _ = r.s3Do("GET", "/"+name, "")
		require.Equal(t, want, status, name)
	}
	require.NoError(t, r.shutdown())
	require.Contains(t, r.log.String(), "42798")
}
