package simulator

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// A write is acknowledged at its quorum, while its other replicas may still be on their way. This
// file checks that such a replica is never forgotten, and never brings back erased data.

const countLateErasure = "checked: an erasure that overtakes a replica"

// keptAllData reports whether no fault of this run can have taken a blob from one of the site's
// disks. Each replica that is lacking must then have had a missing row since its write.
func (st *site) keptAllData() bool {
	return st.name == homeName && st.plan.syncs() && !st.disksDisturbed.Load() && !st.wasHarmed.Load()
}

// noteLackingReplicas fails the run if a line of the leader's log says that its periodic comparison
// has found such a replica. Repair would otherwise hide that from the next audit.
func (st *site) noteLackingReplicas(line string) {
	if strings.Contains(line, recoveries[lackingReplicas]) && st.keptAllData() {
		st.failf("a replica is lacking without a missing row, although no disk has lost data: %s", line)
	}
}

func (st *site) auditMissingRows() {
	if !st.keptAllData() {
		return
	}
	if found := mustCall(st, ops.Verify, &ops.VerifyRequest{}); found.Reported > 0 {
		st.failf("a replica is lacking without a missing row, although no disk has lost data: %+v", found)
	}
}

// lateLink is a link between two followers whose bytes a test holds back.
type lateLink struct {
	*sim
	leader, from, to *machine
	release          func()
}

const lateBucket = "late"

func (s *sim) auditLateReplicas() {
	// A stripe has no late pieces.
	if !s.home.clustered() || s.plan.code != "off" {
		return
	}
	s.home.mustSend(request{method: http.MethodPut, target: lateBucket})
	s.holdBackLink().auditErasure()
	s.holdBackLink().auditLoss()
	s.emptyBucket(lateBucket)
}

func (s *sim) holdBackLink() *lateLink {
	leader := s.home.machineOf(mustCall(s.home, ops.Status, nil).Leader)
	pair := pickSome(s.rng, filter(s.home.all(), func(m *machine) bool { return m != leader }), 2)
	s.logf("fault", "the replicas from %s to %s are late", pair[0].name, pair[1].name)
	release := s.block(func(from, to netip.Addr) bool { return from == pair[0].ip && to == pair[1].ip })
	return &lateLink{s, leader, pair[0], pair[1], release}
}

// write writes objects that contain marker through the near end of the link. It writes several,
// because not every shard is at the far end. It reports whether all were acknowledged.
func (l *lateLink) write(marker []byte) bool {
	for i := range 3 {
		q := request{method: http.MethodPut, target: fmt.Sprint(lateBucket, "/", i), body: marked(l.rng.Uint64(), marker), via: l.from}
		if !l.home.send(q).ok() {
			return false
		}
	}
	return true
}

// auditErasure erases objects before their late replicas arrive. Their bytes must not appear on a
// disk afterwards.
func (l *lateLink) auditErasure() {
	marker := fmt.Appendf(nil, "erased-%016x", l.rng.Uint64())
	written := l.write(marker) // an erasure leaves the blobs of a failed write
	l.home.onlyGateway.Store(l.leader)
	(&bucket{sim: l.sim, name: lateBucket, primary: l.home}).removeAll("")
	erased := l.home.minikv("undo", "purge", lateBucket, "--erase", "--yes").code == 0
	l.home.onlyGateway.Store(nil)
	l.release()
	if written && erased {
		// The garbage collector would delete such a replica later, so look soon.
		time.Sleep(5 * time.Second)
		l.home.checkAbsent(marker)
		l.count(countLateErasure)
	}
	l.home.recover(false)
}

// auditLoss kills the gateway of late replicas, so that they never arrive. Repair must copy them.
func (l *lateLink) auditLoss() {
	l.write(nil)
	l.from.kill()
	l.to.resetConnections()
	l.release()
	time.Sleep(2 * settleTime) // repair first waits for them
	l.home.recover(false)
	l.home.auditMissingRows()
}

// marked returns incompressible data for one blob, with a marker in each KiB.
func marked(seed uint64, marker []byte) []byte {
	data := content{seed: seed, size: 200 << 10}.bytes()
	for at := 0; at < len(data); at += 1 << 10 {
		copy(data[at:], marker)
	}
	return data
}

// checkAbsent fails the run if a file of the site contains marker.
func (st *site) checkAbsent(marker []byte) {
	for _, d := range st.allDisks() {
		image := d.image()
		for _, name := range regularFiles(image, d.path) {
			if bytes.Contains(st.readAll(image, name), marker) {
				st.failf("erased data is back in %s of %s", name, d.machine.name)
			}
		}
	}
}

func (s *sim) readAll(fs vfs.FS, name string) []byte {
	f, err := fs.Open(name)
	s.must(err, "opening "+name)
	data, err := io.ReadAll(f)
	s.must(err, "reading "+name)
	s.must(f.Close(), "closing "+name)
	return data
}
