package store

import (
	"errors"
	"syscall"
	"time"

	"minikv/internal/vfs"
)

// Most disk quotas do not show in the free space. The volume learns of one when a write fails, and
// then counts as full until a test allocation succeeds.

const (
	// plentyFree is the free space beyond twice the reserve at which ENOSPC must come from a quota.
	// With less, the file system may only lack space for its own metadata.
	plentyFree = 256 * mib
	// quotaHeadroom is what a quota must allow beside the ballast before prepares are accepted again.
	// It holds the largest blob.
	quotaHeadroom = 8 * mib
	// quotaTestEvery is the pause after a failed test allocation, which may have written much.
	quotaTestEvery = 3 * time.Second
)

// isQuota reports whether err comes from a disk quota.
func (st *Store) isQuota(err error) bool {
	if !errors.Is(err, syscall.ENOSPC) {
		return vfs.IsQuota(err)
	}
	u, err := st.o.FS.GetDiskUsage(st.dir)
	return err == nil && boundedSize(u.AvailBytes) > 2*st.lastDisk().Reserve+plentyFree
}

// testQuota finds out whether a quota that was used up has room again. Recreating the ballast alone
// would prove nothing, and would take back the space that deletes need.
func (st *Store) testQuota() {
	m := &st.disk
	m.mu.Lock()
	defer m.mu.Unlock()
	tooSoon := st.o.Tidy > 0 && time.Since(m.quotaTestedAt) < quotaTestEvery
	if !m.quota || tooSoon {
		return
	}
	err := m.ballast.Resize(m.ballast.Size() + st.lastDisk().Ballast + quotaHeadroom)
	if err != nil {
		m.quotaTestedAt = time.Now()
		m.quota = !vfs.IsNoSpace(err) || st.isQuota(err) // otherwise, the disk itself is full now
		return
	}
	if err := m.ballast.Release(); err != nil {
		st.o.Logf("disk full: cannot release the ballast: %v", err)
		return
	}
	vfs.SettleUsage(st.o.FS, st.dir) // checkSpace needs this space for the ballast
	m.quota = false
}
