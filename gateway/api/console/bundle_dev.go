//go:build consoledev

package console

import (
	"cmp"
	"io/fs"
	"os"
)

// bundleChanges is true if the files can change while the server runs.
const bundleChanges = true

// bundleDir is the directory of the console's files. Its environment variable is unset after it has
// been read, because the settings reject unknown MINIKV_ variables.
var bundleDir = func() string {
	defer os.Unsetenv("MINIKV_CONSOLE_DIR")
	return cmp.Or(os.Getenv("MINIKV_CONSOLE_DIR"), "gateway/api/console/dist")
}()

// bundleFiles returns the files in bundleDir, so that a change to the page needs no Go build.
func bundleFiles() fs.FS {
	return os.DirFS(bundleDir)
}
