package node

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/config"
)

// A reload applies new credentials, log levels and rate limits immediately. If the new
// configuration is invalid, the node keeps all previous settings.
func TestReload(t *testing.T) {
	cfg := testConfig(t)
	next, reloads := make(chan *config.Config, 1), make(chan struct{})
	r := startWith(t, cfg, Options{Reloads: reloads, Reload: func() (*config.Config, error) {
		if c := <-next; c != nil {
			return c, nil
		}
		return nil, errors.New("a bad setting")
	}})
	reload := func(c *config.Config, says string) {
		next <- c
		reloads <- struct{}{}
		require.Eventually(t, func() bool { return strings.Contains(r.log.String(), says) }, time.Minute, 10*time.Millisecond, says)
	}
	code := func() int { c, _ := r.do(http.MethodGet, "/range", ""); return c }
	reload(nil, "a bad setting")
	require.Equal(t, http.StatusOK, code())
	other := *cfg
	other.RootPassword, other.LogLevel = "another-secret", "warn"
	reload(&other, "settings reloaded")
	require.Equal(t, http.StatusUnauthorized, code())
	renamed := other // the node may still be reading other
	renamed.RootUser, renamed.RootUserOld, renamed.RootPasswordOld = "another", testUser, testSecret
	renamed.Warnings = []string{"a word of warning"}
	reload(&renamed, "a word of warning")
	require.Eventually(t, func() bool { return code() == http.StatusOK }, time.Minute, 10*time.Millisecond, "the old key is root's too")
	again := *cfg
	reload(&again, "settings reloaded")
	require.Eventually(t, func() bool { return code() == http.StatusOK }, time.Minute, 10*time.Millisecond)
	slow := again
	slow.Rates = []config.Rate{{Requests: 1}}
	reload(&slow, "settings reloaded")
	require.Eventually(t, func() bool { return code() == http.StatusServiceUnavailable }, time.Minute, time.Millisecond)
	require.NoError(t, r.shutdown())
	require.Contains(t, r.log.String(), "stopped")
	require.Equal(t, 1, strings.Count(r.log.String(), "a word of warning"))
}
