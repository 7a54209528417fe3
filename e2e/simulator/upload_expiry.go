package simulator

import (
	"net/http"
	"strings"
	"time"
)

const countUploadExpiry = "checked: abandoned uploads that expired"

// auditUploadExpiry turns the store's expiry of uploads on until it has aborted those of a bucket,
// including the ones that faults have left behind. The later audit of leaks covers their parts.
func (s *sim) auditUploadExpiry() {
	b := s.buckets[0]
	// After a jump of the clocks, an upload may seem to begin in the future.
	if !s.plan.has(multipart) || s.plan.has(nearlyFull) || s.plan.faults[clockJump] || b.primary != s.home {
		return
	}
	if !b.stepDone("creating an upload", s.home.send(request{method: http.MethodPost, target: b.name + "/abandoned?uploads"})) {
		return
	}
	s.home.mustRun("store", "--upload-expiry", "10s", "--yes")
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Second) {
		listing := s.home.mustSend(request{method: http.MethodGet, target: b.name + "?uploads"})
		if !strings.Contains(string(listing.body), "<Upload>") {
			break
		}
		if time.Now().After(deadline) {
			b.failf("abandoned uploads do not expire: %s", listing.body)
		}
	}
	s.home.mustRun("store", "--upload-expiry", "off")
	s.count(countUploadExpiry)
}
