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

// Format is the number of Pebble's format that every store is written in. It is named here, so that
// another release of Pebble does not raise it: a store that was raised is never read by an older
// minikv again, and coordinators send each other theirs.
const Format = uint64(pebble.FormatValueSeparation)

// formatMarker is how Pebble names the file that tells a store's format.
const formatMarker = "format-version"

// writeFormatMarker makes dir a store of Format, if nothing is in it. Pebble would make one of the
// oldest format and raise it in nine steps, each of which waits for the disk.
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

// CheckFormat refuses the store in dir with errs.Unsupported when a newer minikv wrote it. Nothing
// is changed.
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
