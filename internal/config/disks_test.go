package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

func TestDataPaths(t *testing.T) {
	for _, c := range []struct{ args, env, file, want, fails string }{
		{want: "./data"},
		{args: "--data /a,b:c", want: "/a,b:c"},
		{env: "MINIKV_DATA=/a,/b", want: "/a,/b"},
		{args: "--data /a,x --data /b", want: "/a,x /b"},
		{file: `data: ["/a,x", /b]`, want: "/a,x /b"},
		{file: "data: [/a]", want: "/a"},
		{file: "disks: {paths: [/a, /b], shared: true}", want: "/a /b"},
		{env: "MINIKV_DATA=/data MINIKV_DISKS_PATHS=/a,/b", want: "/a /b"},
		{args: "--data /c", env: "MINIKV_DISKS_PATHS=/a,/b", want: "/c"},
		{args: "--data /c", file: "data: [/a, /b]", want: "/c"},
		{args: "--data /a --data /a", fails: "listed twice"},
		{args: "--data /a --data=", fails: "is not allowed"},
		{args: "--code 2+3", fails: "is not allowed"},
	} {
		environ := strings.Fields(c.env)
		if c.file != "" {
			name := filepath.Join(t.TempDir(), "minikv.yaml")
			require.NoError(t, os.WriteFile(name, []byte(c.file), 0o600))
			environ = append(environ, "MINIKV_CONFIG="+name)
		}
		fs := pflag.NewFlagSet("serve", pflag.ContinueOnError)
		AddFlags(fs)
		require.NoError(t, fs.Parse(strings.Fields(c.args)))
		cfg, err := Load(fs, environ)
		if c.fails != "" {
			require.ErrorContains(t, err, c.fails, "%+v", c)
			continue
		}
		require.NoError(t, err, "%+v", c)
		require.Equal(t, strings.Fields(c.want), cfg.DataPaths(), "%+v", c)
		require.Equal(t, cfg.DataPaths()[0], cfg.Data)
	}
}
