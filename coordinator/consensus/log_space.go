package consensus

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/storage/space"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// After a failed append, the contents of the log are unknown, and the process must end. The log
// therefore secures the space of an append before it writes (C12). It extends the tail's file if
// that is too short, and makes sure that a tail which will be sealed has a successor, and that
// META can record that. On a file system that copies on write, no file secures anything, so it also
// tries an allocation.

// errLogFull is the cause of a refused append. Nothing of that append was written.
var errLogFull = errors.New(space.CoordinatorIsFreeing + ": the Raft log has no room")

const (
	// ownEntriesBytes is the space that commands leave in the log for the entries that reads need
	// after an election or a restart: Raft's own, and the sessions of gateways.
	ownEntriesBytes = 32 << 10

	// A trial allocation allows appends of 1/trialShare of its size, for at most trialAge.
	trialBytes, trialBytesMin = 8 << 20, 256 << 10
	trialShare                = 2
	trialAge                  = time.Second
	trialName                 = "TRIAL.tmp"
	// appendOverhead is what an append takes besides its entries, where it is copied on write.
	appendOverhead = 3 * vfs.DirectAlign
)

// tailSpace describes the file of the tail segment. Sizes are in bytes.
type tailSpace struct {
	name    string
	file    uint64 // what is allocated
	limit   uint64 // the segment is sealed by an append that ends beyond it
	used    uint64
	entries int
}

// frameBytes returns the most that an entry with n bytes of data takes in a segment, if it has a
// batch of its own.
func frameBytes(n int) uint64 { return uint64(n) + walEntryBytesMin + 3*walFrameHeader }

// endAfter returns the end of the segment if it is sealed after frames of the given size.
func (t tailSpace) endAfter(bytes uint64) uint64 {
	const indexEntryBytes = 4
	return t.used + bytes + 2*walFrameHeader + indexEntryBytes*uint64(t.entries)
}

func (f *filer) tailSpace() tailSpace {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.space
}

func (f *filer) updateTailSpace(change func(*tailSpace)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.space)
}

// secureEntries secures the space for entries that Raft wants to append.
func (s *logStore) secureEntries(logs []*raft.Log) error {
	var bytes uint64
	for _, l := range logs {
		bytes += frameBytes(len(l.Data) + len(l.Extensions))
	}
	err := s.secure(bytes, 0)
	// Raft does not recover from a refusal in two cases, so the append is then tried anyway. After a
	// truncation, it would still count the removed entries. And a leader uses a new configuration
	// whether or not it was stored.
	isConfiguration := len(logs) == 1 && logs[0].Type == raft.LogConfiguration
	if s.truncated.Load() || isConfiguration {
		return nil
	}
	if err == nil {
		s.trial.spend(bytes + appendOverhead)
	}
	return err
}

// secure returns an error that matches errLogFull unless frames of the given size can be appended,
// and further ones of the size margin after them.
func (s *logStore) secure(bytes, margin uint64) error {
	err := s.allocate(bytes, margin)
	if err != nil && s.onNoSpace != nil {
		s.onNoSpace()
		err = s.allocate(bytes, margin)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errLogFull, err)
	}
	return nil
}

// allocate returns only errors for lack of space. The append itself reports all others.
func (s *logStore) allocate(bytes, margin uint64) error {
	if err := s.filer.allocate(bytes, margin); vfs.IsNoSpace(err) {
		return err
	}
	if s.filer.sealsAfter(bytes) {
		if err := s.meta.secureChange(); vfs.IsNoSpace(err) {
			return err
		}
	}
	if err := s.trial.check(bytes+margin+appendOverhead, s.onNoSpace); vfs.IsNoSpace(err) {
		return err
	}
	return nil
}

// sealsAfter reports whether the tail is sealed once frames of the given size are appended.
func (f *filer) sealsAfter(bytes uint64) bool {
	t := f.tailSpace()
	return f.tail.Load() < f.sealUpTo.Load() || t.endAfter(bytes) > min(t.limit, t.file)
}

func (f *filer) allocate(bytes, margin uint64) error {
	if !f.sealsAfter(bytes + margin) {
		return nil
	}
	f.awaitRotation()
	if !f.sealsAfter(bytes + margin) {
		return nil
	}
	t := f.tailSpace()
	if end := t.endAfter(bytes); end > t.file {
		if err := f.extend(t.name, end); err != nil {
			return err
		}
	}
	return f.spare.secureNext(f.dir)
}

// extend makes the file of a segment at least size bytes long.
func (f *filer) extend(name string, size uint64) error {
	file, err := vfs.OpenFile(f.fs, f.fs.PathJoin(f.dir, name), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := vfs.Preallocate(file, int64(size)); err != nil {
		return err
	}
	f.updateTailSpace(func(t *tailSpace) {
		if t.name == name {
			t.file = max(t.file, size)
		}
	})
	return nil
}

// allocationTrial finds out whether a file system that copies on write has room for appends. Unlike
// the free space that the file system reports, a trial also meets a quota.
type allocationTrial struct {
	fs  vfs.FS
	dir string

	mu      throttle.Mutex
	at      time.Time // of the latest trial
	allowed int64     // what is left of the bytes that it has allowed
}

func (a *allocationTrial) spend(bytes uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.allowed -= int64(bytes)
}

// check returns an error if the given bytes cannot be written. It calls onLow, which may be nil, if
// little more can.
func (a *allocationTrial) check(bytes uint64, onLow func()) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.at) < trialAge && a.allowed >= int64(bytes) {
		return nil
	}
	a.at, a.allowed = time.Now(), 1<<62
	if !vfs.CopiesOnWrite(a.fs, a.dir) {
		return nil
	}
	least := max(trialBytesMin, trialShare*int64(bytes))
	if a.try(max(trialBytes, least)) == nil {
		return nil
	}
	if onLow != nil {
		onLow()
	}
	return a.try(least)
}

func (a *allocationTrial) try(size int64) error {
	a.allowed = 0
	if err := vfs.TryAllocation(a.fs, a.fs.PathJoin(a.dir, trialName), size); vfs.IsNoSpace(err) {
		return err
	}
	a.allowed = size / trialShare
	return nil
}

// removeLogLeftovers removes the files with which an earlier process has secured space.
func removeLogLeftovers(fs vfs.FS, dir string) {
	for _, name := range []string{trialName, nextName, metaReserveName + tmpSuffix} {
		if _, err := fs.Stat(fs.PathJoin(dir, name)); err == nil {
			_ = fs.Remove(fs.PathJoin(dir, name)) // after a failure, the file only takes space
		}
	}
}

// secureLog secures the space for a group of commands, which follows undecided entries of the given
// size. The leader would step down if Raft's own append were refused.
func (n *Node) secureLog(group []*proposal, undecided int64) error {
	bytes, margin := frameBytes(int(undecided)), uint64(0)
	for _, q := range group {
		bytes += uint64(len(q.raw) + 2*stampBytesMax)
		if !q.opensSession {
			smallest, _ := n.log.sizes.segmentRange()
			margin = min(ownEntriesBytes, smallest/8)
		}
	}
	err := n.log.secure(bytes, margin)
	if err != nil {
		n.reportFailedWrite("the Raft log has no room; changes are refused until the disk has free space", err)
	}
	return err
}
