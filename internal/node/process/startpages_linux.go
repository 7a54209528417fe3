package process

import (
	"bufio"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ForgetStart gives back the pages of the program's file that only its start has read: half of what
// is resident when a server is idle. What is needed again comes from the system's cache. Mappings
// with a page that was ever written stay, even if they are read-only by now: a dynamic linker and
// debuggers do that, and what they wrote would be lost.
func ForgetStart() {
	self, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return
	}
	f, err := os.Open("/proc/self/smaps")
	if err != nil {
		return
	}
	defer f.Close()
	var begin, end uint64 // of the mapping that is described; 0: it stays
	for lines := bufio.NewScanner(f); lines.Scan(); {
		part := strings.Fields(lines.Text())
		switch {
		case len(part) >= 5 && !strings.HasSuffix(part[0], ":"): // 00400000-01a2b000 r-xp 00000000 fe:00 1234 /usr/bin/minikv
			begin, end = 0, 0
			if len(part) == 6 && part[5] == self && (part[1] == "r-xp" || part[1] == "r--p") {
				begin, end = bounds(part[0])
			}
		case part[0] == "Anonymous:" && part[1] != "0":
			begin, end = 0, 0
		case begin < end && part[0] == "Swap:" && part[1] == "0": // it comes later
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, uintptr(begin), uintptr(end-begin), unix.MADV_DONTNEED) // only a favour
		}
	}
}

func bounds(mapping string) (begin, end uint64) {
	from, to, _ := strings.Cut(mapping, "-")
	begin, err1 := strconv.ParseUint(from, 16, 64)
	end, err2 := strconv.ParseUint(to, 16, 64)
	if err1 != nil || err2 != nil {
		return 0, 0
	}
	return begin, end
}
