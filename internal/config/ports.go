package config

import (
	"errors"
	"fmt"
	"syscall"
)

// PortError wraps the error of opening a listener with the key of its setting. It adds a remedy if
// the port is in use.
func PortError(key string, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%s: %w; another program uses this port: stop it, or choose another address with --%s HOST:PORT", key, err, key)
	}
	return fmt.Errorf("%s: %w", key, err)
}
