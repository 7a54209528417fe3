package vfs

import (
	"slices"
	"strings"
)

var platformNames = []string{
	// File systems
	"lost+found", ".zfs", ".snapshots", ".snap", ".trashcan", "aquota.user", "aquota.group",
	// NetApp and others, Synology, QNAP and Samba
	".snapshot", "~snapshot", ".ckpt",
	"@eaDir", "#recycle", "#snapshot",
	"@Recycle", "@Recently-Snapshot", ".@__thumb",
	".recycle",
	// macOS
	".DS_Store", ".AppleDouble", ".fseventsd", ".Spotlight-V100", ".TemporaryItems", ".Trashes", ".localized",
	".metadata_never_index", ".DocumentRevisions-V100",
	// Windows
	"$RECYCLE.BIN", "System Volume Information", "Thumbs.db", "desktop.ini",
	// Placeholders that keep an empty directory in Git
	".gitkeep", ".gitignore", ".keep",
}

// IsPlatformFile reports whether name is that of a file or directory which a file system, a NAS, an
// operating system or Git puts into directories of other programs. A directory that has only such
// entries counts as empty, and minikv leaves them alone.
func IsPlatformFile(name string) bool {
	isAppleDouble := strings.HasPrefix(name, "._")
	isDesktopTrash := strings.HasPrefix(name, ".Trash-")
	return isAppleDouble || isDesktopTrash || slices.Contains(platformNames, name)
}

// ListOwn is like fs.List, but omits the names for which IsPlatformFile is true.
func ListOwn(fs FS, dir string) ([]string, error) {
	names, err := fs.List(dir)
	return slices.DeleteFunc(names, IsPlatformFile), err
}
