package liveness

import (
	"math"

	"minikv/proto/coordpb"
)

// Disk describes the space on a volume's file system, in bytes. The zero value is a disk of unknown
// size, to which no limit applies.
type Disk struct {
	Size    int64 // used plus free, as df counts them: without the blocks that are reserved for root
	Free    int64
	Used    int64 // the space that the volume's segments occupy
	Reserve int64 // the volume refuses writes when less is free
	Full    bool  // the volume currently refuses writes
}

// marginMax is the largest safety margin. It leaves space for the segments that a volume allocates
// ahead of its data.
const marginMax = 512 << 20

// DiskOf returns the disk that a volume reported in its heartbeat.
func DiskOf(v *coordpb.NodeVolume) Disk {
	bounded := func(n uint64) int64 { return int64(min(n, 1<<60)) }
	d := Disk{Size: bounded(v.GetDiskTotal()), Free: bounded(v.GetDiskFree()), Used: bounded(v.GetUsed()), Full: v.GetFull()}
	if v.GetDiskUsed() > 0 {
		d.Size = bounded(v.DiskUsed) + d.Free
	}
	d.Reserve = d.Size / 100 * 3 // the default for older releases, which do not report their reserve
	if v != nil && v.Reserve != nil {
		d.Reserve = bounded(*v.Reserve)
	}
	return d
}

// Fill returns the used fraction of the file system, from 0 to 1.
func (d Disk) Fill() float64 {
	if d.Size == 0 {
		return 0
	}
	return max(0, 1-float64(d.Free)/float64(d.Size))
}

// minFree returns the free space that shard moves must leave: at least a tenth of the disk, and
// more than the reserve.
func (d Disk) minFree() int64 { return max(d.Size/10, d.Reserve+min(d.Reserve/4, marginMax)) }

// Short reports whether the disk is over 90 % full, or close to its reserve.
func (d Disk) Short() bool { return d.Full || (d.Size > 0 && d.Free < d.minFree()) }

// Headroom returns how many bytes shard moves may add before the disk is Short, less the Margin. It
// can be negative.
func (d Disk) Headroom() int64 {
	switch {
	case d.Full:
		return -1
	case d.Size == 0:
		return math.MaxInt64
	}
	return d.Free - d.minFree() - d.Margin()
}

// Writable returns how many bytes the volume accepts before it reaches its reserve. It can be
// negative.
func (d Disk) Writable() int64 {
	switch {
	case d.Full:
		return -1
	case d.Size == 0:
		return math.MaxInt64
	}
	return d.Free - d.Reserve
}

// Replaceable returns how many bytes the volume accepts from a disk that is being replaced. That
// data may use half of the reserve. The result can be negative.
func (d Disk) Replaceable() int64 {
	if d.Size == 0 {
		return d.Writable()
	}
	return d.Free - d.Reserve/2
}

// Margin returns the space that may be used up before the next heartbeat reports it, by writes in
// flight and by segments that the volume allocates ahead of its data.
func (d Disk) Margin() int64 { return min(marginMax, d.Size/32) }

// Available returns the total space that the volume can use, which excludes other files and the
// reserve.
func (d Disk) Available() int64 { return max(0, d.Used+d.Free-d.Reserve) }
