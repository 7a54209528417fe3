package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// secretNames are the files that only their owner may read. Copies of them, such as ring.key.tmp
// and ring.key.damaged, have a further suffix.
var secretNames = []string{credentialsName, ringKeyName, acmeName}

// secretFile is one of secretNames in a data directory, or a copy of one.
type secretFile struct {
	fs   vfs.FS
	path string
	logf func(format string, args ...any)
}

// protectSecrets enforces D5 in dir, whose lock the caller must hold. It runs at every start,
// because Kubernetes gives the group access to all files each time it mounts a volume with fsGroup.
func protectSecrets(fs vfs.FS, dir string, logf func(string, ...any)) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	var refusals []error
	var kept []secretFile
	for _, name := range slices.Sorted(slices.Values(names)) {
		file := secretFile{fs, filepath.Join(dir, name), logf}
		switch {
		case !isSecret(name):
		case strings.HasSuffix(name, ".tmp"):
			refusals = append(refusals, file.discard())
		default:
			kept = append(kept, file)
		}
	}
	// These come last, because replacing a file reuses the names of temporary copies.
	for _, file := range kept {
		refusals = append(refusals, file.protect())
	}
	return errors.Join(refusals...)
}

func isSecret(name string) bool {
	return slices.ContainsFunc(secretNames, func(secret string) bool { return isVersionOf(secret, name) })
}

// isVersionOf reports whether name is that of the file secret, or of a copy of it.
func isVersionOf(secret, name string) bool {
	return name == secret || strings.HasPrefix(name, secret+".")
}

// protect makes the file private. It returns an error only for credentials that remain exposed.
func (f secretFile) protect() error {
	if !f.isExposed() {
		return nil
	}
	err := f.makePrivate()
	switch {
	case err == nil:
		f.logf("other users had access to %s, so its mode was set to 0600", f.path)
	case isVersionOf(credentialsName, filepath.Base(f.path)):
		return errs.E("", errs.AccessDenied, "%s is readable by other users, and cannot be made private (%s): run chmod 600 on it as its owner. "+
			"If its file system has fixed modes, set MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD, and remove the file", f.path, errs.Plain(err))
	default:
		// Stores run with keys on a read-only mount or on one with fixed modes, and cannot do without.
		f.logf("other users have access to %s, and it cannot be made private (%s): restrict the file or its mount", f.path, errs.Plain(err))
	}
	return nil
}

// discard removes a temporary copy that a crash has left.
func (f secretFile) discard() error {
	err := f.remove()
	if err == nil {
		return nil
	}
	if f.isExposed() {
		return errs.E("", errs.AccessDenied, "the temporary file %s is readable by other users, and cannot be removed (%s): remove it",
			f.path, errs.Plain(err))
	}
	f.logf("cannot remove the temporary file %s: %v", f.path, err)
	return nil
}

func (f secretFile) remove() error {
	if err := f.fs.Remove(f.path); err != nil {
		return err
	}
	return vfs.SyncDir(f.fs, filepath.Dir(f.path))
}

// isExposed reports whether other users are known to have access to the file.
func (f secretFile) isExposed() bool {
	info, err := f.fs.Stat(f.path)
	return err == nil && !info.IsDir() && !isPrivate(info)
}

// makePrivate changes the mode of the file, which also works on a full disk. Only the owner may do
// that, so a file of another user is replaced with a private copy.
func (f secretFile) makePrivate() error {
	if vfs.Chmod(f.fs, f.path, 0o600) == nil && !f.isExposed() {
		return nil
	}
	// A copy would put a secret on this disk that the operator keeps elsewhere.
	if vfs.IsSymlink(f.fs, f.path) {
		return errors.New("it is a link to a file whose mode cannot be changed")
	}
	err := checkFileMode(f.fs, filepath.Dir(f.path))
	if errs.Is(err, errs.AccessDenied) {
		return errors.New("its file system has fixed modes")
	}
	if err != nil {
		return fmt.Errorf("creating a copy: %w", err)
	}
	content, err := vfs.ReadFile(f.fs, f.path, acmeBytesMax) // acme.json is the largest
	if err != nil {
		return err
	}
	return vfs.AtomicWriteFile(f.fs, f.path, content, 0o600)
}
