package kv

import (
	"errors"
	"os"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"minikv/internal/errs"
)

// Format is the Pebble format version in which every store is written. It is pinned so that
// upgrading Pebble does not raise it. An older minikv could never read an upgraded store again, and
// coordinators of different releases send each other their stores.
const Format = uint64(pebble.FormatValueSeparation)

// formatMarker is the name of the marker file in which Pebble records a store's format version.
const formatMarker = "format-version"

// writeFormatMarker creates dir and, if it is empty, marks it as a store of version Format. Pebble
// would otherwise create a store in its oldest format and upgrade it in nine steps, each of which
// waits for the disk.
func writeFormatMarker(fs vfs.FS, dir string) error {
	if err := fs.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	names, err := fs.List(dir)
	if err != nil || len(names) > 0 {
		return err
	}
	m, _, err := atomicfs.LocateMarker(fs, dir, formatMarker)
	if err != nil {
		return err
	}
	return errors.Join(m.Move(pebble.FormatMajorVersion(Format).String()), m.Close())
}

// CheckFormat returns errs.Unsupported if a newer minikv wrote the store in dir. It changes
// nothing.
func CheckFormat(fs vfs.FS, dir string) error {
	const op = "kv.CheckFormat"
	v, err := atomicfs.ReadMarker(fs, dir, formatMarker)
	if errors.Is(err, os.ErrNotExist) || (err == nil && v == "") { // no store yet
		return nil
	}
	if err != nil {
		return errs.Wrap(op, err)
	}
	format, err := strconv.ParseUint(v, 10, 64)
	if err != nil {
		return errs.WrapKind(op, errs.Corrupt, err)
	}
	if format > Format {
		return errs.E(op, errs.Unsupported, "%s has format %d; this minikv reads formats up to %d: use a newer minikv", dir, format, Format)
	}
	return nil
}
