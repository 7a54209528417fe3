package payload

import (
	"context"
	"slices"
	"sync"
	"time"

	"minikv/internal/object"
	"minikv/internal/throttle"
)

// Blobs wait in line for each volume, and about a second of its measured rate is in flight. A slow
// link thus slows the clients, and keeps few connections busy, so that Raft and small requests get
// their share of it.

// bulkBytesMin is the size from which a blob is bulk data. Smaller ones have a line of their own.
const bulkBytesMin = chunkMiddle + 1

// sendBytesMax is twice the backlog that keeps a volume busy.
const sendBytesMax = 2 * backlogPerVolume

// urgentAfter is how long a blob waits, for memory and in line, before the replicas that its quorum
// needs pass the others. Those may then be left to repair, but clients get their responses before
// they time out. Until then, blobs are sent in order, so that every replica gets them.
const urgentAfter = 5 * time.Second

var (
	remoteSendLimits = throttle.WindowLimits{Target: time.Second, Min: 1 << 20, Start: 8 << 20, Max: sendBytesMax}
	// A volume in this process has no link. Its window limits the buffers that a hung disk keeps (P7).
	localSendLimits = throttle.WindowLimits{Target: time.Second, Min: sendBytesMax, Start: sendBytesMax, Max: sendBytesMax}
)

// sendWindows holds the windows of all volumes.
type sendWindows struct {
	mu      sync.Mutex
	windows map[sendLine]*throttle.Window
}

type sendLine struct {
	volume      uint32
	local, bulk bool
}

func (s *sendWindows) of(l *lane, bytes int) *throttle.Window {
	line := sendLine{volume: l.number, local: mayHang(l.volume), bulk: bytes >= bulkBytesMin}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.windows[line] == nil {
		limits := remoteSendLimits
		if line.local {
			limits = localSendLimits
		}
		s.windows[line] = throttle.NewWindow(limits)
	}
	return s.windows[line]
}

// sendInTurn prepares data on one of several volumes, once its window has room. c is nil if the
// attempt has no other call. If hung is true, the call still uses the data.
func (a *attempt) sendInTurn(ctx context.Context, l *lane, c *replicaCall, data [][]byte) (hung bool, err error) {
	s, bytes := a.w.s, a.storedLen()
	urgentFrom := time.Now().Add(urgentAfter - a.b.memoryWait)
	urgent := func() bool { return !a.underWay.Load() && !time.Now().Before(urgentFrom) }
	transfer, err := s.sends.of(l, bytes).Begin(ctx, int64(bytes), urgent)
	if err != nil {
		return false, err
	}
	defer transfer.Release()
	if c != nil && s.late.lateFor(c) >= object.LateReplicaWait {
		c.cancel() // repair has taken over
		return false, ctx.Err()
	}
	if c != nil {
		a.markSending(l.number)
	}
	if mayHang(l.volume) {
		return callOrAbandon(ctx, func() error { return a.prepareOn(ctx, l.volume, l.number, a.row.Epoch, data) })
	}
	if err := a.prepareOn(ctx, l.volume, l.number, a.row.Epoch, data); err != nil {
		return false, err
	}
	if transfer.Measure() > remoteSendLimits.Target/2 {
		s.noteSlowRelease()
	}
	return false, nil
}

// markSending records that the call to a volume has left its line.
func (a *attempt) markSending(volume uint32) {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	a.sending = append(a.sending, volume)
	a.updateUnderWay()
}

// updateUnderWay recomputes a.underWay. The caller must hold w.mu.
func (a *attempt) updateUnderWay() {
	expected := func(v uint32) bool { return slices.Contains(a.sending, v) && a.mayConfirm(v) }
	a.underWay.Store(a.decided || (a.t.hasMajority(a.row, expected) && a.t.spans(a.row, expected, nil)))
}
