package command

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"minikv/internal/certs"
)

func newCert(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "cert", Short: "Create certificates for mutual TLS between nodes", Args: noArgs,
		Long: "Create certificates for mutual TLS between the nodes of a cluster. Give each node a " +
			"directory with ca.crt, NODE.crt and NODE.key, and pass it to minikv serve --cluster-tls. " +
			"Keep ca.key off the nodes.\n\n" +
			"Existing files are only overwritten with --renew. Running nodes reload changed " +
			"certificates automatically, and minikv status warns 30 days before a certificate expires.",
		Example: "  minikv cert ca --dir ./certs\n  minikv cert node --dir ./certs n1\n  minikv cert node --dir ./certs --renew n1",
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.AddCommand(newCertCA(e), newCertNode(e))
	return c
}

// certFiles is the JSON output of minikv cert: the paths of a new certificate and its key.
type certFiles struct {
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

func newCertCA(e *env) *cobra.Command {
	c := &cobra.Command{Use: "ca", Short: "Create a certificate authority (ca.crt and ca.key)", Args: noArgs}
	dir := c.Flags().String("dir", ".", "output directory")
	typeFlags(c, "path", "dir")
	valid := c.Flags().Duration("valid", 10*365*24*time.Hour, "validity period of the certificate")
	c.Flags().BoolVar(&e.json, "json", false, "print JSON")
	c.RunE = func(*cobra.Command, []string) error {
		if *valid <= 0 {
			return usagef("--valid is %v; allowed: more than 0", *valid)
		}
		ca, err := certs.NewCA("", time.Now(), *valid)
		if err != nil {
			return err
		}
		if err := certs.SaveCA(*dir, ca); err != nil {
			return err
		}
		if e.json {
			return printJSON(e.out, certFiles{filepath.Join(*dir, certs.CACertFile), filepath.Join(*dir, certs.CAKeyFile)})
		}
		_, err = fmt.Fprintf(e.out, "%s and %s in %s\n", certs.CACertFile, certs.CAKeyFile, *dir)
		return err
	}
	return c
}

func newCertNode(e *env) *cobra.Command {
	c := &cobra.Command{Use: "node NAME", Short: "Create a node certificate signed by the certificate authority"}
	dir := c.Flags().String("dir", ".", "directory that contains ca.crt and ca.key, and receives the new files")
	typeFlags(c, "path", "dir")
	list := c.Flags().String("roles", "gateway,coordinator,volume", "comma-separated roles that the certificate permits")
	hosts := c.Flags().StringSlice("host", nil, "DNS names and IP addresses of the node; clients verify them, other nodes do not")
	valid := c.Flags().Duration("valid", 2*365*24*time.Hour, "validity period of the certificate")
	c.Flags().BoolVar(&e.json, "json", false, "print JSON")
	renew := c.Flags().Bool("renew", false, "replace the existing certificate, keeping its roles and hosts unless they are given")
	c.Args = func(_ *cobra.Command, args []string) error {
		if len(args) != 1 || certs.CheckNode(args[0]) != nil {
			return usagef("minikv cert node takes the name of one node: 1 to 63 letters, digits, '.', '_' and '-'")
		}
		return nil
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		roles, err := certs.ParseRoles(*list)
		if err != nil {
			return usageError{err}
		}
		if *valid <= 0 {
			return usagef("--valid is %v; allowed: more than 0", *valid)
		}
		ca, err := certs.LoadCA(*dir)
		if err != nil {
			return err
		}
		r := certs.Request{Identity: certs.Identity{Node: args[0], Roles: roles}, Hosts: *hosts, Validity: *valid}
		save := certs.SaveNode
		if *renew {
			if err := inheritFromExisting(&r, *dir, cmd.Flags().Changed("roles"), cmd.Flags().Changed("host")); err != nil {
				return err
			}
			save = certs.RenewNode
		}
		pair, err := ca.Issue(r)
		if err != nil {
			return err
		}
		if err := save(*dir, args[0], pair); errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%w; add --renew to replace them", err)
		} else if err != nil {
			return err
		}
		cert, key := certs.NodeFiles(*dir, args[0])
		if e.json {
			return printJSON(e.out, certFiles{cert, key})
		}
		_, err = fmt.Fprintf(e.out, "%s\n%s\n", cert, key)
		return err
	}
	return c
}

// inheritFromExisting copies the roles and hosts of the node's current certificate in dir into r,
// for a renewal. If roles or hosts is true, the user has set that flag, and its value in r is kept.
func inheritFromExisting(r *certs.Request, dir string, roles, hosts bool) error {
	old, err := certs.LoadNode(dir, r.Node)
	if err != nil {
		return err
	}
	if id, err := certs.IdentityOf(old); err == nil && !roles {
		r.Roles = id.Roles
	}
	if !hosts {
		r.Hosts = old.DNSNames
		for _, ip := range old.IPAddresses {
			r.Hosts = append(r.Hosts, ip.String())
		}
	}
	return nil
}
