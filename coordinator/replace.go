package coordinator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// replaceDisks retires the volumes for which a node reports a replacement: such a volume is drained
// if it works, is out if it does not, and is removed once no data depends on it.
func (c *Coordinator) replaceDisks(ctx context.Context, _ time.Time) error {
	l := c.heard.Volumes.Layout()
	var all []error
	for _, node := range c.heard.Nodes.All(c.cfg.Clock.Now()) {
		for _, disk := range node.Info.GetDisks() {
			successor := rowOf(l, disk.Volume)
			if disk.Replaces == 0 || successor == nil || successor.State != meta.VolumeIn {
				continue
			}
			for _, v := range c.volumeStatuses(l, nil) {
				if v.Row.Number == disk.Replaces && v.Row.Node == node.Node && v.Row.State != meta.VolumeRemoved {
					broken := slices.ContainsFunc(node.Info.Disks, func(d *coordpb.NodeDisk) bool { return d.Cause != "" && bytes.Equal(d.Volume, v.Row.Id) })
					all = append(all, c.retireVolume(ctx, v, broken || v.Health == Down))
				}
			}
		}
	}
	return errors.Join(all...)
}

func (t *Topology) retireVolume(ctx context.Context, v VolumeStatus, broken bool) (err error) {
	const op = "coordinator.Replace"
	name, to := fmt.Sprintf("#%d", v.Row.Number), uint32(meta.VolumeDraining)
	if broken {
		to = meta.VolumeOut
	}
	switch {
	case v.Row.State < to:
		err = t.setStates(ctx, op, name, to, false, func(*metapb.Layout, []*metapb.VolumeRow) error { return nil })
	case v.Shards == 0 && v.Joining == 0:
		_, err = t.RemoveNode(ctx, name, false)
	}
	if errs.Is(err, errs.Conflict) { // not yet
		return nil
	}
	return err
}
