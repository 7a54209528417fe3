//go:build !faults

package vfs

// disturbed returns fs unchanged. Only builds with the faults tag inject delays.
func disturbed(fs FS) FS { return fs }
