package vfs

// settler is an FS whose reported usage may be outdated.
type settler interface{ SettleUsage(dir string) }

// SettleUsage makes GetDiskUsage reflect the writes and removals so far, on a file system that
// otherwise counts them late. It is slow there, and does nothing elsewhere or after an error.
func SettleUsage(fs FS, dir string) {
	if s, ok := fs.(settler); ok {
		s.SettleUsage(dir)
	}
}
