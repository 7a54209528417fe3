package simulator

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"minikv/e2e/internal/inproc"
	"minikv/internal/minio/minioadmin"
	"minikv/sigv4"
)

// requestMax is how long a client waits for a response.
const requestMax = 20 * time.Second

type credentials struct{ accessKey, secretKey string }

var root = credentials{inproc.RootKey, inproc.RootSecret}

// request is an S3 request. site.send sends it once, without retries.
type request struct {
	method, target string   // target is BUCKET/KEY?QUERY
	header         []string // alternating names and values
	body           []byte
	rest           bool        // if set, the request goes to the REST API, and target is its path
	creds          credentials // if empty, root's credentials are used
	beforeBody     func()      // if not nil, it is called before the body of the response is read
	via            *machine    // if not nil, the gateway that gets the request
	patient        bool        // if set, the client waits for patientRequestMax
	speed          *trickle    // if not nil, the speed of the bodies
}

// paced returns a body at the speed of the request.
func (q *request) paced(body io.Reader) io.Reader {
	if q.speed == nil {
		return body
	}
	return &trickle{body, q.speed.burst, q.speed.perSecond}
}

// response is the result of a request, as the client sees it.
type response struct {
	status int // 0 if there was no complete response
	// code is the S3 error code, if there is one.
	code   string
	header http.Header
	body   []byte
	err    error
}

func (r *response) ok() bool { return r.status/100 == 2 }

// refused reports whether the request was rejected without any effect, for a reason that is
// unrelated to the stored data.
func (r *response) refused() bool {
	return errors.Is(r.err, syscall.ECONNREFUSED) || r.code == "RequestTimeTooSkewed"
}

// failed reports whether the request ended in a network error, a server error or a refusal, so that
// it reveals nothing about the stored data. A failed write that was not refused may still take
// effect.
func (r *response) failed() bool { return r.status == 0 || r.status >= 500 || r.refused() }

func (r *response) String() string {
	if r.err != nil {
		return r.err.Error()
	}
	if r.code != "" {
		var e struct{ Message string }
		if xml.Unmarshal(r.body, &e) != nil {
			_ = json.Unmarshal(r.body, &e) // admin calls answer in JSON, and a HEAD has no body
		}
		return fmt.Sprintf("%d %s: %s", r.status, r.code, e.Message)
	}
	return strings.TrimSpace(fmt.Sprint(r.status, " ", r.header.Get("x-amz-version-id")))
}

// unfinishedImport is in the message of the only 503 that the workload causes on purpose.
const unfinishedImport = "the import of this key is unfinished"

// send sends a request to one of the site's gateways.
func (st *site) send(q request) *response {
	if q.via == nil {
		q.via = st.gateway()
	}
	if !st.mustSucceed.Load() {
		return st.exchange(q)
	}
	q.patient = true
	began := time.Now()
	r := st.exchange(q)
	if r.failed() && !bytes.Contains(r.body, []byte(unfinishedImport)) {
		st.failf("slowness alone fails %s %s at %s after %v: %s", q.method, q.target, q.via.name, time.Since(began), r)
	}
	return r
}

func (st *site) exchange(q request) *response {
	limit := requestMax
	if q.patient {
		limit = patientRequestMax
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	endpoint := q.via.s3URL()
	if q.rest {
		endpoint = q.via.restURL()
	}
	req, err := http.NewRequestWithContext(ctx, q.method, endpoint+"/"+q.target, bytes.NewReader(q.body))
	st.must(err, "making a request")
	if q.speed != nil && len(q.body) > 0 {
		req.Body = io.NopCloser(q.paced(req.Body))
	}
	for i := 0; i < len(q.header); i += 2 {
		req.Header.Set(q.header[i], q.header[i+1])
	}
	if q.creds == (credentials{}) {
		q.creds = root
	}
	signer := sigv4.Signer{AccessKey: q.creds.accessKey, SecretKey: q.creds.secretKey, Region: "us-east-1", Service: "s3"}
	if strings.HasPrefix(req.URL.Path, minioadmin.Prefix) {
		signer.Region = "" // as MinIO's admin clients sign
	}
	_, err = signer.Sign(req, "UNSIGNED-PAYLOAD", time.Now())
	st.must(err, "signing a request")
	a, err := st.http.Do(req)
	if err != nil {
		return &response{err: errors.Unwrap(err)}
	}
	defer a.Body.Close()
	if q.beforeBody != nil {
		q.beforeBody()
	}
	r := &response{status: a.StatusCode, header: a.Header, code: a.Header.Get("x-minio-error-code")}
	if r.body, r.err = io.ReadAll(q.paced(a.Body)); r.err != nil {
		r.status = 0
	}
	var e struct {
		XMLName xml.Name `xml:"Error"`
		Code    string
	}
	if (!r.ok() || q.method != http.MethodGet) && xml.Unmarshal(r.body, &e) == nil || !r.ok() && json.Unmarshal(r.body, &e) == nil {
		r.code = e.Code
		// A slow copy or multipart completion reports its error in the body, after the status 200.
		if r.ok() {
			r.status = http.StatusInternalServerError
		}
	}
	return r
}

// mustSend repeats a request until it succeeds, and fails the run after a minute. Use it only while
// no faults are injected.
func (st *site) mustSend(q request) (r *response) {
	st.eventually(time.Minute, func() error {
		if r = st.send(q); !r.ok() {
			return fmt.Errorf("%s %s at %s: %s", q.method, q.target, st.name, r)
		}
		return nil
	})
	return r
}

// putXML returns a PUT request whose body is the formatted XML document.
func putXML(target, format string, args ...any) request {
	body := fmt.Appendf(nil, format, args...)
	return request{method: http.MethodPut, target: target, body: body, header: []string{"Content-MD5", base64MD5(body)}}
}

func base64MD5(b []byte) string {
	sum := md5.Sum(b)
	return base64.StdEncoding.EncodeToString(sum[:])
}

var customerKey = bytes.Repeat([]byte("k"), 32)

// customerHeaders returns the SSE-C headers for an object or, if infix is "copy-source-", for the
// source of a copy.
func customerHeaders(infix string) []string {
	prefix := "x-amz-" + infix + "server-side-encryption-customer-"
	return []string{prefix + "algorithm", "AES256", prefix + "key", base64.StdEncoding.EncodeToString(customerKey), prefix + "key-MD5", base64MD5(customerKey)}
}

// read sends a GET or HEAD for an object, and repeats it with the SSE-C key if the object needs
// that. Even between storms, a node may exit because the read has hit damaged metadata. In that
// case, read lets the operator recover the site and tries again.
func (st *site) read(method, target string, header ...string) *response {
	r := st.readOnce(method, target, header)
	if r.failed() && st.calmFor(settleTime) && len(st.badSectors) > 0 {
		time.Sleep(time.Millisecond) // the node may be about to exit
		if slices.ContainsFunc(st.all(), func(m *machine) bool { return !m.serves() }) {
			st.recover(st.excused.data)
			r = st.readOnce(method, target, header)
		}
	}
	return r
}

func (st *site) readOnce(method, target string, header []string) *response {
	r := st.send(request{method: method, target: target, header: header})
	if r.status == http.StatusBadRequest {
		r = st.send(request{method: method, target: target, header: append(header, customerHeaders("")...)})
	}
	return r
}

const serialHeader = "x-amz-meta-serial"

// serial returns the serial number of the write that created the object, or 0 if the response has
// none.
func (r *response) serial() int {
	n, _ := strconv.Atoi(cmp.Or(r.header.Get(serialHeader), r.batchSerial()))
	return n
}

// version returns the version that the response to a read describes, without its tag.
func (r *response) version(id string) version {
	return version{
		id: id, serial: r.serial(),
		hold: r.header.Get("x-amz-object-lock-legal-hold") == "ON", retained: r.header.Get("x-amz-object-lock-mode") != "",
	}
}

// listedVersion is an entry in the response to ListObjectVersions.
type listedVersion struct {
	XMLName   xml.Name // Version or DeleteMarker
	Key       string
	VersionID string `xml:"VersionId"`
	IsLatest  bool
	Size      int
}

func (l *listedVersion) marker() bool { return l.XMLName.Local == "DeleteMarker" }

// listVersions returns all versions in a bucket. The versions of each key are ordered newest first.
func (st *site) listVersions(bucket string) (all []listedVersion) {
	for after := ""; ; {
		var page struct {
			IsTruncated                        bool
			NextKeyMarker, NextVersionIdMarker string
			Entries                            []listedVersion `xml:",any"`
		}
		r := st.mustSend(request{method: http.MethodGet, target: bucket + "?versions&max-keys=50" + after})
		st.must(xml.Unmarshal(r.body, &page), "parsing a listing")
		all = append(all, filter(page.Entries, func(l listedVersion) bool { return l.Key != "" })...)
		if !page.IsTruncated {
			return all
		}
		after = "&key-marker=" + url.QueryEscape(page.NextKeyMarker) + "&version-id-marker=" + page.NextVersionIdMarker
	}
}

// listKeys returns the keys of the current objects that begin with prefix. It reads only the first
// page.
func (st *site) listKeys(bucket, prefix string) (keys []string, r *response) {
	if r = st.send(request{method: http.MethodGet, target: bucket + "?list-type=2&prefix=" + prefix}); r.ok() {
		var page struct {
			Keys []string `xml:"Contents>Key"`
		}
		st.must(xml.Unmarshal(r.body, &page), "parsing a listing")
		keys = page.Keys
	}
	return keys, r
}
