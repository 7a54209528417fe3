//go:build !faults

package vfs

// withFaultFile returns fs unchanged. Only builds with the faults tag inject delays.
func withFaultFile(fs FS) FS { return fs }
