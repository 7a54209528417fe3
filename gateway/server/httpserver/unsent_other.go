//go:build !linux

package httpserver

import "net"

func queued(net.Conn) int64 { return 0 }
