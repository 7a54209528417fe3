package kv

import (
	"errors"
	"os"
	"strings"

	"minikv/internal/vfs"
)

// recreateMissing recreates a missing file that holds no rows, if that file is the cause of a
// failed checkpoint, and reports whether it did. A checkpoint copies two such files: the options
// and the empty write-ahead log.
func (d *DB) recreateMissing(cause error) bool {
	missing, ok := errors.AsType[*os.PathError](cause)
	if !ok || !vfs.IsNotExist(missing) {
		return false
	}
	base, content := d.backoff.PathBase(missing.Path), ""
	if strings.HasPrefix(base, "OPTIONS-") {
		content = d.options
	} else if !strings.HasSuffix(base, ".log") {
		return false
	}
	name := d.backoff.PathJoin(d.dir, base)
	_, err := d.backoff.Stat(name)
	return vfs.IsNotExist(err) && vfs.AtomicWriteFile(d.backoff.FS, name, []byte(content), 0o600) == nil
}
