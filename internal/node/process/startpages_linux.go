package process

import (
	"bufio"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// ForgetStart releases the resident pages of the executable. Pages that only the start needed make
// up about half of an idle server's resident memory. Pages that are needed again are reloaded from
// the page cache. Mappings with a page that was ever written are kept, even if they have since
// become read-only, because the changes of a dynamic linker or a debugger would be lost.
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
	var begin, end uint64 // the range of the current mapping, or 0 if it must be kept
	for lines := bufio.NewScanner(f); lines.Scan(); {
		part := strings.Fields(lines.Text())
		switch {
		// A mapping's header line looks like this:
		//
		//	00400000-01a2b000 r-xp 00000000 fe:00 1234 /usr/bin/minikv
		case len(part) >= 5 && !strings.HasSuffix(part[0], ":"):
			begin, end = 0, 0
			if len(part) == 6 && part[5] == self && (part[1] == "r-xp" || part[1] == "r--p") {
				begin, end = bounds(part[0])
			}
		case part[0] == "Anonymous:" && part[1] != "0":
			begin, end = 0, 0
		case begin < end && part[0] == "Swap:" && part[1] == "0": // the Swap line follows the Anonymous line
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, uintptr(begin), uintptr(end-begin), unix.MADV_DONTNEED) // only an optimization, so errors are ignored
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
