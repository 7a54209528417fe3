package vfs

// syncStarter is a File that can start the writeback of dirty pages without waiting for it.
type syncStarter interface {
	StartSync(off, length int64) error
}

// StartSync starts writing length bytes at off to the disk, if the system supports that, and does
// not wait. It shortens a later sync, but only that sync makes the data durable. An error must be
// treated like a failed sync.
func StartSync(f File, off, length int64) error {
	if s, ok := f.(syncStarter); ok {
		return s.StartSync(off, length)
	}
	return nil
}
