package command

import (
	"context"
	"fmt"
	"net"
	"os"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/transfer"
	"minikv/gateway"
	"minikv/gateway/takeover"
	"minikv/internal/certs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/node"
	"minikv/internal/node/datadir"
	"minikv/internal/ops"
)

// MinIOServer describes the server whose place minikv serve takes.
type MinIOServer struct {
	Drives  []string // nil if there is nothing to take over
	Secrets miniofolder.Secrets

	ShareElsewhere float64 // see takeover.Folder
	CreatesRingKey bool    // see node.MinIOKey
	LacksKMSKey    bool    // see node.MinIOKey.IsMissing

	StatusNotes         []string     // see node.Options
	IgnoredRestrictions []string     // see node.Options
	LocalSecret         string       // see node.Options
	OnDataDir           func() error // see node.Options

	Settings         gateway.MinIOSettings
	MoreCertificates []certs.Files // see node.Options
	// Listen, if not nil, opens the ports.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
}

// Main is like the function Main, in the place of the server.
func (s MinIOServer) Main(args []string) int {
	return runUntilSignal(Machine{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, minio: &s}, args)
}

func (s MinIOServer) takeover() *node.MinIO {
	if s.Drives == nil {
		return nil
	}
	return &node.MinIO{
		Folder: takeover.Folder{
			Open:    func() (*miniofolder.Deployment, error) { return miniofolder.Open(s.Drives, s.Secrets) },
			Prepare: transfer.PrepareTakeover(s.Secrets.RootUser),

			ShareElsewhere: s.ShareElsewhere,
		},
	}
}

func newOriginLosses(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "losses", Short: "Show or accept what was not taken over from MinIO's data folder", Args: noArgs,
		Example: "  minikv origin losses\n  minikv origin losses --accept-loss server-config",
		Long: "Show the identities, the server configuration and the whole buckets that the MinIO-compatible image " +
			"could not take over at its first start. The status is degraded until these losses are accepted. " +
			"For the objects and settings of a bucket, see minikv origin copy. While a move waits to begin, this command " +
			"also shows and accepts those of all buckets, without copying anything.\n\n" +
			"Exits with 8 if a loss is not accepted.",
	}
	accepted := addOriginLosses(c)
	var left []string
	runCall(e, c, func(ctx context.Context, cl *client.Client, _ []string) (*ops.TakeoverLosses, error) {
		a, err := ops.Call(ctx, cl, ops.OriginLosses, &ops.TakeoverLossesRequest{AcceptLoss: *accepted}, nil)
		if err == nil {
			left = a.Unaccepted()
		}
		return a, err
	}, func(a *ops.TakeoverLosses) error {
		for _, text := range a.NotTaken {
			fmt.Fprintln(e.out, "not taken:", printable(text))
		}
		for _, l := range a.Losses {
			fmt.Fprintf(e.out, "%s: %s: %s\n", transfer.Loss{Accepted: l.Accepted}.Event().Kind, l.Property, l.Reason)
		}
		return nil
	})
	c.PostRunE = func(*cobra.Command, []string) error {
		if left != nil {
			return differsError{lost: left}
		}
		return nil
	}
	return c
}

// KMSFile marks a store that was created with MinIO's KMS key.
const KMSFile = datadir.MinIOKeyFile
