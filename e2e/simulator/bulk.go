package simulator

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
)

const (
	bulkBucket    = "bulk"
	bulkKey       = bulkBucket + "/large"
	bulkPartBytes = 5 << 20 // the smallest that S3 allows

	countBulkUpload = "checked: large parallel uploads"
)

// bulkUpload is a multipart upload that sends all its parts at once through one gateway, as the AWS
// CLI does. It fills the links of a slow store. The model does not track its bucket.
type bulkUpload struct {
	*sim
	via          *machine
	parts        []content // empty if the run has no such uploads
	acknowledged bool
}

// newBulkUpload prepares an upload. It must be called while no faults are injected.
func (s *sim) newBulkUpload() *bulkUpload {
	u := &bulkUpload{sim: s}
	if !s.plan.has(slow) || s.plan.has(nearlyFull) {
		return u
	}
	if !s.home.send(request{method: http.MethodHead, target: bulkBucket}).ok() {
		s.home.mustSend(request{method: http.MethodPut, target: bulkBucket})
	}
	u.via = pick(s.rng, s.home.all())
	for range pick(s.rng, []int{2, 4, 10}) {
		u.parts = append(u.parts, content{seed: s.rng.Uint64(), size: bulkPartBytes})
	}
	return u
}

func (u *bulkUpload) send(method, query string, body []byte) *response {
	r := u.home.send(request{method: method, target: bulkKey + query, body: body, via: u.via, patient: true})
	u.logf(bulkBucket, "%s %s at %s: %s", method, query, u.via.name, r)
	if !r.ok() && !r.failed() {
		u.failf("%s %s%s gets %s", method, bulkKey, query, r)
	}
	return r
}

// run sends the upload. It gives up if a request fails.
func (u *bulkUpload) run() {
	if len(u.parts) == 0 {
		return
	}
	r := u.send(http.MethodPost, "?uploads", nil)
	if !r.ok() {
		return
	}
	var created struct{ UploadId string }
	u.must(xml.Unmarshal(r.body, &created), "parsing a new upload")
	query := "?uploadId=" + created.UploadId
	listed := make([]string, len(u.parts))
	var senders sync.WaitGroup
	for i, part := range u.parts {
		senders.Go(func() {
			if r := u.send(http.MethodPut, fmt.Sprint(query, "&partNumber=", i+1), part.bytes()); r.ok() {
				listed[i] = fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, r.header.Get("ETag"))
			}
		})
	}
	senders.Wait()
	if slices.Contains(listed, "") {
		return
	}
	body := "<CompleteMultipartUpload>" + strings.Join(listed, "") + "</CompleteMultipartUpload>"
	u.acknowledged = u.send(http.MethodPost, query, []byte(body)).ok()
}

// audit reads the object if it was acknowledged. It then frees the data, which would slow every
// later audit. It must be called while no faults are injected.
func (u *bulkUpload) audit() {
	if len(u.parts) == 0 {
		return
	}
	if u.acknowledged {
		var want []byte
		for _, part := range u.parts {
			want = append(want, part.bytes()...)
		}
		if r := u.home.mustSend(request{method: http.MethodGet, target: bulkKey, patient: true}); !bytes.Equal(r.body, want) {
			u.failf("%s returns wrong bytes: %d of them, of an object of %d", bulkKey, len(r.body), len(want))
		}
		u.count(countBulkUpload)
	}
	u.emptyBucket(bulkBucket)
}

// emptyBucket frees all data of a bucket that the model does not track.
func (s *sim) emptyBucket(name string) {
	b := &bucket{sim: s, name: name, primary: s.home}
	b.abortUploads()
	b.removeAll("")
	s.home.mustRun("undo", "purge", name, "--yes")
}
