package ops

import (
	"fmt"
	"time"
)

// BytesText is a number of bytes for people: "1.5 GiB".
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

// ComesBack says how much of what was deleted makes room, and when, while space is short.
// Empty: nothing does.
func ComesBack(bytes uint64, latest time.Time) string {
	if bytes == 0 {
		return ""
	}
	return fmt.Sprintf("%s of deleted data will be reclaimed within seconds, or when its downloads have finished, by %s at the latest",
		BytesText(bytes), latest.UTC().Format("15:04 MST"))
}
