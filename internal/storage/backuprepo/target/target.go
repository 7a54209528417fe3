// Package target stores the files of a backup repository in a directory, or under a prefix of an S3
// bucket. [Parse] reads a [Location], and [Open] returns its [Target].
package target

import (
	"context"
	"errors"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"minikv/internal/vfs"
)

// Target holds files that never change. Their names are relative paths with slashes. It is safe for
// concurrent use. After an error, a call may still be using its buffer, so the caller must drop it.
type Target interface {
	// Create stores a file durably. The file appears completely or not at all.
	Create(ctx context.Context, name string, data []byte) error
	// CreateExclusive is like Create, but returns ErrExists if the name is taken. A target that cannot
	// check this atomically returns errs.Unsupported, or silently replaces the file.
	CreateExclusive(ctx context.Context, name string, data []byte) error
	// ReadAt fills dst. It returns errs.Corrupt if the file is missing, too short, or unreadable
	// while other files can be read. Any other error says nothing about the file.
	ReadAt(ctx context.Context, name string, dst []byte, offset int64) error
	// List returns the sizes of the files below a folder, or of all files if folder is empty.
	List(ctx context.Context, folder string) (map[string]int64, error)
	// Delete removes a file, if it exists. It returns ErrLocked if object lock protects the file.
	Delete(ctx context.Context, name string) error
	// Lock protects a file from deletion until at least the given time.
	Lock(ctx context.Context, name string, until time.Time) error
	// LockedUntil asks until when nobody can delete a file. The time is zero if no lock is known.
	LockedUntil(ctx context.Context, name string) (time.Time, error)
	Close()
	String() string
}

// The errors of a Target that callers handle.
var (
	ErrExists = errors.New("the file already exists")
	// ErrUnreadable is wrapped by errs.Corrupt if errors, and not its content, show a damaged file.
	ErrUnreadable = errors.New("cannot be read, although other files can")
	ErrLocked     = errors.New("object lock protects the file")
	// ErrGovernance is wrapped by errors of Lock.
	ErrGovernance = errors.New("the file has another retention")
)

// Location is a directory, or a prefix in a bucket.
type Location struct {
	Dir            string // an absolute path
	Server, Bucket string
	Prefix         string // empty, or with a final slash
}

// Parse reads a path, or a URL of the form https://HOST/BUCKET/PREFIX.
func Parse(s string) (Location, error) {
	if s == "" {
		return Location{}, errors.New("the location is empty")
	}
	if !strings.Contains(s, "://") && !strings.HasPrefix(s, "s3:") {
		dir, err := filepath.Abs(s)
		return Location{Dir: dir}, err
	}
	u, err := url.Parse(s)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" || u.RawQuery != "" || u.Fragment != "" {
		return Location{}, errors.New("write a directory as a path, and a bucket with its server, as in https://s3.example.com/BUCKET/PREFIX")
	}
	if u.User != nil {
		return Location{}, errors.New("credentials belong in backup.access-key and backup.secret-key, not in the URL")
	}
	bucket, prefix, _ := strings.Cut(strings.Trim(u.Path, "/")+"/", "/")
	if bucket == "" {
		return Location{}, errors.New("the URL needs a bucket, as in https://s3.example.com/BUCKET/PREFIX")
	}
	return Location{Server: u.Scheme + "://" + u.Host, Bucket: bucket, Prefix: prefix}, nil
}

func (l Location) String() string {
	if l.Server == "" {
		return l.Dir
	}
	return strings.TrimSuffix(l.Server+"/"+l.Bucket+"/"+l.Prefix, "/")
}

// Access holds what is needed to reach a Location.
type Access struct {
	FS vfs.FS // the file system of a directory; if nil, that of the operating system

	AccessKey, SecretKey string
	CA                   string // a PEM file with additional CAs
	// Dial, if not nil, connects to the server in place of the operating system and its proxy.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Open returns the Target at a location. It creates nothing.
func Open(ctx context.Context, l Location, a Access) (Target, error) {
	if l.Server != "" {
		return openBucket(ctx, l, a)
	}
	if a.FS == nil {
		a.FS = vfs.OS()
	}
	return &directory{fs: a.FS, root: l.Dir}, nil
}
