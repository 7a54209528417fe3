// Package standbyrpc implements the protocol between a primary bucket and its standby in another
// store. [Remote] is the client, and package standbyapi is the server. [Local] has the operations
// that both ends perform on their own bucket, and [Merge] compares the listings of the two.
//
// A request is a POST to the bucket, signed like any S3 request. Its body is a standbypb.Request,
// followed by the data of an object or part, if there is any. A signed header contains the length
// and the SHA-256 of the Request, which in turn contains the checksums of the data. The response is
// a standbypb.Response or an S3 error.
//
// Begin reading at [Remote.Upload] and [Local.Meet]. The design is explained under "Standby
// buckets" in docs/protocol.md.
package standbyrpc

import (
	"crypto/sha256"
	"fmt"
	"io"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/errs"
)

// The header, content type and size limits of the protocol's messages.
const (
	RequestHeader = "Minikv-Standby-Request"
	ContentType   = "application/vnd.minikv.standby"
	// RequestMax is the maximum size of an encoded Request in bytes. It leaves room for 10,000 parts.
	RequestMax = 1 << 20
	// pageBytesMax is the size in bytes at which the entries of a listing's Response are cut off.
	pageBytesMax = 4 << 20
)

// The error codes that the protocol uses in addition to those of S3.
const (
	CodeOtherPair = "StandbyOtherPair"   // the bucket does not belong to the sender's pair
	CodeOtherTerm = "StandbyOtherTerm"   // the bucket is not a standby, or not in the sender's term
	CodeLate      = "StandbyLateRequest" // the standby has already applied a later request of the same lane
	CodeUnchecked = "StandbyUnchecked"   // the sites must first exchange their log positions
	CodeLocked    = "ObjectLocked"
)

func headerOf(request []byte) string {
	return fmt.Sprintf("%d:%x", len(request), sha256.Sum256(request))
}

// ReadRequest reads the Request at the beginning of body, and verifies it against header, the value
// of RequestHeader. It also returns the Request's encoded length.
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
