//go:build !linux

package process

import "time"

func monotonic() time.Duration { return 0 } // only systemd on Linux uses this time
