package ops

import (
	"fmt"
	"time"
)

// BytesText formats a size for display, such as "1.5 GiB".
func BytesText(n uint64) string {
	const units = "KMGTPE"
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	f, i := float64(n)/1024, 0
	for f >= 1024 && i < len(units)-1 {
		f, i = f/1024, i+1
	}
	return fmt.Sprintf("%.1f %ciB", f, units[i])
}

// ComesBack returns the notice, shown while a disk is full, that the given amount of deleted data
// will be reclaimed by the time latest. It returns "" if bytes is 0.
func ComesBack(bytes uint64, latest time.Time) string {
	if bytes == 0 {
		return ""
	}
	return fmt.Sprintf("%s of deleted data will be reclaimed within seconds, or when its downloads have finished, by %s at the latest",
		BytesText(bytes), latest.UTC().Format("15:04 MST"))
}

// CountText returns a number with a noun, such as "1 disk" or "2 disks".
func CountText[N int | int64 | uint32 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
