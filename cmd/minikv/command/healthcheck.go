package command

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"minikv/cmd/minikv/client"
	"minikv/internal/client/httpclient"
	"minikv/internal/config"
	"minikv/internal/node"
)

// healthTimeout limits the health request. It is shorter than the usual timeouts of container
// health checks.
const healthTimeout = 5 * time.Second

func newHealthcheck(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "healthcheck", Short: "Check that the local node is ready (container probe)", Args: noArgs,
		Long: "Check that the node on this machine is ready to serve requests. Use it as the HEALTHCHECK " +
			"of a container image that has no shell, or as an exec probe.\n\n" +
			"The command finds the REST address as minikv serve does: from --rest, the environment or " +
			"the file named by --config. In a container, if neither flag is given, it uses the flags of " +
			"the container's first process.",
		Example: "  minikv healthcheck\n  minikv healthcheck --live --rest 127.0.0.1:5000",
	}
	config.AddFlags(c.Flags())
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = f.Name != "config" && f.Name != "rest" })
	live := c.Flags().Bool("live", false, "check only that the process responds (liveness), not that it is ready")
	c.Flags().BoolVar(&e.json, "json", false, "print JSON")
	typeFlags(c, "path", "config")
	typeFlags(c, "address", "rest")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		flags, path := cmd.Flags(), "/health/ready"
		if *live {
			path = "/health/live"
		}
		if first := servingFlags("/proc/1/cmdline"); first != nil && !anyChangedExcept(flags, "live", "json") {
			flags = first
		}
		cfg, err := config.Load(flags, os.Environ())
		// Ignore an error that comes with a configuration. It only means that validation failed, and the
		// settings may have been edited since the node started.
		if cfg == nil {
			return usageError{err}
		}
		status, err := probeHealth(cmd.Context(), cfg, path)
		if err != nil {
			return err
		}
		if e.json {
			return printJSON(e.out, map[string]string{"status": status})
		}
		_, err = fmt.Fprintln(e.out, status)
		return err
	}
	return c
}

// anyChangedExcept reports whether the command line sets any flag other than those named in but.
func anyChangedExcept(flags *pflag.FlagSet, but ...string) (any bool) {
	flags.Visit(func(f *pflag.Flag) { any = any || !slices.Contains(but, f.Name) })
	return any
}

// servingFlags parses a /proc/PID/cmdline file and returns the flags of that process if it is
// minikv serve or run, or nil otherwise. In a container, the server is the first process, and the
// health check does not otherwise know the flags that it was started with.
func servingFlags(cmdline string) *pflag.FlagSet {
	text, err := os.ReadFile(cmdline)
	self, selfErr := os.Executable()
	if err != nil || selfErr != nil {
		return nil
	}
	var args []string
	for arg := range bytes.SplitSeq(bytes.TrimSuffix(text, []byte{0}), []byte{0}) {
		args = append(args, string(arg))
	}
	if len(args) < 2 || filepath.Base(args[0]) != filepath.Base(self) || !slices.Contains([]string{"serve", "run"}, args[1]) {
		return nil
	}
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	config.AddFlags(flags)
	flags.ParseErrorsAllowlist.UnknownFlags = args[1] == "run"
	if flags.Parse(args[2:]) != nil {
		return nil
	}
	return flags
}

// probeHealth requests a health endpoint of the local node and returns the one-word status. It
// returns an error if the node is unreachable or does not respond with 200.
func probeHealth(ctx context.Context, cfg *config.Config, path string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	url := "http://"
	if cfg.TLS() {
		url = "https://"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+node.Reachable(cfg.REST)+path, nil)
	if err != nil {
		return "", usageError{err}
	}
	// Skip certificate verification, because the certificate is for the host names that other machines
	// use. The request contains no secrets.
	web := httpclient.New(httpclient.Options{TLS: &tls.Config{InsecureSkipVerify: true}, NoKeepAlive: true})
	resp, err := web.Do(req)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return "", &client.Error{Status: http.StatusServiceUnavailable, Message: "Nothing listens on " + req.URL.Host + "."}
	}
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	if err != nil {
		return "", err
	}
	if resp.StatusCode != http.StatusOK {
		e := &client.Error{Status: resp.StatusCode}
		if json.Unmarshal(text, e) != nil || e.Message == "" {
			e.Message = fmt.Sprintf("%s answered %s", req.URL, resp.Status)
		}
		return "", e
	}
	var a struct{ Status string }
	if err := json.Unmarshal(text, &a); err != nil {
		return "", fmt.Errorf("the response of %s is not from minikv: %w", req.URL, err)
	}
	return a.Status, nil
}
