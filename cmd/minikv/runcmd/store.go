// Package runcmd implements minikv run: a store for tests that lives in this process and in a
// new temporary directory, and the command that uses it.
//
// Begin reading at [Open]. [Store.Variables] points clients at the store, and [Store.Run] runs a
// command with them.
package runcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"minikv/internal/config"
	"minikv/internal/node"
	"minikv/internal/node/process"
)

// Options describe a store.
type Options struct {
	Buckets              []Bucket
	AccessKey, SecretKey string         // random if empty
	Flags                *pflag.FlagSet // has the flags of AddFlags
	Log                  io.Writer
}

// OptionError is a mistake in the Options.
type OptionError struct{ error }

const (
	freePort = "127.0.0.1:0"
	logLevel = "error"
)

// AddFlags adds the flags of those server settings that a test may choose. None of them can make
// the store write outside its directory.
func AddFlags(f *pflag.FlagSet) {
	f.String("s3", freePort, "listen address of the S3 API; port 0 picks a free port")
	f.String("rest", freePort, "listen address of the REST API, the web console and health checks")
	f.String("region", "us-east-1", "region of the buckets")
	f.String("setup", "", "file that declares more buckets, and users, groups and policies")
	f.String("cors", "off", "CORS origins allowed for buckets that have no CORS rules, or *")
	f.Bool("iceberg", false, "serve an Apache Iceberg REST catalog at /_iceberg on the S3 port")
	f.String("log-level", logLevel, "minimum level of the log on standard error; info shows each request")
}

// settings returns the configuration of the server. It reads no variable of this process.
func (o Options) settings(data string) (*config.Config, error) {
	var buckets []string
	for _, b := range o.Buckets {
		if !slices.Contains(buckets, b.declaration) {
			buckets = append(buckets, b.declaration)
		}
	}
	return config.Load(o.Flags, []string{
		"MINIKV_DATA=" + data,
		"MINIKV_S3=" + freePort,
		"MINIKV_REST=" + freePort,
		"MINIKV_LOG_LEVEL=" + logLevel,
		"MINIKV_ROOT_USER=" + cmp.Or(o.AccessKey, rand.Text()[:20]),
		"MINIKV_ROOT_PASSWORD=" + cmp.Or(o.SecretKey, rand.Text()),
		"MINIKV_DEFAULT_BUCKETS=" + strings.Join(buckets, ","),
		"MINIKV_REST_BUCKET_ON_DEMAND=true", // a test lists only the buckets that it asked for
		// The data does not have to outlast the process.
		"MINIKV_FSYNC=never",
		"MINIKV_BALLAST_SIZE=0",
		"MINIKV_SHUTDOWN_TIMEOUT=0s",
	})
}

// Store is a running store.
type Store struct {
	dir  *directory
	cfg  *config.Config
	node *node.Node
}

// Open starts a store and loads its fixtures. Its ports answer only after that. ctx limits only the
// start.
func Open(ctx context.Context, o Options) (*Store, error) {
	dir, err := newDirectory()
	if err != nil {
		return nil, err
	}
	s := &Store{dir: dir}
	if err := s.start(ctx, o); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Store) start(ctx context.Context, o Options) (err error) {
	if s.cfg, err = o.settings(s.dir.join("data")); err != nil {
		return OptionError{err}
	}
	if err := s.createClientFiles(); err != nil {
		return err
	}
	ports := gates{}
	s.node, err = node.Open(ctx, node.Options{Config: s.cfg, Fatal: process.Exit, Log: o.Log, Listen: ports.listen})
	if errors.As(err, new(node.SettingError)) {
		return OptionError{err}
	}
	if err != nil {
		return err
	}
	if err := s.load(ctx, urlOf(ports.private(s.node.S3Addr())), o.Buckets); err != nil {
		return err
	}
	return ports.open()
}

// Wait returns when ctx ends, or with the error of a port that has failed.
func (s *Store) Wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-s.node.Gateway().Failed():
		return err
	}
}

// Close stops the store and deletes its directory.
func (s *Store) Close() error {
	if s.node == nil {
		return s.dir.remove()
	}
	return errors.Join(s.node.Close(), s.dir.remove())
}

// hostOf returns the IP address at which this machine reaches a listener. Unlike a name, it makes
// SDKs choose path-style requests.
func hostOf(listener net.Addr) net.IP {
	ip := listener.(*net.TCPAddr).IP
	if ip.IsUnspecified() {
		return net.IPv4(127, 0, 0, 1)
	}
	return ip
}

func urlOf(listener net.Addr) string {
	reachable := net.TCPAddr{IP: hostOf(listener), Port: listener.(*net.TCPAddr).Port}
	return "http://" + reachable.String()
}
