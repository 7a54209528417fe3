package node

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"minikv/internal/errs"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// probeAfterWrites probes the disks of a single process whenever its metadata has changed, until
// the node closes.
func (b *backend) probeAfterWrites() {
	var probedAt uint64
	for throttle.Sleep(b.ctx, b.diskCheckPause()) == nil {
		if applied := b.coord.Status().AppliedIndex; applied != probedAt {
			probedAt = applied
			b.diskSet.ProbeSoon()
		}
	}
}

// diskProbeWait is how long a status waits for the probes. Spinning up can take longer.
const diskProbeWait = 2 * time.Second

// ProbeDisks implements clusterops.DiskProber. The nodes of a cluster probe their disks all the
// time.
func (b *backend) ProbeDisks(ctx context.Context) (unanswered []string) {
	if !b.alone() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, diskProbeWait)
	defer cancel()
	if !b.oneDisk() {
		return b.diskSet.Probe(ctx)
	}
	v := b.own()[0]
	select {
	case <-v.probe.start(v.fs, v.dir):
		return nil
	case <-ctx.Done():
		return []string{b.dir.Path}
	}
}

// onlyDiskProbe probes the disk of a store that has no other. Such a disk stays in use after a
// failure, which the status only reports.
type onlyDiskProbe struct {
	running singleflight.Group
	failure atomic.Value // the text of the last probe's error, or ""
}

// start begins a probe unless one is running, and returns a channel for its end. A full disk
// passes.
func (p *onlyDiskProbe) start(fs vfs.FS, dir string) <-chan singleflight.Result {
	return p.running.DoChan("", func() (any, error) {
		text := ""
		if err := syncTestFile(fs, fs.PathJoin(dir, "PROBE.tmp")); err != nil && !vfs.IsNoSpace(err) {
			text = errs.Plain(err)
		}
		p.failure.Store(text)
		return nil, nil
	})
}

func (p *onlyDiskProbe) lastFailure() string {
	text, _ := p.failure.Load().(string)
	return text
}

func syncTestFile(fs vfs.FS, name string) (err error) {
	f, err := vfs.OpenFile(fs, name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), fs.Remove(name)) }()
	if _, err := f.WriteAt([]byte{1}, 0); err != nil {
		return err
	}
	return f.SyncData()
}
