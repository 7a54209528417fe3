package memlimit

import "golang.org/x/sys/unix"

func machineBytes() int64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return None
	}
	return int64(info.Totalram) * int64(info.Unit)
}
