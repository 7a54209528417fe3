// Package standbyapi serves, on the S3 port, the requests that the other site of a pair (a primary
// bucket and its standby) sends. Package standbyrpc describes the protocol.
//
// [Protocol] registers the server with the port. Begin reading at call.Handle.
package standbyapi

import (
	"cmp"
	"net/http"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/gateway/replication/standbyrpc"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/gateway/s3"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/sigv4"
)

// Protocol returns the entry for the standby protocol in the S3 port's table of protocols. It
// matches no request if meta is nil or the port has no replication service.
func Protocol(meta metadata.Store) s3port.Protocol {
	return s3port.Protocol{
		Matches: func(p *s3port.Port, r *http.Request) bool {
			return r.Method == http.MethodPost && len(r.Header[standbyrpc.RequestHeader]) > 0 && meta != nil && p.Replication != nil
		},
		New: func() s3port.Handler { return &call{meta: meta} },
	}
}

// call is the handler of one request from the other site.
type call struct {
	s3port.Call
	meta   metadata.Store
	bucket object.Bucket
	action iam.Action
	q      *standbypb.Request // nil until Handle has read the request
}

// Handle implements request.Handler.
func (c *call) Handle() error {
	c.Operation, c.Headers = "Standby", c.HTTP.Header
	if err := c.RequireSignature(c.Port.Verifier, sigv4.ServiceS3); err != nil {
		return err
	}
	target, err := c.Port.Target(c.HTTP)
	if err != nil {
		return err
	}
	if c.bucket, err = object.ParseBucket(target.Bucket); err != nil {
		return err
	}
	if err := c.LimitRate(); err != nil {
		return err
	}
	body, err := c.OpenBody(nil, standbyrpc.RequestMax+object.PartBytesMax)
	if err != nil {
		return err
	}
	var length int
	if c.q, length, err = c.readRequest(body.Reader); err != nil {
		return err
	}
	if body.Size < int64(length) {
		return s3.NewError(s3.CodeMissingContentLength, "")
	}
	body.Size -= int64(length)
	answer, err := c.serve(body)
	if err != nil {
		return withProtocolCode(err)
	}
	text, err := proto.Marshal(answer)
	if err == nil {
		c.SendAs([]string{standbyrpc.ContentType}, http.StatusOK, text)
	}
	return err
}

func (c *call) serve(body *s3port.Body) (*standbypb.Response, error) {
	q := c.q
	if _, known := standbypb.Operation_name[int32(q.Operation)]; !known || q.Operation == standbypb.Operation_UNKNOWN {
		return nil, s3.NewError(s3.CodeNotImplemented, "This release of minikv does not know the request: update the standby first.")
	}
	c.Operation = "Standby:" + strings.ToLower(q.Operation.String())
	switch q.Operation {
	case standbypb.Operation_DESCRIBE, standbypb.Operation_MEET, standbypb.Operation_LIST, standbypb.Operation_COMPARE:
		return c.serveBucketRequest()
	}
	key, err := s3.CheckKey(q.Key)
	if err != nil {
		return nil, err
	}
	if q.Replica == nil {
		return nil, s3.NewError(s3.CodeInvalidRequest, "A write of a primary must name its pair.")
	}
	c.action = iam.ReplicateObject
	if q.Operation == standbypb.Operation_REMOVE || q.Replica.Version.GetDeleteMarker() {
		c.action = iam.ReplicateDelete
	}
	ctx := c.HTTP.Context()
	o := c.Port.Objects
	answer := new(standbypb.Response)
	r := objects.ReplicaRequest{
		Replica: q.Replica, Attributes: q.Attributes, Seal: q.Seal, KMSKey: q.KmsKey, SameKey: &answer.SameKey,
		Body: body.ObjectBody(&c.Call), Checksums: q.Checksums, Upload: q.UploadId,
	}
	// The data is verified against the checksums in the standbypb.Request, not against HTTP headers.
	r.Body.Check = nil
	if r.Permit, err = c.allow(key); err != nil {
		return nil, err
	}
	c.addPosition()
	switch q.Operation {
	case standbypb.Operation_PUT:
		err = o.PutReplica(ctx, r)
	case standbypb.Operation_AMEND:
		err = o.AmendReplica(ctx, r)
	case standbypb.Operation_REMOVE:
		err = o.RemoveReplica(ctx, r, q.KeepLocked)
	case standbypb.Operation_BEGIN:
		answer.UploadId, err = o.BeginReplica(ctx, r)
	case standbypb.Operation_PART:
		err = o.PutReplicaPart(ctx, r, q.PartNumber, q.PartEtag)
	case standbypb.Operation_COMPLETE:
		err = o.CompleteReplica(ctx, r, q.Parts)
	case standbypb.Operation_ABORT:
		err = o.AbortReplica(ctx, r)
	}
	// An import from this site's time as the primary must not block the key. The primary retries.
	if err != nil && object.RefusalOf(err).Unfinished {
		discardErr := o.DiscardImport(ctx, string(c.bucket), q.Key)
		return answer, cmp.Or(discardErr, err)
	}
	if err != nil {
		return answer, err
	}
	answer.Position, err = standbyrpc.Position(ctx, c.meta)
	return answer, err
}

// addPosition copies the primary's log position into the command's Replica.
func (c *call) addPosition() {
	r := c.q.Replica
	r.Position, r.StandbyTimeline = nil, 0
	r.Replace, r.ChangeIndex = false, 0
	if c.q.Position == nil {
		return
	}
	r.Position, r.StandbyTimeline = standbyrpc.Known(c.q.Position), c.q.StandbyTimeline
	r.Replace, r.ChangeIndex = c.q.Replace, c.q.ChangeIndex
}

// allow authorizes the request. It refuses a write that does not carry the id of the bucket's pair,
// so that no command of another sender reaches the Raft log.
func (c *call) allow(key object.Key) (objects.Permit, error) {
	ctx, o := c.HTTP.Context(), c.Port.Objects
	ask := objects.Ask{Who: c.Account, Action: c.action, Bucket: c.bucket, Key: key, Facts: c.ConditionKey, Accounts: c.Port.Directory}
	if c.Port.Audits() {
		ask.Heard = c.Trail.Object
	}
	p, err := o.Allow(ctx, ask)
	if err != nil || c.q.Replica == nil || pairing.HasID(p.Bucket().Pair.GetState(), c.q.Replica.Pair) {
		return p, err
	}
	if err = o.Renew(ctx, &p); err == nil && !pairing.HasID(p.Bucket().Pair.GetState(), c.q.Replica.Pair) {
		err = errOtherPair
	}
	return p, err
}

var errOtherPair = errs.E("standbyapi", errs.InvalidBucketState, object.ReplicaOtherPair)

// serveBucketRequest serves the operations that concern the whole bucket: DESCRIBE, MEET, LIST and
// COMPARE.
func (c *call) serveBucketRequest() (*standbypb.Response, error) {
	ctx, q := c.HTTP.Context(), c.q
	// Except for LIST, the caller needs the permission to replicate all keys.
	key := object.Key("*")
	c.action = iam.ReplicateObject
	if q.Operation == standbypb.Operation_LIST {
		c.action, key = iam.ListBucketVersions, ""
	}
	p, err := c.allow(key)
	if err != nil {
		return nil, err
	}
	if err := c.Port.Objects.Renew(ctx, &p); err != nil {
		return nil, err
	}
	if q.Operation == standbypb.Operation_LIST || q.Operation == standbypb.Operation_COMPARE {
		if err := c.HoldListing(pageEntries); err != nil {
			return nil, err
		}
	}
	local := &standbyrpc.Local{Meta: c.meta, Row: p.Bucket()}
	answer := &standbypb.Response{ObjectLock: local.Row.ObjectLock}
	switch {
	case q.Operation == standbypb.Operation_DESCRIBE:
		return c.Port.Replication.AnswerDescribe(local.Row, q)
	case q.Operation == standbypb.Operation_MEET:
		err = c.meet(local, answer)
		// An exchange that changes nothing is treated like a health probe, because one arrives every few
		// seconds.
		c.Quiet = err == nil && local.Row == p.Bucket()
	case !pairing.HasID(local.State(), q.State.GetId()):
		err = errOtherPair
	case q.Operation == standbypb.Operation_COMPARE:
		return c.Port.Replication.AnswerCompare(ctx, local.Row, q)
	default:
		return c.Port.Replication.AnswerList(ctx, local.Row, q)
	}
	return answer, err
}

func (c *call) meet(local *standbyrpc.Local, answer *standbypb.Response) (err error) {
	ctx := c.HTTP.Context()
	// A new standby first calls back the primary that it was set up with. Otherwise any caller with
	// s3:ReplicateObject could become its primary.
	if pairing.Unbound(local.State()) && pairing.Accepts(local.State(), c.q.State) {
		if err := c.Port.Replication.ConfirmPrimary(ctx, local.Row, c.q.State); err != nil {
			return err
		}
	}
	if err := local.Meet(ctx, c.q, nil); err != nil {
		return err
	}
	answer.State = local.State()
	answer.Report, err = local.Report(ctx, c.q)
	return err
}

// withProtocolCode converts the errors that the sender must distinguish into S3 errors with the
// protocol's codes. It returns other errors unchanged.
func withProtocolCode(err error) error {
	e := &s3.Error{Message: errs.Message(err), Status: http.StatusConflict}
	switch e.Message {
	case object.ReplicaOtherPair:
		e.Code = standbyrpc.CodeOtherPair
	case object.ReplicaOtherTerm:
		e.Code = standbyrpc.CodeOtherTerm
	case object.ReplicaLate:
		e.Code = standbyrpc.CodeLate
	case object.ReplicaUnchecked:
		e.Code = standbyrpc.CodeUnchecked
	case object.Locked:
		e.Code, e.Message = standbyrpc.CodeLocked, "object lock protects the version in the standby; lifting GOVERNANCE needs s3:BypassGovernanceRetention there"
	default:
		return err
	}
	return e
}

// Fail implements request.Handler.
func (c *call) Fail(err error) { c.FailAs(err, s3port.S3Errors) }

// Names implements request.Handler.
func (c *call) Names() (bucket, key string) { return string(c.bucket), c.q.GetKey() }

// Describe implements request.Handler.
func (c *call) Describe(r audit.Record) audit.Record {
	r.Action = string(c.action)
	if c.q.GetReplica().GetVersion() != nil {
		v := c.q.Replica.Version
		r.Version = object.VersionText(v.Version[:min(len(v.Version), object.VersionLen)], v.NullVersion)
		if len(v.Uuid) == object.UUIDLen {
			r.Version = object.VersionID(v)
		}
	}
	return r
}
