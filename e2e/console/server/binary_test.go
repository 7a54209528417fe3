//go:build e2e

package server

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
)

var root = inproc.Caller{Key: harness.RootUser, Secret: harness.RootPassword}

func TestOwnPortWithTLSOnAFullDisk(t *testing.T) {
	t.Parallel()
	address := harness.FreePort(t)
	n := harness.Start(t, harness.Options{TLS: true, Args: []string{"--console.address", address}})
	b := newBrowser(t, "https://"+address+"/")
	b.client.Transport = n.HTTPClient().Transport
	require.True(t, b.signIn(root).expect("200").Cookies()[0].Secure)
	require.Equal(t, n.S3, b.session().S3URL)
	b.send("PUT", objectPath("minikv", "k"), "text").expect("200")
	require.NoError(t, n.Stop())

	n.Set("--volume.reserve", "1000TiB")
	n.Restart()
	harness.AwaitLog(t, n, "Console "+b.page+"\n")
	b.send("PUT", objectPath("minikv", "more"), "text").expect("507 InsufficientStorage") // the session survived the restart
	b.signIn(root).expect("200")
	backup := b.navigate("GET", decode[ticket](b.send("POST", "ticket", `{"backup":{"name":"meta.backup"}}`)).URL, "").expect("200")
	require.Equal(t, "attachment; filename=meta.backup", backup.Header.Get("Content-Disposition"))
	require.NotEmpty(t, backup.body)
	b.send("DELETE", objectPath("minikv", "k"), "").expect("204")
}

func TestClusterBehindABalancer(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, harness.StableLeader)
	var turn atomic.Uint32
	balancer := httptest.NewServer(http.StripPrefix("/a/b", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		target, _ := url.Parse(c.Nodes[turn.Add(1)%3].REST + "/console")
		r.SetURL(target)
		r.SetXForwarded()
	}}))
	defer balancer.Close()
	b := newBrowser(t, balancer.URL+"/a/b/")
	origin := []string{"Origin", balancer.URL}
	b.signIn(root, origin...).expect("200")
	b.send("POST", "api/iam/CreateUser", `{"UserName":"ann"}`, origin...).expect("200")
	b.send("POST", "api/iam/PutUserPolicy", jsonOf(claims{"UserName": "ann", "PolicyName": "p", "PolicyDocument": inproc.Allows("s3:*", "*")})).expect("200")
	key := decode[struct {
		AccessKey struct{ AccessKeyId, SecretAccessKey string }
	}](b.send("POST", "api/iam/CreateAccessKey", `{"UserName":"ann"}`)).AccessKey
	ann := newBrowser(t, b.page)
	ann.signIn(inproc.Caller{Key: key.AccessKeyId, Secret: key.SecretAccessKey}).expect("200")
	ann.send("PUT", objectPath("minikv", "a/../b"), "text", origin...).expect("200")
	download := ann.ticket("minikv", "a/../b", "save").URL
	for range c.Nodes {
		require.Equal(t, "text", ann.navigate("GET", download, "").body)
	}
	b.send("POST", "api/iam/DeleteAccessKey", `{"UserName":"ann","AccessKeyId":"`+key.AccessKeyId+`"}`).expect("200")
	for range c.Nodes {
		ann.navigate("GET", download, "").expect(notSignedIn)
	}

	// Root can sign in without a quorum, even at a node that has had no quorum since it started.
	for _, n := range c.Nodes {
		n.Kill()
	}
	alone := c.Nodes[0]
	alone.Set("--election-timeout=1s") // shortens the wait for a leader before each 503
	require.NoError(t, alone.Launch())
	harness.Eventually(t, time.Minute, "the node listens", func() error {
		r, err := http.Get(alone.REST + "/health/live")
		if err == nil {
			err = r.Body.Close()
		}
		return err
	})
	b = newBrowser(t, alone.REST+"/console/")
	b.navigate("GET", "", "").expect("200")
	b.signIn(root).expect("200")
	b.send("GET", "s3/", "").expect("503 ServiceUnavailable")
	harness.Eventually(t, time.Minute, "the status explains the outage", func() error {
		if r := b.send("GET", "api/status", ""); r.StatusCode != http.StatusOK || !strings.Contains(r.body, "leader") {
			return errors.New(r.body)
		}
		return nil
	})
}
