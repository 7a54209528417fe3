package command

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"minikv/internal/config"
	"minikv/internal/node"
	"minikv/internal/node/process"
)

func newServe(e *env) *cobra.Command {
	c := &cobra.Command{
		Use:   "serve",
		Short: "Run the server, alone or as a node of a cluster",
		Long: "Run the server, which provides the S3 API, the REST API, health checks and metrics.\n\n" +
			"Each setting is a flag (--fsync-interval), an environment variable (MINIKV_FSYNC_INTERVAL) " +
			"and a key in the YAML file named by --config (fsync-interval). Flags override variables, " +
			"which override the file. A size is written as 512MiB or 2G, a duration as 90s or 7d, and a " +
			"list with commas.\n\n" +
			"SIGTERM and SIGINT shut the server down after running requests finish; a second signal " +
			"exits immediately. SIGHUP reloads the settings and applies changes to " +
			strings.Join(config.Reloadable, ", ") + ". If the terminal has been closed, SIGHUP shuts the server " +
			"down instead, except under nohup.\n\n" +
			"Secrets have no flag, because other local users can see flags. Set them in the environment " +
			"or in the file:\n" +
			secretSettings(),
		Example: "  minikv serve --data ./data\n" +
			"  minikv serve --data /mnt/disk1 --data /mnt/disk2 --data /mnt/disk3\n" +
			"  minikv serve --dev\n" +
			"  minikv serve --config /etc/minikv/minikv.yaml",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usagef("minikv serve: unknown argument %q; the data directory is a flag: --data DIR", args[0])
			}
			return nil
		},
	}
	config.AddFlags(c.Flags())
	groupSettings(c)
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		var unknown *pflag.NotExistError
		if errors.As(err, &unknown) {
			if h := config.FlagHint(unknown.GetSpecifiedName()); h != "" {
				return usagef("%w; %s", err, h)
			}
		}
		return usageError{err}
	})
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := config.Load(cmd.Flags(), os.Environ())
		if err != nil {
			return usageError{err}
		}
		if cfg.TakeoverMove && e.minio == nil {
			return usagef("takeover.move works only with minio server, on MinIO's data folder")
		}
		ctx, reloads := handleSIGHUP(cmd.Context())
		var minio MinIOServer
		if e.minio != nil {
			minio = *e.minio
		}
		err = node.Run(ctx, node.Options{
			Config: cfg, Fatal: process.Exit, Log: e.err, Reloads: reloads,
			MinIO: minio.takeover(), StatusNotes: minio.StatusNotes, OnDataDir: minio.OnDataDir,
			IgnoredRestrictions: minio.IgnoredRestrictions, LocalSecret: minio.LocalSecret,
			AsMinIO: e.minio != nil, MinIOSettings: minio.Settings, MoreCertificates: minio.MoreCertificates, Listen: minio.Listen,
			MinIOKey: node.MinIOKey{Value: minio.Secrets.KMSKey, CreatesRingKey: minio.CreatesRingKey, IsMissing: minio.LacksKMSKey},
			Reload:   func() (*config.Config, error) { return config.Load(cmd.Flags(), os.Environ()) },
		}, e.out)
		var setting node.SettingError
		if errors.As(err, &setting) {
			return usageError{err}
		}
		return err
	}
	return c
}

// groupSettings assigns each flag of minikv serve its type and its section in the help, and keeps
// the flags in the order of config.Settings.
func groupSettings(c *cobra.Command) {
	c.Flags().SortFlags = false
	settings := config.Settings()
	typeFlags(c, "path", "config")
	groupFlags(c, settings[0].Group, "config")
	for _, s := range settings {
		if !s.Secret {
			typeFlags(c, s.Type, s.Key)
			groupFlags(c, s.Group, s.Key)
		}
	}
}

// secretSettings returns the help lines for the secret settings, which have no flag.
func secretSettings() string {
	var b strings.Builder
	for _, s := range config.Settings() {
		if s.Secret {
			fmt.Fprintf(&b, "\n  %-26s  %s", s.Env, s.Usage)
		}
	}
	return b.String()
}
