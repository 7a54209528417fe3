package miniofolder

import (
	"fmt"
	"strings"
)

// These are the values of Loss.Property.
const (
	LostDamaged      = "damaged"
	LostTiered       = "tiered"
	LostLegacyFormat = "legacy-format"
	LostUnsupported  = "unsupported"
	LostEncryption   = "encryption"
	LostStrayFiles   = "stray-files"
	LostMissingFiles = "missing-files" // A key was in the folder, and has gone before it was copied.
)

// Loss says why something in the folder cannot be read.
type Loss struct{ Property, Reason string }

func (l *Loss) Error() string { return l.Reason }

func lost(property, format string, args ...any) *Loss {
	return &Loss{property, fmt.Sprintf(format, args...)}
}

// because adds a cause, which may be nil, to the reason.
func (l *Loss) because(cause error) *Loss {
	if cause != nil {
		l.Reason += " (" + cause.Error() + ")"
	}
	return l
}

// Key is a key with its versions, or a common prefix of a listing.
type Key struct {
	Name     string
	IsPrefix bool
	// Unlisted means that Name is a directory whose keys cannot be listed. Loss gives the reason.
	Unlisted bool
	Versions []*Version // newest first
	// Loss means that the list of versions may be incomplete, so that the current one is unknown.
	Loss *Loss
	// Leftovers counts what MinIO would not have served either: versions on too few drives, and files
	// that belong to no object.
	Leftovers int
	// Stray is set if Name is such a file. It may be the only copy of data that a user put there, or
	// of an object that has lost its metadata.
	Stray *Loss
	Notes []string // how ties between drives were decided

	records [][]*record // of each drive; nil in FS mode, and without versions
}

// Exists reports whether k, which may be nil, has or may have versions.
func (k *Key) Exists() bool { return k != nil && (k.Loss != nil || len(k.Versions) > 0) }

// Lookup returns a key, or nil if the key certainly has no file. It returns errs.Unavailable if the
// deployment or the bucket's directory is gone. No name can reach the files of another key.
func (d *Deployment) Lookup(bucket, key string) (*Key, error) {
	if !isBucketName(bucket) {
		return nil, errNoDirectory(bucket)
	}
	return d.lookup(bucket, key)
}

func (d *Deployment) lookup(bucket, key string) (*Key, error) {
	n, err := d.bucket(bucket)
	if err != nil {
		return nil, err
	}
	if !d.fsMode && strings.HasSuffix(key, slashSuffix) {
		return nil, nil // On the drives, this name stands for the key that ends with a slash.
	}
	path, slash := strings.CutSuffix(key, "/")
	if slash && !d.fsMode {
		path += slashSuffix
	}
	if n, err = d.resolve(n, path); err != nil {
		return nil, err
	}
	var k *Key
	if d.fsMode {
		k, err = d.plainKey(bucket, key, n)
	} else {
		k, err = d.erasureKey(bucket, key, &directory{node: n, partial: true})
	}
	if err == nil && !k.Exists() { // The bucket may have gone in the meantime.
		_, err = d.bucket(bucket)
	}
	return k, err
}
