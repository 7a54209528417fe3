package clusterops

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/cluster/election"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// diskPollEvery is the base interval for polling until a change to a disk has taken effect.
const diskPollEvery = 100 * time.Millisecond

// Disks adds and removes the disks of any node.
type Disks interface {
	AddDisk(ctx context.Context, node, path string, replaces uint32) error
	RemoveDisk(ctx context.Context, node, id string) error
}

// DiskProber is an optional interface of a View whose disks are not probed while they are idle.
type DiskProber interface {
	// ProbeDisks probes the disks, and returns the paths of those that have not responded in time.
	ProbeDisks(ctx context.Context) (unanswered []string)
}

// probeDisks brings the health of the disks up to date, and returns a note for each disk whose
// health is still unknown.
func probeDisks(ctx context.Context, v View) (notes []string) {
	prober, ok := v.(DiskProber)
	if !ok {
		return nil
	}
	for _, path := range prober.ProbeDisks(ctx) {
		notes = append(notes, "the disk "+path+" has not finished a test write yet, and may be spinning up: run minikv status again")
	}
	return notes
}

// diskSettleMax is how long an operation waits for the heartbeats that show its change to a disk.
const diskSettleMax = 15 * time.Second

type diskOperator struct {
	election election.Timeout
	view     View
	disks    Disks
	leader   ops.Caller
	moves    func(context.Context) *ops.RebalanceAnswer
}

func diskOps(v View, disks Disks, leader ops.Caller, moves func(context.Context) *ops.RebalanceAnswer, timeout election.Timeout) []ops.Handler {
	d := diskOperator{timeout, v, disks, leader, moves}
	return []ops.Handler{
		ops.Handle(ops.DiskList, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.DiskListAnswer, error) {
			probeDisks(ctx, v)
			return d.list(ctx)
		}),
		ops.Handle(ops.DiskAdd, d.add), ops.Handle(ops.DiskDrain, d.drain), ops.Handle(ops.DiskRemove, d.remove),
	}
}

func (d diskOperator) list(ctx context.Context) (*ops.DiskListAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, d.election.ScaleStatus(5*statusMax))
	defer cancel()
	known, err := d.view.Nodes(ctx)
	if err != nil {
		return nil, errs.Wrap(ops.DiskList.Name, err)
	}
	layout := d.view.CurrentLayout(ctx)
	short, stop := context.WithTimeout(ctx, d.election.ScaleStatus(2*statusMax))
	defer stop()
	moves := d.moves(short)
	return &ops.DiskListAnswer{Disks: describeDisks(known, layout, statusVolumes(short, d.view, layout), moves)}, nil
}

// listWhen polls the list of disks until done returns true or diskSettleMax has passed, and returns
// the last list.
func (d diskOperator) listWhen(ctx context.Context, done func([]ops.Disk) bool) (*ops.DiskListAnswer, error) {
	for began := time.Now(); ; {
		a, err := d.list(ctx)
		if err != nil || done(a.Disks) || time.Since(began) > diskSettleMax || throttle.Sleep(ctx, 2*diskPollEvery) != nil {
			return a, err
		}
	}
}

// find returns the disk whose volume number or ID is name.
func (d diskOperator) find(ctx context.Context, op, name string) (ops.Disk, error) {
	a, err := d.list(ctx)
	if err != nil {
		return ops.Disk{}, err
	}
	for _, disk := range a.Disks {
		if disk.ID == name || (disk.Number != 0 && strconv.Itoa(int(disk.Number)) == name) {
			return disk, nil
		}
	}
	return ops.Disk{}, errs.E(op, errs.Invalid, "there is no disk %q; allowed: a number or an ID from minikv disk list", name)
}

func volumeName(disk ops.Disk) string { return fmt.Sprintf("#%d", disk.Number) }

func (d diskOperator) add(ctx context.Context, r *ops.DiskAddRequest, _ ops.Progress) (*ops.DiskListAnswer, error) {
	op, dir := ops.DiskAdd.Name, path.Clean(r.Path)
	node := r.Node
	var old ops.Disk
	var held uint64
	if r.Replace != 0 {
		var err error
		old, err = d.find(ctx, op, strconv.Itoa(int(r.Replace)))
		switch {
		case err != nil:
			return nil, err
		case node != "" && node != old.Node:
			return nil, errs.E(op, errs.Invalid, "disk %d is on node %s, not on %s: add the new disk without --replace, and drain the old one", old.Number, old.Node, node)
		case old.ReplacedBy != 0:
			return nil, errs.E(op, errs.Conflict, "disk %d is already being replaced by disk %d", old.Number, old.ReplacedBy)
		}
		if err := d.checkReplaced(ctx, old, dir); err != nil {
			return nil, err
		}
		node, held = old.Node, d.bytesOf(ctx, old.Number)
	}
	if node == "" {
		node, _ = d.view.Self()
	}
	if err := d.disks.AddDisk(ctx, node, dir, r.Replace); err != nil {
		return nil, errs.Wrap(op, err)
	}
	added := func(x ops.Disk) bool {
		opened := x.Number != 0 && (x.Free+x.Used > 0 || x.Full) // the disk's volume has responded
		accepted := x.Health == ops.DiskPending || (x.Health == ops.DiskUp && opened)
		return x.Node == node && x.Path == dir && accepted
	}
	// Until the disk has been seen up, a failed disk at its path may be left over from an earlier
	// failure.
	wasUp := false
	a, err := d.listWhen(ctx, func(all []ops.Disk) bool {
		up, failed := disksAt(all, node, dir)
		if wasUp = wasUp || up; wasUp && failed != nil {
			return true
		}
		// When a disk is replaced, also wait until the old disk has begun to be drained.
		return slices.ContainsFunc(all, added) && !slices.ContainsFunc(all, func(x ops.Disk) bool {
			return x.Number == r.Replace && x.ReplacedBy != 0 && x.State == meta.VolumeStateText(meta.VolumeIn)
		})
	})
	if err != nil {
		return nil, err
	}
	if _, failed := disksAt(a.Disks, node, dir); failed != nil {
		return nil, errs.E(op, errs.Conflict, "%s is not in use: %s", dir, failed.Advice)
	}
	if i := slices.IndexFunc(a.Disks, added); i >= 0 && r.Replace != 0 {
		a.Warnings = sizeWarnings(old, a.Disks[i], held)
	}
	return a, nil
}

// disksAt reports whether a working disk is at a path of a node. If not, it returns a failed disk
// at that path, if there is one.
func disksAt(all []ops.Disk, node, path string) (up bool, failed *ops.Disk) {
	for i, x := range all {
		switch {
		case x.Node != node || x.Path != path:
		case x.Health == ops.DiskUp || x.Health == ops.DiskPending:
			return true, nil
		case x.Health == ops.DiskFailed:
			failed = &all[i]
		}
	}
	return false, failed
}

// bytesOf returns the size of a volume's shards in bytes, or 0 if the leader cannot measure them in
// time.
func (d diskOperator) bytesOf(ctx context.Context, volume uint32) uint64 {
	ctx, cancel := context.WithTimeout(ctx, d.election.ScaleStatus(5*statusMax))
	defer cancel()
	if plan, err := ops.Call(ctx, d.leader, ops.RebalancePlan, &ops.None{}, nil); err == nil {
		for _, v := range plan.Volumes {
			if v.Volume == volume {
				return uint64(v.Bytes)
			}
		}
	}
	return 0
}

// sizeWarnings returns a warning if the replacement disk next has space for fewer than held bytes,
// the data of the old disk, or is noticeably smaller than the old disk.
func sizeWarnings(old, next ops.Disk, held uint64) []string {
	const rest = "Data that does not fit goes to the other disks if they can take it; otherwise its rebuild is blocked until you add a disk"
	switch room := next.Free + next.Used; {
	case next.Capacity == 0:
	case room < held:
		return []string{fmt.Sprintf("disk %d is too small: it has space for %s, but disk %d held %s. %s", next.Number, ops.BytesText(room), old.Number,
			ops.BytesText(held), rest)}
	case next.Capacity < old.Capacity-old.Capacity/64:
		return []string{fmt.Sprintf("disk %d (%s) is smaller than disk %d (%s). %s", next.Number, ops.BytesText(next.Capacity), old.Number,
			ops.BytesText(old.Capacity), rest)}
	}
	return nil
}

// checkReplaced refuses to replace a working disk if the new disk has the path of a different,
// failed or missing disk. The operator has probably mistyped the disk number.
func (d diskOperator) checkReplaced(ctx context.Context, old ops.Disk, dir string) error {
	a, err := d.list(ctx)
	if err != nil || old.Health != ops.DiskUp {
		return err
	}
	for _, x := range a.Disks {
		samePlace := x.Node == old.Node && x.Path == dir
		broken := x.Health == ops.DiskMissing || x.Health == ops.DiskFailed
		if samePlace && broken && x.Number != 0 && x.ReplacedBy == 0 {
			return errs.E(ops.DiskAdd.Name, errs.Conflict, "disk %d works, and %s is the path of disk %d, which is out of use: use --replace %[3]d, "+
				"or mount the new disk at another path", old.Number, dir, x.Number)
		}
	}
	return nil
}

func (d diskOperator) drain(ctx context.Context, r *ops.DiskRequest, _ ops.Progress) (*ops.DiskListAnswer, error) {
	op := ops.DiskDrain.Name
	disk, err := d.find(ctx, op, r.Disk)
	switch {
	case err != nil:
		return nil, err
	case r.Force:
		return nil, errs.E(op, errs.Invalid, "force is only for %s", ops.DiskRemove.Name)
	case disk.Number == 0 || disk.State == meta.VolumeStateText(meta.VolumeRemoved):
		return nil, errs.E(op, errs.Conflict, "disk %s holds no data: remove it with minikv disk remove %[1]s", r.Disk)
	}
	_, err = ops.Call(ctx, d.leader, ops.NodeDrain, &ops.NodeRequest{Node: volumeName(disk)}, nil)
	if errs.Is(err, errs.Conflict) {
		why := ops.DrainObstacle(errs.Message(err))
		return nil, errs.E(op, errs.Conflict, "draining disk %d needs a spare disk: %s. Add one with minikv disk add PATH", disk.Number, why)
	}
	if err != nil {
		return nil, err
	}
	return d.list(ctx)
}

func (d diskOperator) remove(ctx context.Context, r *ops.DiskRequest, _ ops.Progress) (*ops.DiskListAnswer, error) {
	op := ops.DiskRemove.Name
	disk, err := d.find(ctx, op, r.Disk)
	if err != nil {
		return nil, err
	}
	if disk.Shards > 0 && !r.Force {
		how := fmt.Sprintf("run minikv disk drain %d --wait first", disk.Number)
		if disk.Health != ops.DiskUp || disk.State != meta.VolumeStateText(meta.VolumeIn) {
			how = disk.Advice
		}
		return nil, errs.E(op, errs.Conflict, "disk %d still holds %d shards: %s", disk.Number, disk.Shards, how)
	}
	removed := new(ops.NodeListAnswer)
	if disk.Number != 0 && disk.State != meta.VolumeStateText(meta.VolumeRemoved) {
		if removed, err = ops.Call(ctx, d.leader, ops.NodeRemove, &ops.NodeRequest{Node: volumeName(disk), Force: r.Force}, nil); err != nil {
			return nil, err
		}
	}
	if disk.ID != "" {
		if err := d.disks.RemoveDisk(ctx, disk.Node, disk.ID); err != nil {
			return nil, errs.E(op, errs.KindOf(err), "the store no longer uses the volume of disk %s, but node %s has not released the disk: %s. Repeat the command",
				r.Disk, disk.Node, errs.Message(err))
		}
	}
	a, err := d.listWhen(ctx, func(all []ops.Disk) bool {
		return disk.ID == "" || !slices.ContainsFunc(all, func(x ops.Disk) bool { return x.ID == disk.ID })
	})
	if err == nil {
		a.Lost = removed.Lost
	}
	return a, err
}
