//go:build !linux

package process

import "time"

func monotonic() time.Duration { return 0 } // nobody there asks for it
