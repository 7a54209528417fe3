//go:build kubernetes

package chart

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestServiceAccountTokenReplacesAccessKey runs the setup commands of the guides, and checks that a
// client can then upload with a Kubernetes service account token instead of an access key. Tokens
// of another service account or audience are refused.
func TestServiceAccountTokenReplacesAccessKey(t *testing.T) {
	binary := os.Getenv("MINIKV_BIN")
	require.NotEmpty(t, binary, "MINIKV_BIN must name the binary")
	_, err := exec.LookPath("aws")
	require.NoError(t, err, "apt install awscli")
	a := newAPIServer(t)
	rest, s3 := freePort(t), freePort(t)
	for name, value := range map[string]string{
		"PATH":       filepath.Dir(binary) + ":" + os.Getenv("PATH"),
		"KUBECONFIG": a.config, "SSL_CERT_FILE": a.ca, "MINIKV_REACH_ALLOW": "127.0.0.1",
		"MINIKV_ROOT_USER": "admin", "MINIKV_ROOT_PASSWORD": "change-me-please",
		"MINIKV_ENDPOINT": "http://" + rest, "MINIKV_ACCESS_KEY": "admin", "MINIKV_SECRET_KEY": "change-me-please",
		"AWS_CONFIG_FILE": "/dev/null", "AWS_SHARED_CREDENTIALS_FILE": "/dev/null",
	} {
		t.Setenv(name, value)
	}
	a.start(binary, "serve", "--data", t.TempDir(), "--rest", rest, "--s3", s3)
	run := func(script string, env ...string) (string, error) {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = a.dir, append(os.Environ(), env...)
		cmd.Env = append(cmd.Env, "AWS_ENDPOINT_URL=http://"+s3)
		out, err := cmd.CombinedOutput()
		t.Logf("%s\n%s", script, out)
		return string(out), err
	}
	root := []string{"AWS_ACCESS_KEY_ID=admin", "AWS_SECRET_ACCESS_KEY=change-me-please", "AWS_DEFAULT_REGION=us-east-1"}
	a.eventually("the store answers", func() error {
		_, err := run("aws s3 mb s3://photos", root...)
		return err
	})

	out, err := run(documentedCommands(t, "guides/containers.md", "## Authenticate pods with service account tokens"))
	require.NoError(t, err)
	require.Contains(t, out, `"issuer":"`+a.URL+`"`)
	script := documentedCommands(t, "guides/temporary-credentials.md", "## OpenID Connect (OIDC)")
	for old, text := range map[string]string{
		"token.actions.githubusercontent.com": strings.TrimPrefix(a.URL, "https://"),
		"repo:example/shop:*":                 "system:serviceaccount:" + namespace + ":web",
	} {
		require.Contains(t, script, old)
		script = strings.ReplaceAll(script, old, text)
	}
	account, err := run("aws sts get-caller-identity --query Account --output text", root...)
	require.NoError(t, err)
	account = strings.TrimSpace(account)
	_, err = run("account="+account+"\n"+script, root...)
	require.NoError(t, err)

	a.kubectl("create", "serviceaccount", "web")
	a.kubectl("create", "serviceaccount", "other")
	upload := func(who, audience string) (string, error) {
		a.write("token", strings.TrimSpace(a.kubectl("create", "token", who, "--audience="+audience)))
		home := t.TempDir() // a new home, because the AWS CLI caches credentials there
		return run("echo hello | aws s3 cp - s3://photos/"+who, "HOME="+home,
			"AWS_WEB_IDENTITY_TOKEN_FILE="+a.dir+"/token", "AWS_ROLE_ARN=arn:aws:iam::"+account+":role/ci")
	}
	_, err = upload("web", "minikv")
	require.NoError(t, err)
	out, err = upload("other", "minikv")
	require.Error(t, err)
	require.Contains(t, out, "AccessDenied")
	out, err = upload("web", a.URL)
	require.Error(t, err)
	require.Contains(t, out, "InvalidIdentityToken")
}

// documentedCommands returns the first sh block below a heading of a page in docs/.
func documentedCommands(t *testing.T, file, heading string) string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/" + file)
	require.NoError(t, err)
	_, below, _ := strings.Cut(string(text), "\n"+heading+"\n")
	_, below, _ = strings.Cut(below, "```sh\n")
	script, _, ok := strings.Cut(below, "```")
	require.True(t, ok, "%s has no commands below %s", file, heading)
	return script
}
