package coordinator

import (
	"context"
	"fmt"
	"strconv"

	"minikv/internal/errs"
	"minikv/internal/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// An operator may lower the replication factor to resume writes during an outage. The store then
// remembers the earlier factor in object.LoweredReplicationDocument, so that the status does not
// call it healthy once the volumes are back. A document needs no new format level, which could not
// be reached while a coordinator is down.

// loweredFrom returns the remembered factor, or 0 if there is none.
func (t *Topology) loweredFrom(ctx context.Context, l *metapb.Layout) (uint32, error) {
	if l.GetCluster().GetLevel() < object.LevelImport {
		return 0, nil
	}
	text, err := metaquery.StoreDocument(ctx, t.meta.Read, object.LoweredReplicationDocument)
	if err != nil || len(text) == 0 {
		return 0, err
	}
	from, err := strconv.ParseUint(string(text), 10, 32)
	return uint32(from), err
}

func (t *Topology) storeLoweredFrom(ctx context.Context, text string) error {
	op := &metapb.SetStoreDocument{Name: object.LoweredReplicationDocument, Document: []byte(text)}
	_, err := t.meta.propose(ctx, "coordinator.SetReplication", &metapb.Command{Op: &metapb.Command_SetStoreDocument{SetStoreDocument: op}})
	return err
}

// recordLowering remembers the factor was, unless a higher one is remembered, and returns a warning
// for the operator. A failure must not keep the store from resuming writes.
func (t *Topology) recordLowering(ctx context.Context, l *metapb.Layout, was uint32) (warning string) {
	if l.GetCluster().GetLevel() < object.LevelImport {
		return fmt.Sprintf("%s; below format level %d, the status does not remind you", raiseAdvice(was), object.LevelImport)
	}
	from, err := t.loweredFrom(ctx, l)
	if err != nil {
		return raiseAdvice(was) + "; the status cannot remind you: " + errs.Plain(err)
	}
	from = max(from, was)
	if err := t.storeLoweredFrom(ctx, strconv.Itoa(int(from))); err != nil {
		return raiseAdvice(from) + "; the status cannot remind you: " + errs.Plain(err)
	}
	return raiseAdvice(from) + "; the status stays degraded until then"
}

func raiseAdvice(factor uint32) string {
	return fmt.Sprintf("once the volumes are back, run minikv pool set-replication %d", factor)
}

// forgetLowering removes the remembered factor if the change q from the factor was has reached it,
// or shows that the operator wants a lower one.
func (t *Topology) forgetLowering(ctx context.Context, l *metapb.Layout, q ReplicationChange, was uint32) error {
	from, err := t.loweredFrom(ctx, l)
	if err != nil || from == 0 {
		return err
	}
	deliberate := q.Accept || (q.Replication < was && !q.Outage)
	if q.Replication < from && !deliberate {
		return nil
	}
	return t.storeLoweredFrom(ctx, "")
}
