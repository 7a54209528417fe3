//go:build !consoledev

package console

import (
	"embed"
	"io/fs"
)

//go:embed dist
var embedded embed.FS

// bundleChanges is true if the files can change while the server runs.
const bundleChanges = false

func bundleFiles() fs.FS {
	files, _ := fs.Sub(embedded, "dist") // fails only for an invalid path
	return files
}
