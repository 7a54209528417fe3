// Package space has the rules for disk space that volumes and coordinators share, because they
// often share a disk: the default sizes of the reserve and the ballast, and how long a write waits
// for space. All sizes are in bytes.
package space

import (
	"fmt"
	"strings"
	"time"
)

const mib = 1 << 20

// The default reserve has a base of a hundredth of the disk, between reserveBaseMin and
// reserveBaseMax.
const (
	reserveBaseMin = 8 * mib
	reserveBaseMax = 128 * mib
	reserveMax     = 16 << 30
)

// Reserve returns the default for the free space below which writes are refused. workspace is what
// the caller needs to compact its current data.
func Reserve(disk, workspace int64) int64 {
	base := min(max(disk/100, reserveBaseMin), reserveBaseMax)
	return min(base+workspace, reserveMax)
}

const (
	ballastBase = 6 * mib // holds a blob of the default size, and new files for both logs
	ballastMax  = 256 * mib
)

// Ballast returns the size that a ballast should have. setting is its configured size: 0 for the
// default, or negative for none. current is its size now, and workspace is what the caller's data
// adds to the needs of deletes and restarts. The default shrinks only by a half or more, because
// the file is created again for that.
func Ballast(setting, current, workspace int64) int64 {
	if setting != 0 {
		return max(setting, 0)
	}
	needed := min(ballastBase+(workspace+mib-1)/mib*mib, ballastMax)
	if needed <= current && current < 2*needed {
		return current
	}
	return needed
}

// WaitMax is how long a write waits for space that is being freed. It is less than the time after
// which a gateway considers a volume hung.
const WaitMax = 7 * time.Second

// CoordinatorIsFreeing is the message with which a coordinator makes a write wait. Its kind is
// errs.NotProposed, because gateways of all releases know that they may retry that.
const CoordinatorIsFreeing = "the coordinator's disk is almost full, and space is being freed"

// IsFreeing reports whether err is the result of such a wait. It examines the text, because only
// the kind and the message of an error pass between nodes.
func IsFreeing(err error) bool {
	return err != nil && strings.Contains(err.Error(), CoordinatorIsFreeing)
}

// DeletesGrow is the message with which a coordinator refuses a delete that would add to the
// metadata on its full disk.
const DeletesGrow = "the disk is full, and this delete would take more space: " +
	"delete versions by their IDs, and remove the bucket's snapshots"

// IsGrowingDelete reports whether err is such a refusal. Like IsFreeing, it must examine the text.
func IsGrowingDelete(err error) bool {
	return err != nil && strings.Contains(err.Error(), DeletesGrow)
}

// NoticeTime is how long the leader may take to learn of a change on a volume, and to tell other
// nodes: two heartbeats and one of its own checks.
const NoticeTime = 3 * time.Second

// Shortfall explains a refusal for lack of space.
type Shortfall struct {
	Free    int64
	Reserve int64
	Ballast int64 // the part of the ballast that must be created before writes resume
	Write   int64 // the size of the write that did not fit, or 0
	// Quota is true if the file system has refused a write although it reports enough free space.
	Quota bool
}

// QuotaIsUsedUp explains a Shortfall with Quota. The file system does not say how much is lacking.
const QuotaIsUsedUp = "a disk quota is used up: raise the quota, or delete objects or other files that count against it"

// Lacking returns how much more space must be free. It is not positive if there is enough.
func (s Shortfall) Lacking() int64 { return s.Reserve + s.Ballast + s.Write - s.Free }

func (s Shortfall) String() string {
	if s.Quota {
		return fmt.Sprintf("the file system refuses writes although it has %s free, so %s", mibText(s.Free), QuotaIsUsedUp)
	}
	text := fmt.Sprintf("%s more must be free; the disk has %s free, and volume.reserve keeps %s",
		mibText(max(s.Lacking(), 1)), mibText(s.Free), mibText(s.Reserve))
	if s.Ballast > 0 {
		text += fmt.Sprintf(", and ballast.size needs %s", mibText(s.Ballast))
	}
	return text
}

// NotFreeing explains why a volume has paused its compaction.
const NotFreeing = "deleted data does not become free space, probably because snapshots of the file system, " +
	"hard links or reflinks keep it: remove those, or enlarge the disk"

// TooLarge is the cause of the refusal of an object that cannot fit.
type TooLarge struct{ Lacking int64 }

func (e TooLarge) Error() string {
	return "the store lacks space for at least " + mibText(e.Lacking) + " of this object"
}

// mibText rounds up, so that freeing the stated amount is enough.
func mibText(bytes int64) string { return fmt.Sprintf("%d MiB", (bytes+mib-1)/mib) }
