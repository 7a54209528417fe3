package standbyrpc

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Remote is a client for the other bucket of a pair, which is in another store.
type Remote struct {
	Client         *s3client.Client
	Bucket, Region string
	// Confirmed, if not nil, is called with the other site's log position from each response to a
	// write or a listing.
	Confirmed func(*metapb.LogPosition)
}

// Call sends a request without retrying it. If the other site refuses the request, the error is an
// *s3client.Error.
func (r *Remote) Call(ctx context.Context, q *standbypb.Request) (*standbypb.Response, error) {
	return r.Upload(ctx, q, nil, 0)
}

// A request with up to smallDataMax bytes of data times out after requestTimeout. A larger request
// has no deadline, and ends only if its connection stalls.
const (
	smallDataMax   = 64 << 10
	requestTimeout = time.Minute
)

// isImported reports whether a request has an imported version, which a standby of 0.6.0 refuses
// below format level 19.
func isImported(q *standbypb.Request) bool {
	const levelOfImports = 19
	return metapb.SurveyOf(&metapb.Command{Replica: q.Replica}).Level >= levelOfImports
}

// Upload is like Call, but sends size bytes from data after the request.
func (r *Remote) Upload(ctx context.Context, q *standbypb.Request, data io.Reader, size uint64) (*standbypb.Response, error) {
	text, err := proto.Marshal(q)
	if err != nil {
		return nil, err
	}
	if size <= smallDataMax {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, requestTimeout)
		defer cancel()
	}
	req := s3client.Request{
		Method: http.MethodPost, Bucket: r.Bucket, Region: r.Region, Query: url.Values{"minikv-standby": {""}},
		Header: http.Header{RequestHeader: {headerOf(text)}, "Content-Type": {ContentType}},
		Stream: bytes.NewReader(text), Size: int64(len(text)) + int64(size),
	}
	if size > 0 {
		req.Stream = io.MultiReader(req.Stream, data)
	}
	resp, err := r.Client.Send(ctx, req)
	if s3client.Status(err) == http.StatusNotImplemented && isImported(q) {
		return nil, errs.E("", errs.InvalidRequest, "the standby's format level is too low for an imported version: upgrade that site")
	}
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if text, err = io.ReadAll(io.LimitReader(resp.Body, s3client.ResponseMax)); err != nil {
		return nil, err
	}
	answer := new(standbypb.Response)
	if resp.Header.Get("Content-Type") != ContentType || proto.Unmarshal(text, answer) != nil {
		return nil, fmt.Errorf("%s does not answer as a minikv store that supports standby buckets", r.Client)
	}
	if r.Confirmed != nil && answer.Position != nil {
		r.Confirmed(Known(answer.Position))
	}
	return answer, nil
}
