package coordinator

import (
	"minikv/coordinator/spaceplan"
	"minikv/proto/coordpb"
)

// Outlook returns what this leader will do about volumes that lack space.
func (c *Coordinator) Outlook() *coordpb.SpaceOutlook {
	o := c.observe()
	outlook := &coordpb.SpaceOutlook{FreeingBytes: o.FreeingBytes(), Hurry: o.Hurry}
	if o.Rooms != nil {
		outlook.Uneven = o.Rooms.Skippable()
		outlook.LargestObject = c.largestObject(o)
	}
	return outlook
}

// largestObject returns SpaceOutlook.LargestObject.
func (c *Coordinator) largestObject(o spaceplan.Observation) *int64 {
	if !o.Rooms.LimitsObjects() {
		return nil
	}
	history := o.History() // read before the queue, into which these bytes move
	queued, err := c.node.QueuedAfter(0, pendingRowsMax/10)
	if err != nil || queued.More {
		return nil
	}
	deleted := history.Volumes + history.Metadata + queued.Deleted
	return new(o.Rooms.LargestObject(int64(deleted), o.Database()))
}

// OutlookIfLow returns the Outlook while space is low, and otherwise nil.
func (c *Coordinator) OutlookIfLow() *coordpb.SpaceOutlook {
	if !c.reclaiming.status().IsLow() {
		return nil
	}
	return c.Outlook()
}

// outlookFor returns the Outlook for a heartbeat, or nil if the node has no use for it.
func (c *Coordinator) outlookFor(r *coordpb.JoinRequest, full []uint32) *coordpb.SpaceOutlook {
	needed := len(full) > 0
	for _, v := range r.Volumes {
		needed = needed || v.Room.GetBytes() < 0
	}
	if !needed {
		return c.OutlookIfLow()
	}
	return c.Outlook()
}

// isFreeing reports whether the bytes that this coordinator's disk lacks may be about to be freed.
func (c *Coordinator) isFreeing(lacking uint64) bool {
	o := c.observe()
	return o.IsFreeing(lacking, func() int64 {
		if c.cfg.VolumeRoom != nil { // this is newer than the survey
			return c.cfg.VolumeRoom().FreeableBytes
		}
		return o.Rooms.Garbage()
	})
}
