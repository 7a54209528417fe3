package coordinator_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"minikv/coordinator"
	"minikv/coordinator/expiry"
	"minikv/internal/meta/lifecycle"
	"minikv/internal/testutil/testenv"
	"minikv/proto/metapb"
)

// TestExpirySkipsObjectsChangedSinceScan overwrites and untags objects after a lifecycle scan has
// read them, but before its commands are applied. Those objects must stay, and all others must
// expire, although several successive leaders share the scan.
func TestExpirySkipsObjectsChangedSinceScan(t *testing.T) {
	cfg := testConfig(t, vfs.NewMem(), "/meta")
	cfg.Clock = &clock{now: time.Now()} // with a fake clock, no background duty runs
	c := open(t, cfg)
	m := connect(t, c)
	b := createBucket(t, m, "b")
	do := func(cmd *metapb.Command) *metapb.Result {
		r, err := m.Do(t.Context(), cmd)
		must(t, err)
		if r.Failed {
			t.Errorf("%s", r.Message)
		}
		return r
	}
	const keys = 2500 // enough for three pages of the lifecycle scan
	key := func(i int) string { return fmt.Sprintf("%05d", i) }
	each := func(f func(i int)) {
		var wg sync.WaitGroup
		for w := range 16 {
			wg.Go(func() {
				for i := w; i < keys; i += 16 {
					f(i)
				}
			})
		}
		wg.Wait()
	}
	b.Revision = do(&metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: &metapb.SetBucketConfig{
		Bucket: b, Name: "lifecycle", Expires: true, Document: []byte("<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status>" +
			"<Filter><Tag><Key>old</Key><Value></Value></Tag></Filter><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"),
	}}}).GetBucket().Revision
	tag := func(i int, tags ...*metapb.Pair) {
		do(&metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{Bucket: b, Key: key(i), Tags: tags}}})
	}
	each(func(i int) {
		must(t, put(t.Context(), m, b, key(i)))
		tag(i, &metapb.Pair{Name: "old"})
	})

	// Simulate a slow leader, which reads all pages before its commands are applied.
	late := make(chan *metapb.Command, 100)
	soon := time.Now().Add(72 * time.Hour)
	walk := func(steps int) (more bool) {
		w := &expiry.Walker{Metadata: delayingMetadata{c, late}, Day: lifecycle.Day(24 * time.Hour)}
		for range steps {
			var err error
			if more, err = w.Step(t.Context(), soon); err != nil || !more {
				must(t, err)
				return false
			}
		}
		return true
	}
	spared, random := map[int]bool{}, testenv.Rand(t)
	for i := range keys {
		if random.IntN(3) == 0 {
			spared[i] = true
		}
	}
	walk(3)
	each(func(i int) {
		switch {
		case !spared[i]:
		case i%2 == 0:
			must(t, put(t.Context(), m, b, key(i)))
		default:
			tag(i)
		}
	})
	for len(late) > 0 {
		_, err := c.Propose(t.Context(), <-late)
		must(t, err)
	}
	late = nil // later leaders have no delay, but each scans only one page
	for walk(1) {
	}
	for i := range keys {
		if exists(t, m, "b", key(i)) != spared[i] {
			t.Errorf("%s is there: %v", key(i), !spared[i])
		}
	}
	for _, again := range []struct { // scans must stay daily when the length of a day changes
		day, after time.Duration
		more       bool
	}{{24 * time.Hour, 0, false}, {time.Minute, time.Minute, true}, {24 * time.Hour, 48 * time.Hour, true}} {
		w := &expiry.Walker{Metadata: c, Day: lifecycle.Day(again.day)}
		for first, more := true, true; more; first = false {
			var err error
			more, err = w.Step(t.Context(), soon.Add(again.after))
			must(t, err)
			if first && more != again.more {
				t.Errorf("%+v: %v", again, more)
			}
		}
	}
	if w := c.Counts().GetWalk(); w.GetWalk().GetEndedMs() == 0 || int(w.GetAll().GetObjects()) != keys-len(spared) {
		t.Errorf("%v", w)
	}
}

// TestUnsureReportsClockFarAheadOfTrustedTime checks that Unsure is positive only for a clock that
// is more than ClockAhead ahead.
func TestUnsureReportsClockFarAheadOfTrustedTime(t *testing.T) {
	now := time.Now()
	for ahead, unsure := range map[time.Duration]bool{-time.Hour: false, 47 * time.Hour: false, 49 * time.Hour: true, 87600 * time.Hour: true} {
		c := &metapb.ClusterRow{SureMs: now.Add(-ahead).UnixMilli()}
		if got := coordinator.Unsure(c, now); got > 0 != unsure {
			t.Errorf("%v: %v", ahead, got)
		}
	}
}

// delayingMetadata sends commands to the channel late instead of proposing them, unless late is
// nil.
type delayingMetadata struct {
	upkeepMetadata
	late chan *metapb.Command
}

type upkeepMetadata interface {
	Propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error)
	Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error)
}

func (s delayingMetadata) Propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
	if s.late == nil {
		return s.upkeepMetadata.Propose(ctx, c)
	}
	s.late <- c
	return &metapb.Result{}, nil
}
