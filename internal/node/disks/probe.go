package disks

import (
	"context"

	"golang.org/x/sync/singleflight"

	"minikv/internal/throttle"
)

// probe checks that the disk is mounted and can sync a write. A full disk passes.
func (d *Disk) probe() error {
	if err := d.overwrite(idPrefix+d.ID, []byte(d.ID+"\n"), 0); !isExhausted(err) {
		return err
	}
	return nil
}

func (d *Disk) failUnlessProbed() {
	if err := d.probe(); err != nil {
		d.FS.Fail(err)
	}
}

// watchDisk probes a disk until it fails. Of a disk that may sleep, it regularly checks only the
// mount, which the kernel answers from its cache.
func (s *Set) watchDisk(d *Disk) {
	t := throttle.NewTicker(s.opt.probeEvery())
	defer t.Stop()
	wanted := d.probeWanted
	for {
		select {
		case <-wanted:
			wanted = nil // until the next tick
			d.failUnlessProbed()
		case <-t.C:
			wanted = d.probeWanted
			if s.opt.MaySleep {
				_, _ = d.FS.Stat(d.Path) // the Guard fails a disk that is unmounted
			} else {
				d.failUnlessProbed()
			}
		case <-d.FS.failed:
			s.retire(d)
			return
		case <-s.ctx.Done():
			return
		}
	}
}

// ProbeSoon probes all disks in the background, but at most six times in Options.Timeout.
func (s *Set) ProbeSoon() {
	for _, d := range s.InUse() {
		select {
		case d.probeWanted <- struct{}{}:
		default:
		}
	}
}

// Probe probes all disks, and takes those that fail out of use. If ctx ends first, it returns the
// paths of the disks whose probes are still running.
func (s *Set) Probe(ctx context.Context) (unanswered []string) {
	all := s.InUse()
	results := make([]<-chan singleflight.Result, len(all))
	for i, d := range all {
		results[i] = d.probes.DoChan("", func() (any, error) {
			d.failUnlessProbed()
			return nil, nil
		})
	}
	for i, result := range results {
		select {
		case <-result:
		case <-ctx.Done():
			if len(result) == 0 {
				unanswered = append(unanswered, all[i].Path)
			}
		}
	}
	return unanswered
}
