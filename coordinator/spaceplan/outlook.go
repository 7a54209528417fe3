package spaceplan

// A write that finds no room waits if enough space is about to be freed, and is refused otherwise.

// FreeingBytes returns how much the leader can free for writes that wait.
func (o Observation) FreeingBytes() uint64 {
	if o.Rooms.dropsInVain() {
		return o.shrinkingBytes()
	}
	history := o.History() // read before the queue, into which these bytes move
	kept := history.Volumes + history.Metadata
	droppable := kept - min(kept, o.Untrimmable)
	if !o.sharesTightDisk() {
		droppable = min(droppable, history.Volumes)
	}
	return droppable + o.PendingDeletes() + o.shrinkingBytes()
}

// IsFreeing reports whether the bytes that the coordinator's disk lacks may be about to be freed.
// garbage returns what a volume on that disk can free.
func (o Observation) IsFreeing(lacking uint64, garbage func() int64) bool {
	if o.shrinkingBytes() >= lacking {
		return true
	}
	if o.Rooms == nil || !o.Rooms.anyBelow(1) { // then no volume shares this coordinator's full disk
		return false
	}
	return o.FreeingBytes()+uint64(garbage()) >= lacking
}

// HistoryCanFree reports whether the rows of the history take the bytes that the coordinator's disk
// lacks.
func (o Observation) HistoryCanFree(lacking uint64) bool {
	return metadataFactor*o.History().Metadata >= lacking
}

// IsLow reports whether gateways and volumes need the outlook although no volume is full.
func (s Status) IsLow() bool { return s.Rooms != nil && (s.Rooms.LimitsObjects() || s.Hurry) }

// LimitsObjects reports whether the volumes are too full for the largest body of a request.
func (s *Survey) LimitsObjects() bool { return s.capacity < largestPut }

// LargestObject returns the size above which no object fits, whatever is freed. deleted is the size
// of the history and of the deletion queue.
func (s *Survey) LargestObject(deleted int64, db Database) int64 {
	if len(s.volumes) > 1 {
		deleted *= replicaFactor
	}
	return s.capacity + deleted + metadataFactor*db.Bytes + db.OversizedSnapshots()
}
