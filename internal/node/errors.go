package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

// explainError adds a remedy to an error that was caused by damaged metadata, a full disk or
// missing permissions on the data directory. It returns other errors unchanged.
func (n *Node) explainError(err error) error {
	path := n.cfg.Data
	if abs, absErr := filepath.Abs(path); absErr == nil {
		path = abs
	}
	if unusable, ok := errors.AsType[*integrity.UnusableError](err); ok {
		return fmt.Errorf("%w. Nothing was changed. To see what is lost, run %s; add --yes to accept the loss. "+
			"See \"Damaged metadata\" in docs/guides/recovery.md", unusable, salvageCommand(unusable, n.dir))
	}
	switch denied := (*fs.PathError)(nil); {
	case err == nil:
	case vfs.IsNoSpace(err) || errs.Is(err, errs.StorageFull):
		return fmt.Errorf("data: no space left on the disk of %s: free some space, or choose another directory with --data "+
			"(starting needs about 8 MiB, besides ballast.size): %w", path, err)
	case errors.Is(err, fs.ErrPermission) && errors.As(err, &denied) && strings.HasPrefix(denied.Path, path):
		return fmt.Errorf("data: uid %d cannot write to %s: change the directory's owner (chown -R %[1]d DIR; "+
			"for a container, on the host), or run the server as its owner (docker run --user): %[3]w", os.Geteuid(), path, err)
	}
	return err
}

// SettingError reports an invalid setting that is only detected while the node starts. As with an
// error from package config, starting again with the same value cannot succeed.
type SettingError struct{ error }

func (e SettingError) Unwrap() error { return e.error }

func badSetting(format string, args ...any) error { return SettingError{fmt.Errorf(format, args...)} }
