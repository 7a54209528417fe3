package upkeep

import (
	"context"
	"sync"
	"time"

	"minikv/internal/throttle"
)

const (
	// yieldAfter is the duration from which a batch shows that its link or disk is saturated: the
	// window would have kept it to half of that, if it could have shrunk further.
	yieldAfter = 2 * time.Second
	// yieldMax bounds the pause after one batch, so that clients never starve the copies.
	yieldMax = 10 * time.Second
)

var transferLimits = throttle.WindowLimits{Target: yieldAfter / 2, Min: 1 << 20, Start: 8 << 20, Max: 96 << 20}

// Transfers fits the batches that volumes copy from each other to their links. Each receiving
// volume has about a second of its measured rate in flight. If even one blob takes much longer, the
// copies to it leave half of the time to the clients. It is safe for concurrent use.
type Transfers struct {
	// ClientsIdle, if not nil, reports whether there are no clients to yield to.
	ClientsIdle func() bool

	mu      sync.Mutex
	windows map[uint32]*throttle.Window
}

func (t *Transfers) window(volume uint32) *throttle.Window {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.windows == nil {
		t.windows = map[uint32]*throttle.Window{}
	}
	if t.windows[volume] == nil {
		t.windows[volume] = throttle.NewWindow(transferLimits)
	}
	return t.windows[volume]
}

// BatchBytes returns the size that the next batch for a volume should not exceed by more than one
// blob.
func (t *Transfers) BatchBytes(volume uint32) int64 { return t.window(volume).Size() }

// Run calls copyBatch, which has a volume copy bytes, when it is that batch's turn.
func (t *Transfers) Run(ctx context.Context, volume uint32, bytes int64, copyBatch func() error) error {
	transfer, err := t.window(volume).Begin(ctx, bytes, nil)
	if err != nil {
		return err
	}
	began := time.Now()
	err = copyBatch()
	took := time.Since(began)
	if err == nil || took > yieldAfter { // a batch that has timed out was too large too
		transfer.Measure()
	}
	clientsWait := t.ClientsIdle != nil && !t.ClientsIdle()
	if err == nil && took > yieldAfter && clientsWait {
		time.AfterFunc(min(took, yieldMax), transfer.Release)
		return nil
	}
	transfer.Release()
	return err
}
