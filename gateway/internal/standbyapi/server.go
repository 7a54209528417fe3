// Package standbyapi serves the requests of the other site of a pair on the S3 port. Package sites
// describes the protocol.
package standbyapi

import (
	"net/http"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/audit"
	"minikv/gateway/iam"
	"minikv/gateway/internal/s3port"
	"minikv/gateway/internal/sites"
	"minikv/gateway/internal/sites/standbypb"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/pairing"
	"minikv/sigv4"
)

// Protocol returns the server's row for the S3 port's table. Without meta, or on a port without
// replication, it matches nothing.
func Protocol(meta metadata.Store) s3port.Protocol {
	return s3port.Protocol{
		Matches: func(p *s3port.Port, r *http.Request) bool {
			return r.Method == http.MethodPost && len(r.Header[sites.RequestHeader]) > 0 && meta != nil && p.Replication != nil
		},
		New: func() s3port.Handler { return &call{meta: meta} },
	}
}

// call is one request of the other site.
type call struct {
	s3port.Call
	meta   metadata.Store
	bucket object.Bucket
	action iam.Action
	q      *standbypb.Request // nil until it is read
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
	body, err := c.OpenBody(nil, sites.RequestMax+object.PartBytesMax)
	if err != nil {
		return err
	}
	var length int
	if c.q, length, err = sites.ReadRequest(c.Get(sites.RequestHeader), body.Reader); err != nil {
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
		c.SendAs([]string{sites.ContentType}, http.StatusOK, text)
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
	ctx, o, answer := c.HTTP.Context(), c.Port.Objects, new(standbypb.Response)
	r := objects.ReplicaRequest{
		Replica: q.Replica, Attributes: q.Attributes, Seal: q.Seal, KMSKey: q.KmsKey, SameKey: &answer.SameKey,
		Body: body.ObjectBody(&c.Call), Checksums: q.Checksums, Upload: q.UploadId,
	}
	r.Body.Check = nil // the request has the checksums
	if r.Permit, err = c.allow(key); err != nil {
		return nil, err
	}
	if err := c.addPosition(); err != nil {
		return nil, err
	}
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
	if err == nil {
		answer.Position, err = sites.Position(ctx, c.meta)
	}
	return answer, err
}

// addPosition puts the primary's position into the command, unless that would raise the format
// level.
func (c *call) addPosition() error {
	r := c.q.Replica
	r.Position, r.StandbyTimeline, r.Replace = nil, 0, false
	if c.q.Position == nil {
		return nil
	}
	if !sites.KeepsTimelines(c.meta) { // the gateway may not have heard of it yet
		if now, err := sites.Position(c.HTTP.Context(), c.meta); now == nil {
			return err
		}
	}
	r.Position, r.StandbyTimeline, r.Replace = sites.Known(c.q.Position), c.q.StandbyTimeline, c.q.Replace
	return nil
}

// allow authorizes the request. A write is refused unless it names the bucket's pair, so that
// nothing of another sender reaches the log.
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

// serveBucketRequest serves the requests that are about the whole bucket.
func (c *call) serveBucketRequest() (*standbypb.Response, error) {
	ctx, q := c.HTTP.Context(), c.q
	key := object.Key("*") // the right to replicate all keys
	c.action = iam.ReplicateObject
	if q.Operation == standbypb.Operation_LIST {
		c.action, key = iam.ListBucketVersions, ""
	}
	p, err := c.allow(key)
	if err == nil {
		err = c.Port.Objects.Renew(ctx, &p)
	}
	if err != nil {
		return nil, err
	}
	local := &sites.Local{Meta: c.meta, Row: p.Bucket()}
	answer := &standbypb.Response{ObjectLock: local.Row.ObjectLock}
	switch {
	case q.Operation == standbypb.Operation_DESCRIBE:
		return c.Port.Replication.AnswerDescribe(local.Row, q)
	case q.Operation == standbypb.Operation_MEET:
		err = c.meet(local, answer)
		c.Quiet = err == nil && local.Row == p.Bucket() // it comes every few seconds
	case !pairing.HasID(local.State(), q.State.GetId()):
		err = errOtherPair
	case q.Operation == standbypb.Operation_COMPARE:
		return c.Port.Replication.AnswerCompare(ctx, local.Row, q)
	default:
		return c.Port.Replication.AnswerList(ctx, local.Row, q)
	}
	return answer, err
}

func (c *call) meet(local *sites.Local, answer *standbypb.Response) (err error) {
	ctx := c.HTTP.Context()
	// A caller that only has s3:ReplicateObject must not claim a new standby.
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

// withProtocolCode gives the refusals that the sender tells apart their codes.
func withProtocolCode(err error) error {
	e := &s3.Error{Message: errs.Message(err), Status: http.StatusConflict}
	switch e.Message {
	case object.ReplicaOtherPair:
		e.Code = sites.CodeOtherPair
	case object.ReplicaOtherTerm:
		e.Code = sites.CodeOtherTerm
	case object.ReplicaLate:
		e.Code = sites.CodeLate
	case object.ReplicaUnchecked:
		e.Code = sites.CodeUnchecked
	case object.Locked:
		e.Code, e.Message = sites.CodeLocked, "object lock protects the version in the standby; lifting GOVERNANCE needs s3:BypassGovernanceRetention there"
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
	}
	return r
}
