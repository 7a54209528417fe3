package command

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/doctor"
	"minikv/cmd/minikv/progress"
)

func newDoctor(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "doctor", Short: "Check the guarantees of any S3 server", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.AddCommand(newDoctorCAS(e))
	return c
}

func newDoctorCAS(e *env) *cobra.Command {
	var (
		cfg    doctor.Config
		caCert string
	)
	c := &cobra.Command{
		Use: "cas", Short: "Check that conditional writes (compare-and-swap) are atomic", Args: noArgs,
		Example: "  minikv doctor cas --endpoint http://127.0.0.1:9000\n  minikv doctor cas --endpoint http://a:9000 --endpoint http://b:9000 \\\n" +
			"      --duration 1m --generations 100000",
		Long: "Check that compare-and-swap is atomic on any S3 server, so that it is safe to build locks " +
			"on.\n\n" +
			"In each generation, all writers PUT the same key at once, with If-Match set to the current " +
			"ETag. Every tenth generation uses If-None-Match: * on a deleted key instead. Exactly one " +
			"write may succeed, and a read must return its data. A write that got no response may have " +
			"been applied at most once.\n\n" +
			"The command first checks that all endpoints are writable S3 servers of one store, and " +
			"writes nothing to any other endpoint, such as the REST port. It creates and removes a " +
			"temporary bucket unless --bucket is given.\n\n" +
			"Credentials come from the flags, or else from the first of these pairs that is set: " +
			"MINIKV_ACCESS_KEY and MINIKV_SECRET_KEY, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD.\n\n" +
			"Exits with 0 if every generation passed, with 1 if conditions are ignored or violated, and " +
			"with 5 if the check could not be run.",
	}
	f := c.Flags()
	f.StringArrayVar(&cfg.Endpoints, "endpoint", nil, "URL of the S3 API; repeat it to spread the writers over several endpoints of one store")
	f.StringVar(&cfg.AccessKey, "access-key", "", "access key")
	f.StringVar(&cfg.SecretKey, "secret-key", "", "secret key; prefer a variable, because other local users can see flags")
	f.StringVar(&cfg.Region, "region", "us-east-1", "region to sign requests for")
	f.StringVar(&cfg.Bucket, "bucket", "", "existing bucket to use; one key is written to it and deleted")
	f.IntVar(&cfg.Writers, "writers", 50, "number of concurrent writers, 2 to 1000")
	f.IntVar(&cfg.Generations, "generations", 100, "maximum number of generations")
	f.DurationVar(&cfg.Duration, "duration", 0, "maximum run time; 0 means no limit")
	f.DurationVar(&cfg.Timeout, "timeout", 30*time.Second, "timeout of one request")
	f.StringVar(&caCert, "ca-cert", "", "CA certificate (PEM) to trust in addition to the system's")
	f.BoolVar(&e.json, "json", false, "print JSON")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case len(cfg.Endpoints) == 0:
			return usagef("--endpoint: name an S3 endpoint, http://host:port")
		case cfg.Writers < 2 || cfg.Writers > 1000:
			return usagef("--writers: %d is not allowed; allowed: 2 to 1,000", cfg.Writers)
		case cfg.Generations < 1 || cfg.Timeout <= 0 || cfg.Duration < 0:
			return usagef("--generations, --timeout and --duration must be positive")
		}
		if err := doctorCredentials(&cfg); err != nil {
			return err
		}
		if caCert != "" {
			pool, err := client.Trust(caCert)
			if err != nil {
				return usageError{err}
			}
			cfg.TLS = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
		}
		line := e.progress()
		cfg.Progress = func(r doctor.Report) {
			line.Show(progress.State{What: "racing", Done: int64(r.Generations), Total: int64(cfg.Generations), Unit: "generations",
				More: fmt.Sprintf("%d violations", len(r.Violations))})
		}
		r, err := doctor.CAS(cmd.Context(), cfg)
		line.End()
		perr := printCAS(e, r)
		if err == nil {
			err = perr
		}
		return err
	}
	return c
}

func doctorCredentials(cfg *doctor.Config) error {
	for _, p := range [][2]string{
		{cfg.AccessKey, cfg.SecretKey},
		{os.Getenv("MINIKV_ACCESS_KEY"), os.Getenv("MINIKV_SECRET_KEY")},
		{os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY")},
		{os.Getenv("MINIKV_ROOT_USER"), os.Getenv("MINIKV_ROOT_PASSWORD")},
	} {
		if (p[0] == "") != (p[1] == "") {
			return usagef("only one of access key and secret key is set; set both")
		}
		if p[0] != "" {
			cfg.AccessKey, cfg.SecretKey = p[0], p[1]
			return nil
		}
	}
	return usagef("credentials are missing: MINIKV_ACCESS_KEY and MINIKV_SECRET_KEY, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
}

func printCAS(e *env, r doctor.Report) error {
	if e.json {
		return printJSON(e.out, r)
	}
	for _, v := range r.Violations {
		fmt.Fprintln(e.out, v)
	}
	// No generation finished, so there are no totals to print. The caller reports the error.
	if r.Generations == 0 {
		return nil
	}
	_, err := fmt.Fprintf(e.out, "%d generations of %d writers in %.1f s: %d writes succeeded, %d were refused, %d without an answer; %d violations\n",
		r.Generations, r.Writers, r.Seconds, r.Succeeded, r.Refused, r.Unknown, len(r.Violations))
	return err
}

// doctorUnavailable reports whether err means that minikv doctor could not complete its check.
func doctorUnavailable(err error) bool { return errors.Is(err, doctor.ErrUnavailable) }
