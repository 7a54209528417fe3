package command

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/certs"
	"minikv/internal/ops"
	"minikv/internal/textenc"
	"minikv/internal/units"
)

const remoteHelp = "URL is https://HOST[:PORT][/BUCKET]; without a bucket, the one there has the same name. The " +
	"credentials come from --remote-access-key and --remote-secret-key, or else from MINIKV_REMOTE_ACCESS_KEY " +
	"and MINIKV_REMOTE_SECRET_KEY, or from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. The store keeps them " +
	"encrypted. A private address must be listed in the server's setting reach.allow."

// remoteFlags holds the flags that describe a remote, the bucket on another server that replication
// writes to.
type remoteFlags struct {
	ops.RemoteSettings
	secretKey, bandwidth, caFile string
}

func (r *remoteFlags) add(c *cobra.Command, isNew bool) {
	r.addConnection(c, isNew)
	c.Flags().BoolVar(&r.AllowUnversioned, "allow-unversioned", false, "accept a remote bucket without versioning, which keeps only current objects")
}

// addConnection registers the flags that apply both to a remote and to the other site of a
// primary-standby pair.
func (r *remoteFlags) addConnection(c *cobra.Command, isNew bool) {
	f := c.Flags()
	if isNew {
		f.StringVar(&r.Name, "name", "", "name of the remote (default: derived from its URL)")
		f.StringVar(&r.Region, "remote-region", "", "region of the bucket at the remote (default: detected)")
	}
	f.StringVar(&r.AccessKey, "remote-access-key", "", "access key at the remote (MINIKV_REMOTE_ACCESS_KEY)")
	f.StringVar(&r.secretKey, "remote-secret-key", "", "secret key at the remote; prefer MINIKV_REMOTE_SECRET_KEY, because other local users can see flags")
	f.StringVar(&r.caFile, "remote-ca-cert", "", "CA certificate (PEM `file`) to trust for the remote in addition to the system's")
	f.StringVar(&r.bandwidth, "bandwidth", "", "send at most this `size` per second, such as 10MiB; 0 is no limit")
	f.BoolVar(&r.VirtualHost, "virtual-host", false, "name the remote's bucket in the host instead of the path")
	f.BoolVar(&r.AllowUnencrypted, "allow-unencrypted", false, "send encrypted objects without TLS, and to a server that cannot encrypt them")
}

// read completes r.RemoteSettings and the secret key: it parses --bandwidth, reads the file of
// --remote-ca-cert, and checks that the access key and the secret key are set together.
func (r *remoteFlags) read() (err error) {
	if r.bandwidth != "" {
		if r.Bandwidth, err = units.ParseSize(strings.TrimSuffix(r.bandwidth, "/s")); err != nil {
			return usagef("--bandwidth: %v", err)
		}
	}
	if r.caFile != "" {
		pem, err := textenc.ReadFile(r.caFile)
		if err != nil {
			return usagef("--remote-ca-cert: %v", err)
		}
		r.CACert = certs.CleanPEM(string(pem))
	}
	if r.AccessKey != "" {
		r.secretKey = cmp.Or(r.secretKey, os.Getenv("MINIKV_REMOTE_SECRET_KEY"))
	}
	if (r.AccessKey == "") != (r.secretKey == "") {
		return usagef("--remote-access-key and --remote-secret-key (or MINIKV_REMOTE_SECRET_KEY) must be set together")
	}
	return nil
}

// request builds the request that adds the remote with the URL address to bucket.
func (r *remoteFlags) request(bucket, address string) (*ops.RemoteAddRequest, error) {
	u, err := url.Parse(address)
	if err != nil || !isRemoteURL(u) {
		return nil, usagef("the URL of a remote is http://HOST[:PORT][/BUCKET] or https://HOST[:PORT][/BUCKET]")
	}
	if secret, ok := u.User.Password(); ok && r.AccessKey == "" {
		r.AccessKey, r.secretKey = u.User.Username(), secret
	}
	if err := r.read(); err != nil {
		return nil, err
	}
	variables := [][2]string{
		{"MINIKV_REMOTE_ACCESS_KEY", "MINIKV_REMOTE_SECRET_KEY"},
		{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"},
	}
	for _, names := range variables {
		if r.AccessKey == "" {
			r.AccessKey, r.secretKey = os.Getenv(names[0]), os.Getenv(names[1])
		}
	}
	if r.AccessKey == "" || r.secretKey == "" {
		return nil, usagef("the remote needs credentials: set MINIKV_REMOTE_ACCESS_KEY and MINIKV_REMOTE_SECRET_KEY")
	}
	r.Endpoint = u.Scheme + "://" + u.Host
	r.RemoteBucket = strings.Trim(u.Path, "/")
	return &ops.RemoteAddRequest{Bucket: bucket, RemoteSettings: r.RemoteSettings, SecretKey: r.secretKey}, nil
}

// isRemoteURL reports whether u names an HTTP server and at most a bucket.
func isRemoteURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	hasKey := strings.Contains(strings.Trim(u.Path, "/"), "/")
	return isHTTP && u.Host != "" && u.RawQuery == "" && !hasKey
}

func newRemote(e *env) *cobra.Command {
	var flags remoteFlags
	add := &cobra.Command{
		Use: "add BUCKET URL", Short: "Add a remote to a bucket", Args: argsOf(2, 2),
		Long: "Add a remote to a bucket, and print the ARN that names it in PutBucketReplication. The bucket at " +
			"the remote must exist. Nothing is sent until a rule names the remote.\n\n" + remoteHelp,
		Example: "  minikv remote add photos https://s3.example.com/photos-copy --name offsite",
	}
	flags.add(add, true)
	runCall(e, add, func(ctx context.Context, cl *client.Client, args []string) (*ops.Remote, error) {
		q, err := flags.request(args[0], args[1])
		if err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.RemoteAdd, q, nil)
	}, func(r *ops.Remote) error {
		_, err := fmt.Fprintln(e.out, r.ARN)
		return err
	})
	list := &cobra.Command{Use: "ls [BUCKET]", Short: "List remotes", Args: argsOf(0, 1)}
	runCall(e, list, func(ctx context.Context, cl *client.Client, args []string) (*ops.RemoteListAnswer, error) {
		return ops.Call(ctx, cl, ops.RemoteList, &ops.ReplicationScope{Bucket: argAt(args, 0)}, nil)
	}, func(a *ops.RemoteListAnswer) error { return remoteTable(e, a.Remotes...) })
	remove := &cobra.Command{Use: "rm BUCKET REMOTE", Short: "Remove a remote that no rule names", Args: argsOf(2, 2)}
	runCall(e, remove, func(ctx context.Context, cl *client.Client, args []string) (*ops.None, error) {
		return ops.Call(ctx, cl, ops.RemoteRemove, &ops.ReplicationScope{Bucket: args[0], Remote: args[1]}, nil)
	}, func(*ops.None) error { return nil })
	return parentCommand("remote", "Manage the S3 servers that buckets are replicated to",
		"Manage remotes. A remote is a bucket on another S3 server, with the credentials to write there. "+
			"minikv replicate add creates a remote and a rule in one step.\n\n"+replicationRights,
		add, list, newRemoteSet(e), remove)
}

func newRemoteSet(e *env) *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use: "set BUCKET REMOTE", Short: "Change the credentials, the bandwidth limit or other settings of a remote", Args: argsOf(2, 2),
		Example: "  minikv remote set photos offsite --bandwidth 10MiB",
	}
	flags.add(c, false)
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.Remote, error) {
		if err := flags.read(); err != nil {
			return nil, err
		}
		scope := ops.ReplicationScope{Bucket: args[0], Remote: args[1]}
		q := ops.RemoteSetRequest{
			ReplicationScope: scope, AccessKey: flags.AccessKey, SecretKey: flags.secretKey,
			Bandwidth: ifChanged(c, "bandwidth", flags.Bandwidth), CACert: ifChanged(c, "remote-ca-cert", flags.CACert),
			VirtualHost:      ifChanged(c, "virtual-host", flags.VirtualHost),
			AllowUnencrypted: ifChanged(c, "allow-unencrypted", flags.AllowUnencrypted),
			AllowUnversioned: ifChanged(c, "allow-unversioned", flags.AllowUnversioned),
		}
		if q == (ops.RemoteSetRequest{ReplicationScope: scope}) {
			return nil, usagef("name a setting to change, such as --bandwidth or --remote-access-key")
		}
		return ops.Call(ctx, cl, ops.RemoteSet, &q, nil)
	}, func(r *ops.Remote) error { return remoteTable(e, *r) })
	return c
}

// ifChanged returns a pointer to value if the flag is set on the command line, and nil otherwise.
func ifChanged[T any](c *cobra.Command, flag string, value T) *T {
	if !c.Flags().Changed(flag) {
		return nil
	}
	return &value
}

func remoteTable(e *env, all ...ops.Remote) error {
	var rows [][]string
	for _, r := range all {
		limit := "-"
		if r.Bandwidth > 0 {
			limit = bytesText(uint64(r.Bandwidth)) + "/s"
		}
		rows = append(rows, []string{r.Bucket, r.Name, r.Endpoint + "/" + r.RemoteBucket, printable(r.AccessKey), limit, r.ARN})
	}
	return table(e.out, "BUCKET REMOTE URL ACCESS-KEY BANDWIDTH ARN", rows)
}
