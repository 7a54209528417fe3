package command

import (
	"context"
	"fmt"
	"slices"
	"time"

	"minikv/cmd/minikv/client"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

const replaceHelp = "Finish the replacement of a dead node. First start its old command on an empty disk. This command " +
	"then gives up the volumes that the node no longer has, so that their shards are rebuilt at once, and raises a " +
	"replication factor that was lowered during the outage. The node keeps all its roles.\n\n" +
	"The command is refused while the node is down, and if a shard would have no replica left."

// joinTimeout is how long minikv node replace waits for a node that has just been started.
const joinTimeout = 10 * time.Second

// replaceNode returns the function behind minikv node replace. It uses only operations that a
// leader of the previous release has too, because a node may die during an upgrade.
func replaceNode(e *env) func(context.Context, *client.Client, *ops.NodeRequest) (*ops.NodeListAnswer, error) {
	return func(ctx context.Context, cl *client.Client, r *ops.NodeRequest) (*ops.NodeListAnswer, error) {
		st, err := awaitNode(ctx, cl, r.Node)
		if err != nil {
			return nil, err
		}
		lost, err := removeFormerVolumes(ctx, e, cl, st, r.Node)
		if err != nil {
			return nil, err
		}
		if err := removeFormerCoordinator(ctx, e, cl, st, r.Node); err != nil {
			return nil, err
		}
		if err := raiseLoweredFactor(ctx, e, cl, st); err != nil {
			return nil, err
		}
		a, err := ops.Call(ctx, cl, ops.NodeList, &ops.None{}, nil)
		if err == nil {
			a.Lost = lost
		}
		return a, err
	}
}

// awaitNode returns a status in which a node runs, with all its present disks in the store.
func awaitNode(ctx context.Context, cl *client.Client, node string) (*ops.StatusAnswer, error) {
	for deadline := time.Now().Add(joinTimeout); ; {
		st, err := ops.Call(ctx, cl, ops.Status, &ops.None{}, nil)
		switch {
		case err != nil:
			return nil, err
		case hasJoined(st, node):
			return st, nil
		case time.Now().Before(deadline):
		case st.Counts == nil:
			return nil, errs.E("", errs.Unavailable, "the cluster has no leader: see minikv status")
		case !slices.ContainsFunc(st.Nodes, func(n ops.StatusNode) bool { return n.Node == node }):
			return nil, errs.E("", errs.Invalid, "the cluster has no node %q: see minikv node list", node)
		default:
			return nil, notJoinedError(st, node)
		}
		if err := throttle.Sleep(ctx, waitEvery); err != nil {
			return nil, err
		}
	}
}

// notJoinedError says why a known node cannot be replaced yet.
func notJoinedError(st *ops.StatusAnswer, node string) error {
	for _, d := range st.Disks {
		if d.Node == node && d.Health == ops.DiskUp && d.State == "removed" {
			return errs.E("", errs.Conflict, "node %s runs with volume %d, which was removed and may still have data: "+
				"to use it again, run minikv node add '#%[2]d'", printable(node), d.Number)
		}
	}
	return errs.E("", errs.Conflict, "node %s is not running: first start its old command on an empty disk", printable(node))
}

func hasJoined(st *ops.StatusAnswer, node string) bool {
	if st.Counts == nil {
		return false
	}
	if !slices.ContainsFunc(st.Volumes, func(v ops.StatusVolume) bool { return v.Node == node }) {
		return slices.ContainsFunc(st.Nodes, func(n ops.StatusNode) bool { return n.Node == node && n.Up })
	}
	responds := func(number uint32) bool {
		return slices.ContainsFunc(st.Volumes, func(v ops.StatusVolume) bool { return v.Number == number && v.Up })
	}
	working := slices.DeleteFunc(slices.Clone(st.Disks), func(d ops.Disk) bool { return d.Node != node || d.Health != ops.DiskUp })
	isReported := func(d ops.Disk) bool { return d.Path != "" }
	return slices.ContainsFunc(working, isReported) && !slices.ContainsFunc(working, func(d ops.Disk) bool { return !responds(d.Number) })
}

// removeFormerVolumes gives up the volumes of a node that it does not report any more, and returns
// the blobs that only they had.
func removeFormerVolumes(ctx context.Context, e *env, cl *client.Client, st *ops.StatusAnswer, node string) (lost *ops.LostBlobs, err error) {
	removed := 0
	for _, d := range st.Disks {
		if isFormer := d.Node == node && d.Path == "" && d.Health == ops.DiskMissing; !isFormer {
			continue
		}
		a, err := ops.Call(ctx, cl, ops.NodeRemove, &ops.NodeRequest{Node: fmt.Sprint("#", d.Number), Force: true}, nil)
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(e.err, "minikv: the former volume %d of %s was given up\n", d.Number, printable(node))
		removed++
		if a.Lost != nil {
			lost = a.Lost // the last count includes the volumes that were given up before
		}
	}
	if removed == 0 {
		fmt.Fprintf(e.err, "minikv: %s has no former volume to give up\n", printable(node))
	}
	return lost, nil
}

// removeFormerCoordinator removes the voter that a node had at an earlier address. At the same
// address, the new coordinator has already taken its place.
func removeFormerCoordinator(ctx context.Context, e *env, cl *client.Client, st *ops.StatusAnswer, node string) error {
	successor := slices.IndexFunc(st.Coordinators, func(c ops.StatusCoordinator) bool { return c.Node == node && c.Up && c.Address != "" })
	for _, c := range st.Coordinators {
		if successor < 0 || c.Node != node || c.Up {
			continue
		}
		if _, err := ops.Call(ctx, cl, ops.RaftRemove, &ops.RaftRemoveRequest{Member: c.Incarnation}, nil); err != nil {
			return err
		}
		fmt.Fprintf(e.err, "minikv: its former coordinator at %s was removed\n", c.Address)
	}
	return nil
}

// raiseLoweredFactor ends a lowering, unless other volumes are still missing for that.
func raiseLoweredFactor(ctx context.Context, e *env, cl *client.Client, st *ops.StatusAnswer) error {
	if st.LoweredFrom == 0 {
		return nil
	}
	canBeRaised := func(p ops.Problem) bool { return p.Code == ops.ProblemReplicationLowered.Code && p.Remedy != "" }
	if !slices.ContainsFunc(st.Problems, canBeRaised) {
		fmt.Fprintf(e.err, "minikv: the replication factor cannot be raised to %d yet: see minikv status\n", st.LoweredFrom)
		return nil
	}
	raise := &ops.PoolReplicationRequest{Replication: st.LoweredFrom, Force: true}
	if _, err := ops.Call(ctx, cl, ops.PoolSetReplication, raise, nil); err != nil {
		return err
	}
	fmt.Fprintf(e.err, "minikv: the replication factor is %d again\n", st.LoweredFrom)
	return nil
}
