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

// auditErasureOfLateReplicas holds back the bytes from one follower to another, while objects are
// written through the first, deleted and erased. Their bytes must not appear on a disk afterwards.
func (s *sim) auditErasureOfLateReplicas() {
	const bucket = "erased"
	// A stripe has no late pieces.
	if !s.home.clustered() || s.plan.code != "off" {
		return
	}
	s.home.mustSend(request{method: http.MethodPut, target: bucket})
	leader := s.home.machineOf(mustCall(s.home, ops.Status, nil).Leader)
	pair := pickSome(s.rng, filter(s.home.all(), func(m *machine) bool { return m != leader }), 2)
	s.logf("fault", "the replicas from %s to %s are late", pair[0].name, pair[1].name)
	release := s.block(func(from, to netip.Addr) bool { return from == pair[0].ip && to == pair[1].ip })

	marker := fmt.Appendf(nil, "erased-%016x", s.rng.Uint64())
	erased := true
	for i := range 3 {
		target := fmt.Sprint(bucket, "/", i)
		// The blobs of a failed write belong to no key, so an erasure leaves them.
		erased = s.home.send(request{method: http.MethodPut, target: target, body: marked(s.rng.Uint64(), marker), via: pair[0]}).ok() && erased
		s.home.mustSend(request{method: http.MethodDelete, target: target, via: leader})
	}
	s.home.onlyGateway.Store(leader)
	erased = s.home.minikv("undo", "purge", bucket, "--erase", "--yes").code == 0 && erased
	s.home.onlyGateway.Store(nil)
	release()
	if erased {
		// The garbage collector would delete such a replica later, so look soon.
		time.Sleep(5 * time.Second)
		s.home.checkAbsent(marker)
		s.count(countLateErasure)
	}
	s.home.recover(false)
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
