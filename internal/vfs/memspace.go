package vfs

import "syscall"

// memSpace is the accounting of a Mem, in bytes. Mem.mu guards it. Clones inherit it.
type memSpace struct {
	capacity int64 // 0 means unlimited
	quota    int64 // 0 means none
	used     int64 // the allocated blocks of files
	retained int64 // the blocks that only snapshots have
	neighbor int64 // taken by another user of the disk

	snapshotted int64 // all blocks of snapshots, including those that files still have
}

// SetCapacity limits the size of the file system. Allocations beyond it fail with ENOSPC. A
// capacity of 0 removes the limit.
func (m *Mem) SetCapacity(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.capacity = bytes
}

// SetQuota limits the space of the files and their snapshots. Allocations beyond it fail with
// EDQUOT. As with a user quota on Linux, GetDiskUsage does not show it. A quota of 0 removes the
// limit.
func (m *Mem) SetQuota(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.quota = bytes
}

// SetNeighbor sets the space that another user of the disk occupies, and returns how much it got:
// the neighbor cannot take more than is free. GetDiskUsage counts that space as used, and the quota
// does not. A size of 0 returns all of it.
func (m *Mem) SetNeighbor(bytes int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.neighbor = min(bytes, m.neighbor+m.available())
	return m.neighbor
}

// TakeSnapshot simulates the space that a snapshot takes on btrfs or ZFS. Until RemoveSnapshots is
// called, the blocks that files have now are not freed by removal, truncation or hole punching, and
// overwriting one of them needs a new block, even if it was only preallocated. The content of a
// snapshot cannot be read.
func (m *Mem) TakeSnapshot() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.visit(func(n *memNode) {
		n.inSnapshot = map[int]struct{}{}
		for i, block := range n.blocks {
			if block != nil {
				n.inSnapshot[i] = struct{}{}
			}
		}
	})
	m.snapshotted = m.used + m.retained
}

// RemoveSnapshots removes all snapshots, and frees the blocks that only they have.
func (m *Mem) RemoveSnapshots() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.visit(func(n *memNode) { n.inSnapshot = nil })
	m.retained = 0
	m.snapshotted = 0
}

// GetDiskUsage returns the capacity and the used space, which includes snapshots and the neighbor.
// An unlimited file system reports a capacity of 1 TiB.
func (m *Mem) GetDiskUsage(string) (DiskUsage, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return DiskUsage{
		AvailBytes: uint64(m.available()),
		TotalBytes: uint64(m.total()),
		UsedBytes:  uint64(m.occupied()),
	}, nil
}

func (s *memSpace) total() int64 {
	if s.capacity == 0 {
		return 1 << 40
	}
	return s.capacity
}

func (s *memSpace) occupied() int64  { return s.used + s.retained + s.neighbor }
func (s *memSpace) available() int64 { return max(0, s.total()-s.occupied()) }
func (s *memSpace) unlimited() bool  { return s.capacity == 0 && s.quota == 0 }

// allocate accounts for one more block of a file.
func (s *memSpace) allocate() error {
	if s.quota > 0 && s.used+s.retained+memBlock > s.quota {
		return syscall.EDQUOT
	}
	if s.available() < memBlock {
		return syscall.ENOSPC
	}
	s.used += memBlock
	return nil
}

// release accounts for the end of n's use of its allocated block i.
func (s *memSpace) release(n *memNode, i int) {
	if n.freed {
		return
	}
	s.used -= memBlock
	if n.sharesWithSnapshot(i) {
		s.retained += memBlock
		delete(n.inSnapshot, i)
	}
}

// releaseAll accounts for the end of n's use of all its blocks.
func (s *memSpace) releaseAll(n *memNode) {
	s.used -= n.allocated()
	s.retained += int64(len(n.inSnapshot)) * memBlock
}

func (n *memNode) sharesWithSnapshot(i int) bool {
	_, ok := n.inSnapshot[i]
	return ok
}

// visit calls fn for n and for everything that it contains.
func (n *memNode) visit(fn func(*memNode)) {
	fn(n)
	for _, child := range n.children {
		child.visit(fn)
	}
}
