package coordinator

import (
	"cmp"
	"context"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Defaults of the change feeds.
const (
	changesKeepDefault   = time.Hour
	changesUnsentDefault = 7 * 24 * time.Hour
)

const (
	// watchedKeep is how long a feed stays on after its last watcher. Gateways renew it hourly.
	watchedKeep = 24 * time.Hour
	// trimSlack is the part of its period by which a feed may be overdue, so that each trim drops
	// many changes.
	trimSlack = 16
)

func (c *Coordinator) feedDuty() upkeep.Duty {
	return upkeep.Duty{Name: "trim change feeds", Next: upkeep.Every(trimEvery), Step: func(ctx context.Context, _ time.Time) error {
		return c.trimFeeds(ctx)
	}}
}

// trimFeeds drops the changes that are too old, and ends the feeds that nobody uses. Above the space
// limit it drops delivered changes first. A full disk takes all delivered changes.
func (c *Coordinator) trimFeeds(ctx context.Context) error {
	if c.node.Cluster().GetLevel() < object.LevelChanges {
		return nil
	}
	a, err := c.node.Peek(&metapb.Query{Q: &metapb.Query_Feeds{Feeds: &metapb.FeedsQuery{ForTrimming: true}}})
	feeds := a.GetFeeds().GetFeeds()
	if err != nil || len(feeds) == 0 {
		return err
	}
	now, keep := c.expiryTime(), min(c.cfg.ChangesKeep, c.cfg.ChangesUnsent)
	ago := func(d time.Duration) int64 { return now.Add(-d).UnixMilli() }
	trim := func(s *metapb.FeedState, bytes uint64, unsent bool) (uint64, error) {
		r, err := upkeep.Propose(ctx, c, "coordinator.TrimFeed", &metapb.Command{Op: &metapb.Command_TrimFeed{TrimFeed: &metapb.TrimFeed{
			BucketId: s.BucketId, BeforeMs: ago(keep), UnsentBeforeMs: ago(c.cfg.ChangesUnsent),
			WatchedBeforeMs: ago(max(watchedKeep, keep)), Bytes: bytes, Unsent: unsent,
		}}})
		s.Feed.FloorOffset += r.GetTrimmed().GetMetadataBytes()
		return r.GetTrimmed().GetMetadataBytes(), err
	}
	size := func(s *metapb.FeedState) uint64 {
		return s.Feed.HeadOffset - min(s.Feed.HeadOffset, s.Feed.FloorOffset)
	}
	total := uint64(0)
	for _, s := range feeds {
		period := keep
		if s.Sent <= s.Feed.Floor {
			period = c.cfg.ChangesUnsent
		}
		if s.OldestMs != 0 && s.OldestMs < ago(period+keep/trimSlack) || meta.FeedUnused(s, ago(keep), ago(max(watchedKeep, keep))) {
			if _, err := trim(s, 0, false); err != nil {
				return err
			}
		}
		total += size(s)
	}

	_, disk, err := c.cfg.Space()
	if err != nil {
		return err
	}
	limit := cmp.Or(c.cfg.ChangesLimit, disk/10)
	full, _ := c.space.state()
	for _, unsent := range []bool{false, true} {
		goal := limit
		if full && !unsent {
			goal = 0
		}
		slices.SortFunc(feeds, func(a, b *metapb.FeedState) int { return cmp.Compare(size(b), size(a)) })
		for _, s := range feeds {
			if total <= goal || size(s) == 0 || !unsent && s.Sent <= s.Feed.Floor {
				continue
			}
			freed, err := trim(s, total-goal, unsent)
			if err != nil {
				return err
			}
			total -= min(total, freed)
		}
	}
	return nil
}
