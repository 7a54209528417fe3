//go:build !e2e

package s3

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/ratelimit"
	"minikv/gateway/server/audit"
)

// TestWebsiteRequestsAreLoggedAndRateLimited checks that website requests appear in the server's
// log, the audit log and the bucket's access log, with the reason for a refusal. They are subject
// to the bucket's rate limit, and a Requester Pays bucket refuses them.
func TestWebsiteRequestsAreLoggedAndRateLimited(t *testing.T) {
	core, lines := observer.New(zap.InfoLevel)
	file := filepath.Join(t.TempDir(), "audit")
	audits, err := audit.Open(audit.Options{File: file, Log: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, audits.Close()) })
	bounds := ratelimit.New()
	x, _ := startLogging(t, func(c *gateway.Options) {
		c.Websites, c.Rates, c.Audit, c.Log = []string{"web.test"}, bounds, audits, zap.New(core)
	})
	owner := inproc.Callers[0]
	put := func(target, body string, header ...string) {
		t.Helper()
		require.Contains(t, []string{"200", "204"}, x.Send(x.URL, owner, "PUT", target, body, header...), target)
	}
	visit := func(path string) *http.Response {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), "GET", x.URL+path, nil)
		require.NoError(t, err)
		req.Host = "bkt.web.test"
		a, err := inproc.Transport.RoundTrip(req)
		require.NoError(t, err)
		require.NoError(t, a.Body.Close())
		return a
	}
	put("/logs", "", "x-amz-acl", "log-delivery-write")
	put("/bkt/index.html", "home")
	put("/bkt/error.html", "sorry")
	put("/bkt?website", `<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument><ErrorDocument><Key>error.html</Key></ErrorDocument>
		<RoutingRules><RoutingRule><Condition><KeyPrefixEquals>old/</KeyPrefixEquals></Condition><Redirect><ReplaceKeyWith>new</ReplaceKeyWith></Redirect></RoutingRule></RoutingRules>
		</WebsiteConfiguration>`)
	put("/bkt?policy", `{"Statement":[{"Sid":"All","Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/*"},
		{"Sid":"ButThese","Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/secret/*"}]}`)
	put("/bkt?logging", loggingTo("logs", ""))

	require.Equal(t, 200, visit("/").StatusCode)
	require.Equal(t, 403, visit("/secret/k").StatusCode, "with the page for errors")
	require.Equal(t, 301, visit("/old/k").StatusCode)
	require.Eventually(t, func() bool {
		return lines.FilterField(zap.String("denied_by", "ButThese")).FilterField(zap.String("key", "secret/k")).Len() == 1
	}, time.Minute, 10*time.Millisecond)
	for _, want := range []string{
		`"key":"index.html",.*"caller":"anonymous",.*"status":200,"allowed":true,"by":"policy","sid":"All"`,
		`"key":"secret/k",.*"caller":"anonymous",.*"status":403,"code":"AccessDenied","allowed":false,"by":"policy","sid":"ButThese"`,
	} {
		require.Eventually(t, func() bool {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			return regexp.MustCompile(want).Match(text)
		}, time.Minute, 10*time.Millisecond, want)
	}
	logged := map[string]string{}
	require.Eventually(t, func() bool {
		for _, f := range loggedLines(x, owner, "logs", "log/", 1) {
			logged[f[6]+" "+f[7]] = f[9] + " " + f[10]
		}
		return logged["WEBSITE.GET.OBJECT index.html"] == "200 -" && logged["WEBSITE.GET.OBJECT secret/k"] == "403 AccessDenied" &&
			logged["WEBSITE.GET.OBJECT old/k"] == "301 -"
	}, time.Minute, 20*time.Millisecond, "%v", logged)

	put("/bkt?requestPayment", "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>")
	require.Equal(t, 403, visit("/").StatusCode)
	require.Equal(t, 403, visit("/old/k").StatusCode)
	put("/bkt?requestPayment", inproc.S3Bodies["PutBucketRequestPayment"])

	bounds.Set([]ratelimit.Rate{{Bucket: true, Name: "bkt", Requests: 1}})
	for range 1000 {
		if a := visit("/"); a.StatusCode != 200 {
			require.Equal(t, 503, a.StatusCode)
			require.Equal(t, "1", a.Header.Get("Retry-After"))
			return
		}
	}
	t.Fatal("visitors have no rate")
}
