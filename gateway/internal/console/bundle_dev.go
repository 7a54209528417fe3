//go:build consoledev

package console

import (
	"cmp"
	"io/fs"
	"os"
)

// bundleChanges is true if the files can change while the server runs.
const bundleChanges = true

// bundleDir is taken out of the environment, in which the settings allow no unknown variables.
var bundleDir = func() string {
	defer os.Unsetenv("MINIKV_CONSOLE_DIR")
	return cmp.Or(os.Getenv("MINIKV_CONSOLE_DIR"), "gateway/internal/console/dist")
}()

// bundleFiles reads from a directory, so that a change to the page needs no Go build.
func bundleFiles() fs.FS {
	return os.DirFS(bundleDir)
}
