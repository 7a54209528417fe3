package coordinator

import (
	"context"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/meta"
	"minikv/coordinator/spaceplan"
	"minikv/internal/errs"
	"minikv/internal/meta/metacmd"
	"minikv/internal/object"
	"minikv/internal/storage/space"
	"minikv/proto/metapb"
)

var (
	errDiskFull = errs.E("coordinator.Propose", errs.StorageFull,
		"the coordinator's disk is almost full (see volume.reserve); it only accepts requests that remove data or restrict access")
	errQuotaFull = errs.E("coordinator.Propose", errs.StorageFull,
		"the coordinator only accepts requests that remove data or restrict access, because %s", space.QuotaIsUsedUp)
	errAllowance = errs.E("coordinator.Propose", errs.StorageFull,
		"the coordinator's disk is almost full, and policies, ACLs and bucket settings have grown by the %d MiB that it allows; "+
			"remove some of them, or free disk space", spaceplan.AllowanceBytes>>20)
)

// proposeIfRoom calls proposeAllowed, unless the disk is too full for the command.
func (c *Coordinator) proposeIfRoom(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	class := metacmd.Of(cmd).FullDisk
	if class == metacmd.Admitted {
		if err := c.admitDelete(ctx, cmd); err != nil {
			return nil, err
		}
		return c.proposeAllowed(ctx, cmd)
	}
	short, lacking := c.space.state()
	if !short {
		return c.proposeAllowed(ctx, cmd)
	}
	if _, err := c.node.Ready(); errs.Is(err, errs.NotLeader) {
		return nil, err // the real leader may have free space
	}
	if class == metacmd.Metered {
		return c.proposeMetered(ctx, cmd)
	}
	isFreeing := c.isFreeing(lacking)
	if isFreeing || c.observe().HistoryCanFree(lacking) {
		c.reclaiming.commandWaitsUntil.Store(new(c.cfg.Clock.Elapsed() + spaceplan.CommandWait))
	}
	if isFreeing { // the gateway retries for some time, and then answers 503
		return nil, errs.E("coordinator.Propose", errs.NotProposed, space.CoordinatorIsFreeing)
	}
	if !c.space.isShort() { // the space has been freed since the last check
		return c.proposeAllowed(ctx, cmd)
	}
	return nil, c.noRoomError(c.diskFullError())
}

func (c *Coordinator) diskFullError() error {
	if c.space.shortfall().Quota {
		return errQuotaFull
	}
	return errDiskFull
}

// proposeMetered proposes a metered command on a full disk. It charges the bytes that the command
// adds to the allowance, and credits those that it removes. Such commands run one at a time, so
// that each is measured against the rows that it replaces.
func (c *Coordinator) proposeMetered(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	select {
	case c.meteredLock <- struct{}{}:
		defer func() { <-c.meteredLock }()
	case <-ctx.Done():
		return nil, errs.WrapKind("coordinator.Propose", errs.NotProposed, ctx.Err())
	}
	growth, creates := c.growthOf(cmd)
	charge := max(growth, 0)
	switch {
	case creates:
		return nil, c.noRoomError(c.diskFullError())
	case !c.space.chargeAllowance(charge):
		return nil, c.noRoomError(errAllowance)
	}
	r, err := c.proposeAllowed(ctx, cmd)
	switch {
	case errs.Is(err, errs.IndeterminateResult): // the command may take effect, so the charge stays
	case err != nil || r.Failed:
		c.space.chargeAllowance(-charge)
	default:
		c.space.chargeAllowance(growth - charge)
	}
	return r, err
}

// growthOf returns how many bytes a metered command adds to the metadata, which is negative if it
// removes some. creates reports whether the command creates something new, such as a user, which
// cannot be a way to revoke access.
func (c *Coordinator) growthOf(cmd *metapb.Command) (bytes int, creates bool) {
	switch op := cmd.Op.(type) {
	case *metapb.Command_ChangeIdentity:
		return c.identityGrowth(op.ChangeIdentity)
	case *metapb.Command_SetBucketConfig:
		set := op.SetBucketConfig
		if len(set.GetDocument()) > 0 {
			bytes = proto.Size(&metapb.Document{Name: set.Name, Document: set.Document, Bound: set.Bound})
		}
		q := &metapb.GetConfigQuery{Bucket: set.GetBucket().GetName(), Names: []string{set.GetName()}}
		for _, old := range c.peekAnswer(&metapb.Query{Q: &metapb.Query_GetConfig{GetConfig: q}}).GetGetConfig().GetDocuments() {
			bytes -= proto.Size(old)
		}
		return bytes, set.GetOrigin()
	case *metapb.Command_PutAcl:
		put := op.PutAcl
		q := &metapb.GetObjectQuery{Bucket: put.GetBucket().GetName(), Key: put.GetKey(), Version: put.GetVersion()}
		old := c.peekAnswer(&metapb.Query{Q: &metapb.Query_GetObject{GetObject: q}}).GetGetObject().GetRow().GetAcl()
		return proto.Size(put.GetAcl()) - proto.Size(old), false
	case *metapb.Command_SetStoreDocument:
		q := &metapb.StoreDocumentQuery{Name: op.SetStoreDocument.GetName()}
		old := c.peekAnswer(&metapb.Query{Q: &metapb.Query_StoreDocument{StoreDocument: q}}).GetStoreDocument().GetDocument()
		return len(op.SetStoreDocument.GetDocument()) - len(old), false
	case *metapb.Command_SetRing:
		return proto.Size(&metapb.RingRow{Slots: op.SetRing.GetSlots()}), false
	}
	return proto.Size(cmd), false
}

// identityGrowth is growthOf for identities and access keys. A new managed policy does not set
// creates, because it may contain a Deny.
func (c *Coordinator) identityGrowth(op *metapb.ChangeIdentity) (bytes int, creates bool) {
	q := &metapb.IdentitiesQuery{Account: op.GetAccount(), MembersMax: new(uint32)}
	q.Ids, q.AccessKeys = append(q.Ids, op.GetDelete()...), append(q.AccessKeys, op.GetDeleteKeys()...)
	for _, row := range op.GetPut() {
		q.Ids = append(q.Ids, row.Id)
	}
	for _, key := range op.GetPutKeys() {
		q.AccessKeys = append(q.AccessKeys, key.AccessKey)
	}
	old := c.peekAnswer(&metapb.Query{Q: &metapb.Query_Identities{Identities: q}}).GetIdentities()
	rows, keys := map[string]bool{}, map[string]bool{}
	for _, row := range old.GetRows() {
		rows[row.Id] = true
		bytes -= identitySize(row)
	}
	for _, key := range old.GetKeys() {
		keys[key.AccessKey] = true
		bytes -= keySize(key)
	}
	for _, row := range op.GetPut() {
		if !rows[row.Id] && row.Kind != object.KindPolicy {
			creates = true
		}
		bytes += identitySize(row)
	}
	for _, key := range op.GetPutKeys() {
		creates = creates || !keys[key.AccessKey]
		bytes += keySize(key)
	}
	return bytes, creates
}

// identitySize returns the size of an identity's row for the allowance. It ignores flags and
// numbers, so that disabling an identity never needs any allowance. It also ignores the member
// list, because memberships are counted in the members' own rows.
func identitySize(row *metapb.IdentityRow) int {
	row = proto.CloneOf(row)
	row.Disabled = false
	row.SessionsFrom, row.SessionMaxS = 0, 0
	row.DefaultVersion = 0
	row.CreatedMs = 0
	row.Members = nil
	return proto.Size(row)
}

// keySize is like identitySize, but for an access key.
func keySize(key *metapb.AccessKeyRow) int {
	key = proto.CloneOf(key)
	key.Disabled = false
	key.CreatedMs, key.ExpiresMs = 0, 0
	key.Since = 0
	return proto.Size(key)
}

// peekAnswer answers a query from this coordinator's rows, without confirming leadership. It
// returns nil if the query fails, for example because the bucket does not exist.
func (c *Coordinator) peekAnswer(q *metapb.Query) *metapb.Answer {
	q.Asker = &metapb.Asker{Level: meta.Level}
	a, _ := c.node.Peek(q)
	return a
}
