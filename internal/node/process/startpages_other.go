//go:build !linux

package process

// ForgetStart does nothing here.
func ForgetStart() {}
