package command

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/transfer"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
)

// s3Port is the default port of the S3 API (the setting s3).
const s3Port = objectcmd.S3Port

// describeS3Endpoint changes the help of --endpoint for a command that connects to the S3 API
// instead of the REST API.
func (*connection) describeS3Endpoint(cmd *cobra.Command) {
	cmd.Flag("endpoint").Usage = "URL of this store's S3 API (MINIKV_S3_ENDPOINT) (default: the port that the node at " +
		"MINIKV_ENDPOINT names, or else " + s3Port + ")"
}

// openS3 connects to the S3 API of this store. It finds the credentials in the same way as all
// other client commands.
func (c *connection) openS3(ctx context.Context, parallel int) (*transfer.S3, error) {
	file, err := c.readConfig()
	if err != nil {
		return nil, usageError{err}
	}
	trust, err := trusting(c.caFile(file))
	if err != nil {
		return nil, err
	}
	web := newProbeClient(trust)
	defer web.CloseIdleConnections()
	endpoint := cmp.Or(c.endpoint, os.Getenv("MINIKV_S3_ENDPOINT"))
	if endpoint == "" {
		node, err := objectcmd.AskNode(ctx, web.Do, cmp.Or(configuredREST(file), endpointDefault))
		if err != nil {
			return nil, usageError{err}
		}
		if endpoint, err = c.env.s3OrDefault(ctx, node); err != nil {
			return nil, err
		}
	}
	cfg, err := c.resolve(endpoint, file)
	if err != nil {
		return nil, err
	}
	keys := transfer.Keys{AccessKey: cfg.AccessKey, SecretKey: cfg.SecretKey, SessionToken: cfg.SessionToken}
	if keys.AccessKey == "" {
		keys = objectcmd.DevKeys(ctx, web.Do, endpoint)
	}
	return openS3(ctx, endpoint, keys.Provider(), cfg.CACert, parallel)
}

// newProbeClient returns the client with which a command asks a server for its S3 address.
func newProbeClient(trust *tls.Config) *http.Client { return s3client.NewHTTP(trust, 1) }

// s3OrDefault returns the URL of a node's S3 API, for the commands that may assume s3Port.
func (e *env) s3OrDefault(ctx context.Context, node *objectcmd.Node) (string, error) {
	address, err := node.S3OrDefault(ctx)
	if err != nil {
		return "", &client.Error{Status: http.StatusServiceUnavailable, Message: errs.Plain(err)}
	}
	e.warnOfGuess(address)
	return address.URL, nil
}

func (e *env) warnOfGuess(address objectcmd.Address) {
	if address.Warning != "" {
		fmt.Fprintln(e.err, "minikv: warning:", address.Warning)
	}
}

// openStore connects to this store for the commands of package objects. Unless the user names the
// S3 API, it is that of the node which all other commands use.
func (c *connection) openStore(ctx context.Context) (*objectcmd.Store, error) {
	file, err := c.readConfig()
	if err != nil {
		return nil, usageError{err}
	}
	named := cmp.Or(c.endpoint, os.Getenv("MINIKV_S3_ENDPOINT"))
	cfg, err := c.resolve(cmp.Or(named, configuredREST(file), endpointDefault), file)
	if err != nil {
		return nil, err
	}
	trust, err := trusting(cfg.CACert)
	if err != nil {
		return nil, err
	}
	var send s3client.HTTP = s3client.NewHTTP(trust, max(objectcmd.Parallel, c.transfers.parallel)).Do
	if named == "" {
		node, err := objectcmd.AskNode(ctx, send, cfg.Endpoint)
		if err != nil {
			return nil, usageError{err}
		}
		if named, err = node.S3(ctx); err != nil {
			return nil, err
		}
	}
	if limit := c.transfers.bandwidth; limit != nil {
		send = objectcmd.LimitBandwidth(send, limit)
	}
	credentials := s3client.Static(cfg.AccessKey, cfg.SecretKey, cfg.SessionToken)
	return objectcmd.Connect(ctx, s3client.Config{URL: named, HTTP: send, Credentials: credentials})
}

// trusting returns the TLS configuration that also trusts a CA file, or nil if there is no file.
func trusting(caCert string) (*tls.Config, error) {
	if caCert == "" {
		return nil, nil
	}
	pool, err := client.Trust(caCert)
	if err != nil {
		return nil, usageError{err}
	}
	return &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}, nil
}

func openS3(ctx context.Context, endpoint string, keys aws.CredentialsProvider, caCert string, parallel int) (*transfer.S3, error) {
	trust, err := trusting(caCert)
	if err != nil {
		return nil, err
	}
	s, err := transfer.OpenS3(ctx, transfer.S3Config{URL: endpoint, Credentials: keys, TLS: trust, Connections: parallel})
	if errors.Is(err, s3client.ErrURL) {
		return nil, usageError{err}
	}
	if err != nil {
		return nil, storeError{err}
	}
	return s, nil
}

// otherStore holds the flags that describe the source of an import or the target of an export: an
// S3 server or a directory.
type otherStore struct {
	where, accessKey, secretKey, profile, caCert string

	flag string
}

func (s *otherStore) add(cmd *cobra.Command, flag, side string) {
	s.flag = flag
	f := cmd.Flags()
	f.StringVar(&s.where, flag, "", "URL of an S3 server, or a directory")
	f.StringVar(&s.accessKey, flag+"-access-key", "", "access key of "+side+" (AWS_ACCESS_KEY_ID)")
	f.StringVar(&s.secretKey, flag+"-secret-key", "", "secret key of "+side+"; prefer AWS_SECRET_ACCESS_KEY, because other local users can see flags")
	f.StringVar(&s.profile, flag+"-profile", "", "AWS CLI profile with the credentials of "+side+" (AWS_PROFILE)")
	f.StringVar(&s.caCert, flag+"-ca-cert", "", "CA certificate (PEM) to trust for "+side+" in addition to the system's")
}

func (s *otherStore) folder() bool { return !strings.Contains(s.where, "://") }

func (s *otherStore) open(ctx context.Context, parallel int) (*transfer.S3, error) {
	if (s.accessKey == "") != (s.secretKey == "") {
		return nil, usagef("--%s-access-key and --%s-secret-key must be set together", s.flag, s.flag)
	}
	keys := transfer.Keys{AccessKey: s.accessKey, SecretKey: s.secretKey}.Provider()
	if s.accessKey == "" {
		var err error
		if keys, err = transfer.FromAWS(ctx, s.profile); err != nil {
			return nil, usageError{err}
		}
	}
	return openS3(ctx, s.where, keys, s.caCert, parallel)
}

// storeError wraps an error of an import or export. It comes from an S3 server, which may not be
// minikv, or from a directory.
type storeError struct{ error }

func (e storeError) Error() string { return transfer.Plain(e.error) }
func (e storeError) Unwrap() error { return e.error }
