//go:build !linux

package memlimit

func machineBytes() int64 { return None }
