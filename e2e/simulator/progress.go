package simulator

import (
	"context"
	"regexp"
	"strconv"
	"sync"
	"time"

	"minikv/internal/ops"
)

const (
	// loadTime is how long the clients of auditProgress begin new requests.
	loadTime = 45 * time.Second
	// patientRequestMax replaces requestMax where a slow link may slow the client.
	patientRequestMax = 3 * time.Minute

	countProgressAudit = "checked: progress on slow links and disks"
)

// auditProgress loads a slow store without faults. No request may fail, and only a handover by the
// leader may end a term.
func (s *sim) auditProgress() {
	s.logf("audit", "slowness alone begins")
	first := mustCall(s.home, ops.Status, nil).Term
	ctx, cancel := context.WithTimeout(context.Background(), loadTime)
	defer cancel()
	s.home.mustSucceed.Store(true)
	var clients sync.WaitGroup
	for _, b := range s.buckets {
		clients.Go(func() { b.work(ctx) })
	}
	upload := s.newBulkUpload()
	clients.Go(upload.run)
	clients.Wait()
	upload.audit()
	s.home.mustSucceed.Store(false)

	last := mustCall(s.home, ops.Status, nil).Term
	for term := first; term < last; term++ {
		if _, planned := s.home.handedOver.Load(term); !planned {
			s.failf("slowness alone has started an election: term %d has ended without a handover", term)
		}
	}
	s.count(countProgressAudit)
	s.recoverAndAudit(time.Now())
	s.auditLateReplicas()
}

var handoverLine = regexp.MustCompile(`\thanding over leadership\t.*"term": ?(\d+)`)

// noteHandover records the term that a leader ends on purpose, if a line of its log says so.
func (st *site) noteHandover(line string) {
	found := handoverLine.FindStringSubmatch(line)
	if found == nil {
		return
	}
	term, err := strconv.ParseUint(found[1], 10, 64)
	st.must(err, "the term of a handover")
	st.handedOver.Store(term, true)
	st.count("outcome: a leader hands over")
}
