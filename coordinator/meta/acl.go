package meta

import (
	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// putACL replaces the ACL of a version. Who may do that only by the ACL that it had,
// loses that right with it.
func (t *txn) putACL(op *metapb.PutAcl, res *metapb.Result) error {
	return t.amend(op.Bucket, op.Key, op.Version, res, func(row *metapb.ObjectRow) error {
		if op.By != nil && !proto.Equal(op.By, row.Acl) {
			return refuse(errs.SourceChanged, "the object has another ACL")
		}
		if err := t.checkUnchanged(op.Seen, row); err != nil {
			return err
		}
		row.Acl = op.Acl
		return t.checkACL(op.Acl)
	})
}

// checkACL comes before an ACL is stored. The first of the cluster raises its level.
func (t *txn) checkACL(a *metapb.Acl) error {
	if a == nil {
		return nil
	}
	if len(a.Grants) > object.GrantsMax {
		return refuse(errs.Invalid, "an ACL of %d grants; at most %d are possible", len(a.Grants), object.GrantsMax)
	}
	return t.announceLevel()
}
