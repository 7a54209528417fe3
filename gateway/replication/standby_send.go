package replication

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/gateway/auth/iam"
	"minikv/gateway/events/feed"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/replication/standbyrpc"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/client/s3client"
	"minikv/internal/digest"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const (
	partConcurrency = 4               // parts of one object that are sent concurrently
	abortTimeout    = 5 * time.Second // for aborting a failed upload, even during shutdown
)

// transfer brings one version at the standby into the same state as at the primary. It runs in the
// lane of the version's key.
type transfer struct {
	*standby
	lane int
	key  string
	id   versionOrMarker

	isNew bool // true if the standby is unlikely to have the version
	// keepLocked is true if a removal must spare a locked version, because the primary may never have
	// had that version.
	keepLocked bool
	replaces   bool // true if the standby's copy of the version must be overwritten

	// importedAt and removedAt are the log indexes at which the version's import ended, and at which
	// it was removed. They are 0 unless the change that is sent tells.
	importedAt, removedAt uint64
}

type versionOrMarker interface {
	object.Versioned
	GetDeleteMarker() bool
}

// checkSending returns nil if this site sends its changes. Otherwise it returns the result for a
// change: errDiverged at a diverged site, and feed.Ignored at a standby.
func (s *standby) checkSending() error {
	switch own := s.bucket.Pair.State; {
	case pairing.Sends(own):
		return nil
	case own.Role == pairing.Diverged:
		return errDiverged
	}
	return feed.Ignored
}

func (s *standby) send(ctx context.Context, lane int, c *metapb.ChangeRow) error {
	t := &transfer{standby: s, lane: lane, key: c.Key, id: c}
	switch c.Kind {
	// ACLs are not replicated, and the standby reveals an older version automatically when the newest
	// one is removed.
	case metapb.ChangeKind_CHANGE_ACL, metapb.ChangeKind_CHANGE_REVEAL:
		return feed.Ignored
	case metapb.ChangeKind_CHANGE_PUT, metapb.ChangeKind_CHANGE_POST, metapb.ChangeKind_CHANGE_COPY, metapb.ChangeKind_CHANGE_COMPLETE,
		metapb.ChangeKind_CHANGE_RESTORE:
		t.isNew = true
	case metapb.ChangeKind_CHANGE_DELETE_VERSION, metapb.ChangeKind_CHANGE_RENAME_SOURCE:
		t.removedAt = object.StampIndex(c.Stamp)
	}
	if c.Replica {
		return feed.Ignored
	}
	if err := s.checkSending(); err != nil {
		return err
	}
	if c.OlderVersions > 0 { // an import has added all versions of the key with this one change
		return s.repairVersions(ctx, lane, c.Key, false, object.StampIndex(c.Stamp))
	}
	return t.run(ctx)
}

// version reads a local version or delete marker, and returns nil if it is gone. Unlike link.stat,
// it returns an error if the bucket was deleted, because a nil result makes the standby remove the
// version.
func (s *standby) version(ctx context.Context, key string, id object.Versioned) (*objects.Object, error) {
	obj, err := s.objects.Stat(object.WithCaller(ctx, nil), s.ask(iam.GetObject, key), objects.GetRequest{
		Version: object.VersionID(id), WantBody: true, ReadOptions: payload.ReadOptions{Account: object.Replicator},
	})
	switch {
	case err != nil && object.RefusalOf(err).Unfinished: // an import begins only in a key without versions
		return nil, nil
	case err != nil:
		return nil, outageError{err}
	case !bytes.Equal(obj.Bucket.Id, s.bucket.Id):
		return nil, outageError{errors.New("the bucket was deleted")}
	case !bytes.Equal(obj.Row.GetVersion(), id.GetVersion()):
		return nil, nil
	}
	return obj, nil
}

// run sends the version's current state to the standby. If the version is gone, it sends a removal,
// because an earlier request may still be in flight, and only a later request of the lane makes the
// standby refuse that one.
func (t *transfer) run(ctx context.Context) error {
	obj, err := t.version(ctx, t.key, t.id)
	if err == nil && obj != nil {
		err = t.store(ctx, obj)
	}
	if errors.Is(err, errGone) {
		if obj, err = t.version(ctx, t.key, t.id); obj != nil {
			err = errors.New("cannot read the object")
		}
	}
	if err == nil && obj == nil {
		err = t.remove(ctx)
	}
	return err
}

// request returns a request for the transfer's key, with the pair id, term, lane and turn that the
// standby checks.
func (t *transfer) request(op standbypb.Operation, v *metapb.ReplicaVersion) *standbypb.Request {
	own := t.bucket.Pair.State
	return &standbypb.Request{Operation: op, Key: t.key, Replace: t.replaces, ChangeIndex: t.importedAt, Replica: &metapb.Replica{
		Pair: own.Id, Term: own.Term, Token: own.Token, Lane: uint32(t.lane), Turn: t.turn, Version: v,
	}}
}

// apply sends a request that changes a version, with the data of obj if obj is not nil. If the
// standby refuses it because either site has a new timeline, apply has the sites exchange their log
// positions, and tries again.
func (t *transfer) apply(ctx context.Context, q *standbypb.Request, obj *objects.Object) (a *standbypb.Response, err error) {
	for try := 1; ; try++ {
		if q.Position, err = standbyrpc.Position(object.WithCaller(ctx, nil), t.meta); err != nil {
			return nil, outageError{err}
		}
		q.Replica.Number, q.StandbyTimeline = requestCounter.Add(1), t.state.peerTimeline.Load()
		if obj == nil {
			a, err = t.peer.Call(ctx, q)
		} else {
			a, err = t.sendData(ctx, obj, q, 0, obj.Row.Size)
		}
		if s3client.Code(err) != standbyrpc.CodeUnchecked || try == 3 {
			return a, classifyPairError(err)
		}
		if err := t.state.probe(ctx, t.standby); err != nil {
			return nil, outageError{err}
		}
	}
}

// classifyPairError wraps the standby's refusals that concern the whole pair in an outageError, so
// that the key is not parked.
func classifyPairError(err error) error {
	switch s3client.Code(err) {
	case standbyrpc.CodeOtherPair, standbyrpc.CodeOtherTerm, standbyrpc.CodeLate, standbyrpc.CodeUnchecked:
		return outageError{err}
	}
	return err
}

// removeVersion removes the version at the standby.
func (t *transfer) removeVersion(ctx context.Context) error {
	q := t.request(standbypb.Operation_REMOVE, &metapb.ReplicaVersion{Version: t.id.GetVersion(), DeleteMarker: t.id.GetDeleteMarker()})
	q.KeepLocked, q.ChangeIndex = t.keepLocked, t.removedAt
	_, err := t.apply(ctx, q, nil)
	return err
}

func (t *transfer) remove(ctx context.Context) error {
	err := t.removeVersion(ctx)
	if t.keepLocked && s3client.Code(err) == standbyrpc.CodeLocked {
		// The locked version stays at the standby, and Verify reports it.
		return nil
	}
	return err
}

// store sends a version that exists locally. If the standby may already have the version, store
// first tries an AMEND request, which carries no data.
func (t *transfer) store(ctx context.Context, obj *objects.Object) error {
	row, v := obj.Row, pairing.VersionOf(obj.Row)
	reason := t.omitReason(row, standbyRules[0])
	sendsData := !row.DeleteMarker && reason == ""
	smallAndNew := t.isNew && row.Size <= smallMax
	putAtOnce := t.replaces || (sendsData && smallAndNew)
	if !putAtOnce {
		if _, err := t.apply(ctx, t.request(standbypb.Operation_AMEND, v), nil); s3client.Code(err) != "NoSuchKey" {
			return err
		}
	}
	if reason != "" {
		if t.isNew {
			t.state.omit(t.key, reason)
		}
		return feed.Ignored
	}
	if err := t.checkTransport(row); err != nil {
		return err
	}
	q := t.request(standbypb.Operation_PUT, v)
	q.Attributes = row.Attributes
	if row.Seal != nil {
		q.Seal = &metapb.Seal{Kind: row.Seal.Kind, Context: row.Seal.Context, BucketKey: row.Seal.BucketKey}
	}
	var err error
	if master := row.Seal.GetMaster(); master != "" {
		if q.KmsKey, err = t.keyName(ctx, master); err != nil {
			return outageError{err}
		}
	}
	var a *standbypb.Response
	if len(row.BodyId) > 0 {
		a, err = t.storeParts(ctx, obj, q)
	} else {
		if c := objects.DigestChecksum(row.Checksum); !c.IsZero() && c.Type != digest.Composite {
			q.Checksums = []*metapb.Checksum{row.Checksum}
		} else if row.EtagParts == 0 && object.HasMD5ETag(row) { // an imported version may have no checksum
			q.Checksums = []*metapb.Checksum{{Algorithm: uint32(digest.MD5), Type: uint32(digest.FullObject), Value: row.Etag}}
		}
		a, err = t.apply(ctx, q, obj)
	}
	if err != nil {
		return classifyPairError(err)
	}
	t.state.countSent(row.Size)
	if q.KmsKey != "" && !a.SameKey && t.recordsPositions() {
		t.state.countOtherKey(q.KmsKey)
	}
	return nil
}

func (t *transfer) sendData(ctx context.Context, obj *objects.Object, q *standbypb.Request, off, n uint64) (a *standbypb.Response, err error) {
	err = t.readRange(ctx, t.key, obj, off, n, func(data io.Reader) (err error) {
		a, err = t.peer.Upload(ctx, q, data, n)
		return err
	})
	return a, err
}

// storeParts sends an object as a multipart upload with the same parts as here. put is the PUT
// request for the whole object. storeParts returns the response to the BEGIN request.
func (t *transfer) storeParts(ctx context.Context, obj *objects.Object, put *standbypb.Request) (*standbypb.Response, error) {
	parts, err := allParts(ctx, obj)
	if err != nil {
		return nil, err
	}
	begin := t.request(standbypb.Operation_BEGIN, nil)
	begin.Attributes = put.Attributes
	begin.Seal, begin.KmsKey = put.Seal, put.KmsKey
	a, err := t.peer.Call(ctx, begin)
	if err != nil {
		return nil, err
	}
	err = t.sendPartsAndComplete(ctx, obj, parts, put, a.UploadId)
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		abort := t.request(standbypb.Operation_ABORT, nil)
		abort.UploadId = a.UploadId
		_, _ = t.peer.Call(ctx, abort) // the upload's error is reported instead
	}
	return a, err
}

// sendPartsAndComplete sends the parts of an upload concurrently, and completes it. A part is
// retried after a temporary failure, so that the other parts need not be sent again.
func (t *transfer) sendPartsAndComplete(
	ctx context.Context, obj *objects.Object, parts []*metapb.PartRow, put *standbypb.Request, uploadID []byte,
) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(partConcurrency)
	end := t.request(standbypb.Operation_COMPLETE, put.Replica.Version)
	end.UploadId = uploadID
	end.Replica.Version.ShortParts = hasShortParts(parts)
	for _, p := range parts {
		end.Parts = append(end.Parts, &metapb.CompletePart{Number: p.Number, Etag: hex.EncodeToString(p.Etag)})
		group.Go(func() error {
			q := t.request(standbypb.Operation_PART, nil)
			q.UploadId, q.PartNumber = uploadID, p.Number
			q.PartEtag, q.Checksums = p.Etag, p.Checksums
			for try := 1; ; try++ {
				_, err := t.sendData(running, obj, q, p.Offset, p.Size)
				if err == nil || try == partTries || !s3client.Temporary(err) || !s3client.Pause(running, try) {
					return err
				}
			}
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	_, err := t.apply(ctx, end, nil)
	return err
}
