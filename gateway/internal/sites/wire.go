// Package sites is the protocol between a primary bucket and its standby in another store,
// and what both of its ends do with their own bucket. Package standbyapi is the server.
//
// A request is a POST to the bucket, signed like any S3 request. Its body is a standbypb.Request,
// followed by the data of an object or part, if there is any. A signed header has the length and
// the SHA-256 of the Request, which has the checksums of the data. The response is a
// standbypb.Response, or an S3 error.
package sites

import (
	"crypto/sha256"
	"fmt"
	"io"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/internal/sites/standbypb"
	"minikv/internal/errs"
)

// The form of requests and responses.
const (
	RequestHeader = "Minikv-Standby-Request"
	ContentType   = "application/vnd.minikv.standby"
	// RequestMax bounds a Request, in bytes: it may name 10,000 parts.
	RequestMax = 1 << 20
	// pageBytesMax bounds the entries of a Response, in bytes.
	pageBytesMax = 4 << 20
)

// The error codes of the protocol, beside those of S3.
const (
	CodeOtherPair = "StandbyOtherPair"   // the bucket does not belong to the sender's pair
	CodeOtherTerm = "StandbyOtherTerm"   // it is no standby, or not in the sender's term
	CodeLate      = "StandbyLateRequest" // it has applied a later request of the lane
	CodeUnchecked = "StandbyUnchecked"   // the sites must first exchange their positions
	CodeLocked    = "ObjectLocked"
)

func headerOf(request []byte) string {
	return fmt.Sprintf("%d:%x", len(request), sha256.Sum256(request))
}

// ReadRequest reads the Request at the beginning of a body, and returns its length.
func ReadRequest(header string, body io.Reader) (*standbypb.Request, int, error) {
	const op = "sites.ReadRequest"
	length, _, _ := strings.Cut(header, ":")
	n, err := strconv.Atoi(length)
	if err != nil || n < 0 || n > RequestMax {
		return nil, 0, errs.E(op, errs.InvalidRequest, "%s must begin with a length of at most %d bytes", RequestHeader, RequestMax)
	}
	text, err := io.ReadAll(io.LimitReader(body, int64(n)))
	if err != nil {
		return nil, 0, err
	}
	q := new(standbypb.Request)
	if headerOf(text) != header || proto.Unmarshal(text, q) != nil {
		return nil, 0, errs.E(op, errs.InvalidRequest, "the request is malformed, or does not match %s", RequestHeader)
	}
	return q, n, nil
}
