package objects

import (
	"context"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// RenameRequest holds the arguments of Rename.
type RenameRequest struct {
	Permit           // for iam.PutObject on the new key
	Source           object.Key
	SourceConditions *metapb.Conditions
	Conditions       *metapb.Conditions // preconditions on the new key
	// Token, if not empty, makes the request idempotent: for some days, a retry on any gateway
	// succeeds and changes nothing. Request is a digest of the client's parameters. Reusing a token
	// with a different digest is errs.Conflict.
	Token   string
	Request []byte
}

// Rename atomically moves an object to another key in its bucket, without copying data. Readers
// find the object under exactly one of the two keys. Rename returns errs.NoSuchKey if the source is
// missing or If-Match finds no object at the new key, errs.Precondition if a condition fails, and
// errs.Outdated if a node must be upgraded first.
func (o *Objects) Rename(ctx context.Context, req RenameRequest) error {
	const op = "objects.Rename"
	if err := req.requireAction(iam.PutObject); err != nil {
		return errs.Wrap(op, err)
	}
	ask := req.ask
	m := move{from: req.Source, to: req.Key(), originalKey: req.Source, conditions: req.Conditions, sourceConditions: req.SourceConditions}
	read := sourceRows{}
	err := o.authorizeWith(ctx, &req.Permit, func(b bucketAccess) error { return m.authorize(ask, read.attach(b)) })
	if err != nil {
		return err
	}
	for try := 1; ; try++ {
		_, _, err = o.propose(ctx, op, func() *metapb.Command {
			return &metapb.Command{Op: &metapb.Command_RenameObject{RenameObject: &metapb.RenameObject{
				Bucket: req.ref(), Key: string(req.Key()), Conditions: req.Conditions,
				Move:  &metapb.Move{Source: string(req.Source), Conditions: req.SourceConditions, Seen: read.digest(req.Source)},
				Token: req.Token, Request: req.Request,
			}}}
		}, &req.Permit)
		if !errs.Is(err, errs.SourceChanged) {
			break
		}
		if try == openTriesMax {
			return errs.WrapKind(op, errs.Unavailable, err)
		}
		if err := o.reauthorize(ctx, &req.Permit); err != nil {
			return err
		}
	}
	if err != nil && !needsObject(req.Conditions) {
		err = req.hideMissingKey(req.Source, err)
	}
	return err
}

// sourceRows holds the object rows that were read to authorize moves, by key. A nil row means that
// the key had no object.
type sourceRows map[object.Key]*metapb.ObjectRow

// attach clears s for a new round of authorization, and returns a copy of b that reads each object
// at most once and records it in s.
func (s sourceRows) attach(b bucketAccess) bucketAccess {
	clear(s)
	b.sources = s
	return b
}

// digest returns the digest with which the coordinator refuses a move whose source has
// changed since it was authorized. It returns nil if the authorization did not read the source.
func (s sourceRows) digest(key object.Key) []byte {
	if row, ok := s[key]; ok {
		return object.Seen(row)
	}
	return nil
}

// move is a rename, or a move in a batch.
type move struct {
	from, to                     object.Key
	originalKey                  object.Key // the object's key before any earlier moves of the same batch
	conditions, sourceConditions *metapb.Conditions
	expires                      bool // the same batch has given the object a time to live
}

// authorize authorizes a move: writing the new key, and reading and deleting the old one. Without
// the read permission, a caller that may only write and delete could move an object to a key that
// it may read.
func (m move) authorize(ask Ask, b bucketAccess) error {
	if err := ask.authorizeAction(iam.PutObject, m.to, b); err != nil {
		return err
	}
	for _, action := range []iam.Action{iam.GetObject, iam.DeleteObject} {
		if err := ask.withPreconditions(m.sourceConditions).authorizeAction(action, m.from, b); err != nil {
			return err
		}
	}
	if comparesObject(m.conditions) {
		if err := ask.authorizeAction(iam.GetObject, m.to, b); err != nil {
			return err
		}
	}
	return m.authorizeTagsAndACL(ask, b)
}

// authorizeTagsAndACL authorizes the tags, the ACL and the time to live that a moved object keeps,
// as if a PUT to the new key had them. It reads the object only if the decision depends on it.
func (m move) authorizeTagsAndACL(ask Ask, b bucketAccess) (failed error) {
	var source objectAccess
	row := func() *metapb.ObjectRow {
		if source.read || failed != nil {
			return source.row
		}
		if failed = b.readObject(&source, m.originalKey, ""); failed != nil {
			return nil
		}
		_, failed = b.tagsOf(&source, m.originalKey)
		return source.row
	}
	ask = ask.withConditionKeys(func(key string) ([]string, bool) { return movedConditionKey(key, row) })
	ask.Action = iam.PutObject
	ask.Key = m.to
	ask.owner = b.GetOwner()
	if b.ownership.Writers() && ask.Who.CanonicalID != b.GetOwner() {
		ask.owner = b.ownerOf(row().GetOwner())
	}
	tagged := func() bool { return len(row().GetTags()) > 0 }
	expires := func() bool { return m.expires || row().GetExpiresMs() != 0 }
	for _, need := range []struct {
		action  iam.Action
		key     object.Key
		applies func() bool
	}{
		{iam.PutObject, m.to, func() bool { return true }},
		{iam.GetObjectTagging, m.from, tagged},
		{iam.PutObjectTagging, m.to, tagged},
		{iam.PutObjectACL, m.to, func() bool { return row().GetAcl() != nil }},
		{iam.DeleteObject, m.to, func() bool { return !ask.InRESTBucket && expires() }},
	} {
		// The trial is not reported to Heard: a refusal counts only if the object needs the action.
		trial := ask
		trial.Heard = nil
		if trial.authorizeAction(need.action, need.key, b) != nil && need.applies() && failed == nil {
			if err := ask.authorizeAction(need.action, need.key, b); err != nil {
				return err
			}
		}
	}
	if b.rules != nil && b.rules.NotPublicACL && row().GetAcl() != nil {
		return bucketconfig.AllowedACL(source.acl, &iam.Rules{NotPublicACL: true})
	}
	return failed
}

// movedConditionKey returns the values of a condition key that describes the tags, the ACL or the
// attributes of a moved object. It reports false for other keys.
func movedConditionKey(key string, row func() *metapb.ObjectRow) (values []string, found bool) {
	if name, ok := strings.CutPrefix(key, "s3:requestobjecttag/"); ok {
		return tagValues(row().GetTags(), name), true
	}
	value := ""
	switch {
	case key == "s3:requestobjecttagkeys":
		for _, t := range row().GetTags() {
			values = append(values, t.Name)
		}
	case key == "s3:x-amz-acl", strings.HasPrefix(key, "s3:x-amz-grant-"):
		value = s3.ACLHeader(aclOf(row().GetAcl())).Get(key[len("s3:"):])
	case key == "s3:x-amz-storage-class":
		value = row().GetAttributes().GetStorageClass()
	case key == "s3:x-amz-website-redirect-location":
		value = row().GetAttributes().GetRedirect()
	default:
		return nil, false
	}
	if value != "" {
		values = []string{value}
	}
	return values, true
}
