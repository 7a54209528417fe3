//go:build !linux

package process

// ForgetStart does nothing on this platform.
func ForgetStart() {}
