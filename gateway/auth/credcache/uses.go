package credcache

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// A request notes the use of its access key only in memory. RecordUses stores the notes from time
// to time, and LastUses answers from both.

const (
	recordEvery = 10 * time.Minute
	// writePoll is how soon the only gateway of a store notices that the disks are awake.
	writePoll = 3 * time.Second
	// lastRecordWait limits the delay of a gateway's stop.
	lastRecordWait = time.Second
)

// unrecorded holds the uses that the metadata does not have yet.
type unrecorded struct {
	mu    sync.Mutex
	times map[string]*int64 // by access key, in Unix milliseconds
}

// NoteUse notes that a request has authenticated as f. The use of a session counts as one of the
// access key whose rights it has.
func (c *Callers) NoteUse(f *Found, at time.Time) {
	key := f.AccessKey
	if s := f.Session(); s != nil {
		key = s.Base
	}
	if key == "" {
		return
	}
	u := &c.unrecorded
	u.mu.Lock()
	defer u.mu.Unlock()
	last := u.times[key]
	if last == nil {
		last = new(int64)
		u.times[strings.Clone(key)] = last // The copy does not keep the request's memory.
	}
	*last = max(*last, at.UnixMilli())
}

func (u *unrecorded) all() map[string]int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := make(map[string]int64, len(u.times))
	for key, last := range u.times {
		all[key] = *last
	}
	return all
}

// forget removes the uses that were recorded, unless their keys have been used again.
func (u *unrecorded) forget(recorded []*metapb.KeyUse) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, use := range recorded {
		if *u.times[use.AccessKey] == use.TimeMs {
			delete(u.times, use.AccessKey)
		}
	}
}

// RecordUses stores the noted uses until ctx ends, and then once more. If disksSleep is set, it
// stores them only after another write, of which there is one in each epoch.
func (c *Callers) RecordUses(ctx context.Context, disksSleep bool) {
	s := c.store.Load()
	for throttle.Sleep(ctx, recordEvery) == nil {
		if len(c.unrecorded.all()) == 0 || (disksSleep && !s.awaitWrite(ctx)) {
			continue
		}
		c.record(ctx, s)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRecordWait)
	defer cancel()
	c.record(ctx, s)
}

// awaitWrite waits until the log has grown. It returns false if it cannot tell.
func (s *store) awaitWrite(ctx context.Context) bool {
	if !s.recordsUses() {
		return false
	}
	first, err := s.readUses(ctx, nil)
	for last := first; err == nil && throttle.Sleep(ctx, writePoll) == nil; {
		if last, err = s.readUses(ctx, nil); err == nil && last.Index != first.Index {
			return true
		}
	}
	return false
}

// record stores the noted uses. What the store refuses, as it does on a full disk, stays noted.
func (c *Callers) record(ctx context.Context, s *store) {
	if !s.recordsUses() {
		return
	}
	times := c.unrecorded.all()
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(times)), object.KeyUsesMax) {
		op := new(metapb.RecordKeyUses)
		for _, key := range keys {
			op.Uses = append(op.Uses, &metapb.KeyUse{AccessKey: key, TimeMs: times[key], Configured: c.settings.ByKey(key) != nil})
		}
		if _, err := s.meta.Do(ctx, &metapb.Command{Op: &metapb.Command_RecordKeyUses{RecordKeyUses: op}}); err != nil {
			return
		}
		c.unrecorded.forget(op.Uses)
	}
}

func (s *store) recordsUses() bool {
	return s.meta.Layout().GetCluster().GetLevel() >= object.LevelKeyUses
}

func (s *store) readUses(ctx context.Context, keys []string) (*metapb.Answer, error) {
	return s.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_KeyUses{KeyUses: &metapb.KeyUsesQuery{AccessKeys: keys}}})
}

// LastUses returns the last use of those of the access keys that have a known one, and the time
// since which the others have not been used. That time is 0 if the store's format level does not
// record uses. Both are in Unix milliseconds, and can lack the latest uses at other gateways.
func (c *Callers) LastUses(ctx context.Context, keys []string) (times map[string]int64, sinceMs int64, _ error) {
	s := c.store.Load()
	if !s.recordsUses() {
		return nil, 0, nil
	}
	times = c.unrecorded.all() // first, because a use is forgotten here once it is stored
	for some := range slices.Chunk(keys, object.KeyUsesMax) {
		a, err := s.readUses(ctx, some)
		if err != nil {
			return nil, 0, err
		}
		for i, stored := range a.GetKeyUses().GetTimesMs() {
			times[some[i]] = max(times[some[i]], stored)
		}
		sinceMs = a.GetKeyUses().GetSinceMs()
	}
	if sinceMs == 0 {
		sinceMs = c.began.UnixMilli()
	}
	return times, sinceMs, nil
}
