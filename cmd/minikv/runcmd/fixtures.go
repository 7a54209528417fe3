package runcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/transfer"
	"minikv/internal/client/s3client"
	"minikv/internal/config"
)

// Bucket is a bucket that a store has from its start.
type Bucket struct {
	name        string
	declaration string // the name with its options, as in the setting default-buckets
	fixtures    string // a directory, or "" for an empty bucket
}

// ParseBucket parses NAME[:OPTION]...[=DIR], and checks the directory.
func ParseBucket(text string) (Bucket, error) {
	declaration, dir, hasDir := strings.Cut(text, "=")
	declared, err := config.ParseBucket(declaration)
	if err != nil {
		return Bucket{}, errors.New("allowed: NAME or NAME=DIR; a name has 3 to 63 lower-case letters, digits, hyphens " +
			"and periods, and may be followed by :versioned, :locked and one of :download, :upload and :public")
	}
	b := Bucket{name: declared.Name, declaration: declaration, fixtures: dir}
	if !hasDir {
		return b, nil
	}
	// Kubernetes fills the volume of a ConfigMap or a Secret with links into this directory.
	if _, err := os.Readlink(filepath.Join(dir, volumeData)); err == nil {
		b.fixtures = filepath.Join(dir, volumeData)
	}
	return b, checkFixtures(b.fixtures)
}

const volumeData = "..data"

func checkFixtures(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return errors.New("the fixtures must be a directory")
	}
	fixtures, err := objectcmd.Resolve(dir)
	if err != nil {
		return err
	}
	temporary, err := objectcmd.Resolve(os.TempDir())
	if err != nil {
		return err
	}
	if below, err := filepath.Rel(fixtures, temporary); err == nil && filepath.IsLocal(below) {
		return fmt.Errorf("the fixtures would include the store's own files in %s; set TMPDIR to another directory", temporary)
	}
	return nil
}

// load uploads the fixtures to the S3 API at url.
func (s *Store) load(ctx context.Context, url string, buckets []Bucket) error {
	web := s3client.NewDirectHTTP(nil, objectcmd.Parallel, new(net.Dialer).DialContext)
	defer web.CloseIdleConnections()
	root := s3client.Static(s.cfg.RootUser, s.cfg.RootPassword, "")
	store, err := objectcmd.Connect(ctx, s3client.Config{URL: url, HTTP: web.Do, Credentials: root})
	if err != nil {
		return err
	}
	for _, b := range buckets {
		if err := b.load(ctx, store); err != nil {
			return fmt.Errorf("filling the bucket %s: %w", b.name, err)
		}
	}
	return nil
}

// load fails if any file is left out, because a test would then see other data than it declared.
func (b Bucket) load(ctx context.Context, store *objectcmd.Store) error {
	// On a full disk, a server starts without its buckets.
	if _, err := store.StatBucket(ctx, b.name); err != nil {
		return fmt.Errorf("it was not created; check the free space in %s (TMPDIR): %s", os.TempDir(), transfer.Plain(err))
	}
	if b.fixtures == "" {
		return nil
	}
	var failure error
	run := objectcmd.Run{
		Store:    store,
		Guards:   objectcmd.Guards{Warn: func(text string) { failure = cmp.Or(failure, errors.New(text)) }},
		Progress: func(objectcmd.Totals) {},
		Report: func(r objectcmd.Result) {
			if r.Err != nil && failure == nil {
				failure = fmt.Errorf("%q: %s", r.Source, transfer.Plain(r.Err))
			}
		},
	}
	err := run.Copy(ctx, &objectcmd.Copy{
		Sources: []objectcmd.Path{{Key: b.fixtures}}, Target: objectcmd.Path{Bucket: b.name}, Recursive: true,
	})
	return errors.Join(failure, err)
}
