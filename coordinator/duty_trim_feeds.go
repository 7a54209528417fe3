package coordinator

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/proto/metapb"
)

// The default values of Config.ChangesKeep and Config.ChangesUnsent.
const (
	changesKeepDefault   = time.Hour
	changesUnsentDefault = 7 * 24 * time.Hour
)

const (
	// watchedKeep is how long a feed stays on after its last watcher has left. Gateways renew a
	// watched feed every hour.
	watchedKeep = 24 * time.Hour
	// shortKeep is how long delivered changes are kept while space is short, so that connected
	// watchers still get them.
	shortKeep = time.Minute
	// trimSlack lets the oldest change of a feed be overdue by 1/16 of the time that changes are kept,
	// so that each trim drops many changes.
	trimSlack = 16
)

func (c *Coordinator) feedDuty() upkeep.Duty {
	return upkeep.Duty{Name: "trim change feeds", Next: upkeep.Every(trimEvery), Step: func(ctx context.Context, _ time.Time) error {
		return c.trimFeeds(ctx)
	}}
}

// trimFeeds drops the changes that are too old, and turns off unused feeds. If space is short,
// delivered changes are dropped after shortKeep. If the feeds still exceed their size limit, the
// largest then lose their oldest changes, even undelivered ones.
func (c *Coordinator) trimFeeds(ctx context.Context) error {
	a, err := c.node.Peek(&metapb.Query{Q: &metapb.Query_Feeds{Feeds: &metapb.FeedsQuery{ForTrimming: true}}})
	feeds := a.GetFeeds().GetFeeds()
	if err != nil || len(feeds) == 0 {
		return err
	}
	_, disk, err := c.cfg.Space()
	if err != nil {
		return err
	}
	size := func(s *metapb.FeedState) uint64 {
		return s.Feed.HeadOffset - min(s.Feed.HeadOffset, s.Feed.FloorOffset)
	}
	total, limit := uint64(0), cmp.Or(c.cfg.ChangesLimit, disk/10, math.MaxUint64) // some file systems report no size
	for _, s := range feeds {
		total += size(s)
	}
	now, keep := c.expiryTime(), min(c.cfg.ChangesKeep, c.cfg.ChangesUnsent)
	ago := func(d time.Duration) int64 { return now.Add(-d).UnixMilli() }
	watchedBefore := ago(max(watchedKeep, keep))
	if full, _ := c.space.state(); full || total > limit {
		keep = min(keep, shortKeep)
	}
	trim := func(s *metapb.FeedState, bytes uint64) error {
		r, err := upkeep.Propose(ctx, c, "coordinator.TrimFeed", &metapb.Command{Op: &metapb.Command_TrimFeed{TrimFeed: &metapb.TrimFeed{
			BucketId: s.BucketId, BeforeMs: ago(keep), UnsentBeforeMs: ago(c.cfg.ChangesUnsent), WatchedBeforeMs: watchedBefore,
			Bytes: bytes, Unsent: bytes > 0,
		}}})
		freed := min(size(s), r.GetTrimmed().GetMetadataBytes())
		s.Feed.FloorOffset += freed
		total -= freed
		return err
	}

	for _, s := range feeds {
		period := keep
		if s.Sent <= s.Feed.Floor || s.KeptForCut {
			period = c.cfg.ChangesUnsent
		}
		overdue := s.OldestMs != 0 && s.OldestMs < ago(period+keep/trimSlack)
		if overdue || meta.FeedUnused(s, ago(keep), watchedBefore) {
			if err := trim(s, 0); err != nil {
				return err
			}
		}
	}
	slices.SortFunc(feeds, func(a, b *metapb.FeedState) int { return cmp.Compare(size(b), size(a)) })
	for _, s := range feeds {
		if total <= limit {
			break
		}
		if err := trim(s, total-limit); err != nil {
			return err
		}
	}
	return nil
}
