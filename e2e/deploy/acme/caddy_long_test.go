//go:build e2e && long

package acme

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// caddyOptions confine Caddy to loopback and to Pebble.
const caddyOptions = `{
	admin off
	skip_install_trust
	ocsp_stapling off
	default_bind 127.0.0.1
	http_port %s
	https_port %s
	cert_issuer acme {
		dir %s
		test_dir %[3]s
		trusted_roots ca.crt
		disable_tlsalpn_challenge
	}
}
`

// guideBlocks joins the code blocks of the guide's section on Caddy that have a language.
func guideBlocks(t *testing.T, language string) (code string) {
	page, err := os.ReadFile("../../../docs/guides/tls-and-proxies.md")
	require.NoError(t, err)
	section := regexp.MustCompile(`(?s)## Run minikv behind Caddy.*?\n## `).Find(page)
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(section, -1) {
		code += string(block[1])
	}
	return strings.NewReplacer("s3.example.com", name, "10.0.0.9", "127.0.0.1", "/etc/caddy/", "").Replace(code)
}

// requireOnlyPebble checks the Caddyfile, because Caddy falls back to public CAs for a policy
// without issuers.
func (p *pebble) requireOnlyPebble() {
	text, err := exec.Command("caddy", "adapt", "--config", p.dir+"/Caddyfile", "--adapter", "caddyfile").Output()
	require.NoError(p.t, err)
	type issuer struct{ Module, CA string }
	type automation struct{ Policies []struct{ Issuers []issuer } }
	var config struct {
		Apps map[string]struct{ Automation automation }
	}
	require.NoError(p.t, json.Unmarshal(text, &config))
	policies := config.Apps["tls"].Automation.Policies
	require.NotEmpty(p.t, policies)
	for _, policy := range policies {
		require.Equal(p.t, []issuer{{"acme", p.directory}}, policy.Issuers, "%s", text)
	}
}

func TestCaddyExample(t *testing.T) {
	testenv.Need(t, "caddy")
	p := newPebble(t, usualLifetime)
	p.start()
	p.cert("node", "--host", "*."+name, "wildcard")
	cluster := harness.StartCluster(t, 3, nil, harness.StableLeader, "--config", harness.WriteConfig(t, guideBlocks(t, "yaml")))
	front := harness.FreePort(t)
	config := fmt.Sprintf(caddyOptions, portOf(p.challenges), portOf(front), p.directory) + guideBlocks(t, "caddyfile")
	for i, n := range cluster.Nodes {
		config = strings.Replace(config, fmt.Sprintf("10.0.0.%d:9000", i+1), "127.0.0.1:"+portOf(n.S3), 1)
	}
	require.NotContains(t, config, "10.0.0.")
	require.NoError(t, os.WriteFile(p.dir+"/Caddyfile", []byte(config), 0o600))
	p.requireOnlyPebble()
	p.daemon(front, "caddy", "run", "--config", "Caddyfile")
	p.awaitCertificate(front, name, nil)

	leader, followers := cluster.Roles()
	bucket := leader.Bucket(t)
	require.Zero(t, leader.Ask(t, "bucket", bucket, "--folder", "a", "--public", "download").Code)
	key, body := "a//b/../c d+%2F.html", harness.Noise(1, 6<<20)
	exercise := func(pathStyle bool) {
		c := leader.AWS(p.https(front), harness.Retries, func(o *s3.Options) { o.UsePathStyle = pathStyle })
		require.NoError(t, harness.PutKey(t.Context(), c, bucket, key, body))
		link, err := s3.NewPresignClient(c).PresignGetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key})
		require.NoError(t, err)
		require.Equal(t, pathStyle, strings.HasPrefix(link.URL, "https://"+name))
		public, _, _ := strings.Cut(link.URL, "?")
		for _, url := range []string{link.URL, public} {
			require.True(t, p.get(http.StatusOK, url) == string(body), url)
		}
	}
	exercise(true)
	exercise(false)
	followers[0].Kill()
	for range 5 {
		exercise(false)
	}
}
