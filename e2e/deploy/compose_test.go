//go:build e2e

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"minikv/internal/config"
	"minikv/internal/testutil/testenv"
)

// composeVariables holds values for the environment variables that a user of the compose files must
// set.
var composeVariables = map[string]string{"MINIKV_ROOT_PASSWORD": "change-me-please", "MINIKV_CLUSTER_SECRET": strings.Repeat("0123456789", 4)}

// TestComposeFiles checks that minikv serve accepts the settings of each node in
// deploy/compose*.yaml without warnings, and that the files that other services mount exist.
func TestComposeFiles(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../deploy/compose*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	variable := regexp.MustCompile(`\$\{(\w+):[-?]([^}]*)\}`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		filled := variable.ReplaceAllStringFunc(string(text), func(s string) string {
			m := variable.FindStringSubmatch(s)
			if v := composeVariables[m[1]]; v != "" {
				return v
			}
			return m[2]
		})
		var compose struct {
			Services map[string]struct {
				Image       string
				Environment map[string]string
				Volumes     []string
			}
		}
		require.NoError(t, yaml.Unmarshal([]byte(filled), &compose), file)
		nodes := 0
		for name, s := range compose.Services {
			if s.Image != "minikv" {
				for _, v := range s.Volumes {
					if from, _, _ := strings.Cut(v, ":"); strings.HasPrefix(from, "./") {
						require.FileExists(t, filepath.Join("../../deploy", from), name)
					}
				}
				continue
			}
			nodes++
			// The container image sets these variables.
			environ := []string{"MINIKV_DATA=/data", "MINIKV_S3=:9000", "MINIKV_REST=:5000"}
			for key, value := range s.Environment {
				environ = append(environ, key+"="+value)
			}
			flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
			config.AddFlags(flags)
			c, err := config.Load(flags, environ)
			require.NoError(t, err, "%s: %s", file, name)
			require.Empty(t, c.Warnings, "%s: %s", file, name)
		}
		require.Positive(t, nodes, file)
	}
}

// TestDockerComposeAcceptsTheFiles validates deploy/compose*.yaml with docker-compose config, which
// needs no Docker engine.
func TestDockerComposeAcceptsTheFiles(t *testing.T) {
	t.Parallel()
	compose := testenv.Need(t, "docker-compose")
	files, err := filepath.Glob("../../deploy/compose*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		cmd := exec.CommandContext(t.Context(), compose, "-f", file, "config", "-q")
		cmd.Env = os.Environ()
		for key, value := range composeVariables {
			cmd.Env = append(cmd.Env, key+"="+value)
		}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s: %s", file, out)
	}
}

// TestComposeHAProxyAndPrometheusConfigs checks that HAProxy and Prometheus accept their
// configuration files in deploy/compose.
func TestComposeHAProxyAndPrometheusConfigs(t *testing.T) {
	t.Parallel()
	for program, args := range map[string][]string{
		"haproxy":  {"-c", "-f", "../../deploy/compose/haproxy.cfg"},
		"promtool": {"check", "config", "../../deploy/compose/prometheus.yml"},
	} {
		t.Run(program, func(t *testing.T) {
			out, err := exec.CommandContext(t.Context(), testenv.Need(t, program), args...).CombinedOutput()
			require.NoError(t, err, "%s", out)
		})
	}
}
