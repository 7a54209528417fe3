package node

import (
	"context"
	"encoding/json"
	"path/filepath"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/node/clusterops"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
)

// diskUseCall is the name of the call that returns the disk space of a node's files.
const diskUseCall = "status/disk-use"

const (
	// diskUseWait is how long a status waits for a measurement. One that takes longer, as on disks of
	// many terabytes, serves the following requests.
	diskUseWait = 700 * time.Millisecond
	// diskUsePauses is the pause after such a slow measurement, in multiples of its duration.
	diskUsePauses = 20
	// diskUseAgeMax is the age at which a measurement is no longer reported.
	diskUseAgeMax = 5 * time.Minute
)

// diskUseMeter runs one measurement at a time, in the background, because a disk may hang.
type diskUseMeter struct {
	mu      sync.Mutex    // guards the fields below
	running chan struct{} // closed when the running measurement ends; nil if none runs
	last    clusterops.NodeDiskUse
	err     error
	at      time.Time // when last was measured
	took    time.Duration
}

// read returns a new measurement, or a recent one if measuring is slow.
func (m *diskUseMeter) read(ctx context.Context, measure func() (clusterops.NodeDiskUse, error)) (clusterops.NodeDiskUse, error) {
	if done := m.begin(measure); done != nil {
		select {
		case <-done:
		case <-time.After(diskUseWait):
		case <-ctx.Done():
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.at) > diskUseAgeMax {
		return clusterops.NodeDiskUse{}, errs.E(diskUseCall, errs.Timeout, "the files are still being measured")
	}
	return m.last, m.err
}

// begin starts a measurement if one is due, and returns m.running.
func (m *diskUseMeter) begin(measure func() (clusterops.NodeDiskUse, error)) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	resting := m.took > diskUseWait && time.Since(m.at) < min(diskUsePauses*m.took, diskUseAgeMax/2)
	if m.running != nil || resting {
		return m.running
	}
	m.running = make(chan struct{})
	go func() {
		began := time.Now()
		use, err := measure()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.last, m.err = use, err
		m.at, m.took = time.Now(), time.Since(began)
		close(m.running)
		m.running = nil
	}()
	return m.running
}

// measureDiskUse sums up the files in this node's data directories, except on failed disks.
func (b *backend) measureDiskUse() (use clusterops.NodeDiskUse, err error) {
	isVolume := map[string]bool{}
	for _, v := range b.own() {
		if v.failed() {
			continue
		}
		isVolume[v.dir] = true
		space := v.Space()
		use.Live += space.Live
		use.Garbage += space.Reclaimable
		use.Metadata += space.Index
		use.Preallocated += space.Preallocated
	}
	add := func(path string, bytes int64) (enter bool) {
		name := filepath.Base(path)
		if vfs.IsPlatformFile(name) {
			return false
		}
		if name == "BALLAST" || name == "SPARE" { // the coordinator's
			use.Preallocated += bytes
		} else {
			use.Metadata += bytes
		}
		return !isVolume[path]
	}
	if b.diskSet == nil {
		err = vfs.WalkAllocated(b.opt.files(), b.dir.Path, add)
		return use, err
	}
	for _, d := range b.diskSet.InUse() {
		if err := vfs.WalkAllocated(d.FS, d.Path, add); err != nil {
			return use, err
		}
	}
	return use, nil
}

var _ clusterops.DiskUseReporter = (*backend)(nil)

// DiskUseOf implements clusterops.DiskUseReporter.
func (b *backend) DiskUseOf(ctx context.Context, node, address string) (use clusterops.NodeDiskUse, err error) {
	if self, _ := b.Self(); b.alone() || node == self {
		return b.diskUse.read(ctx, b.measureDiskUse)
	}
	answer, err := b.pool.AskNode(ctx, address, &coordpb.NodeCall{Node: node, Name: diskUseCall})
	if err != nil {
		return use, err
	}
	err = json.Unmarshal(answer, &use)
	return use, err
}

// serveDiskUse serves diskUseCall.
func (b *backend) serveDiskUse(ctx context.Context, _ []byte) ([]byte, error) {
	use, err := b.diskUse.read(ctx, b.measureDiskUse)
	if err != nil {
		return nil, err
	}
	return json.Marshal(use)
}
