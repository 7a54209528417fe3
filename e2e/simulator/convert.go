package simulator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// The counters of conversions.
const (
	countConversion = "convert: a conversion starts"
	countConverted  = "convert: a conversion has moved data"
	countLeftInPool = "convert: shared or held data stays"
)

// convertObjects changes the default code and converts the objects, again and again until ctx is
// done. Clients must not notice that (I25), so the model does not change. It runs during storms, so
// its commands are allowed to fail.
func (s *sim) convertObjects(ctx context.Context, rng *rand.Rand) {
	for throttle.Sleep(ctx, time.Duration(5+rng.IntN(20))*time.Second) == nil {
		a, err := call(s.home.gateway(), requestMax, ops.PoolList, nil)
		if err != nil {
			continue
		}
		if others := filter(a.Pools, func(p ops.Pool) bool { return !p.Default }); len(others) > 0 {
			s.home.minikv("storage", "set", "--code", pick(rng, others).Code)
		} else {
			s.addPool(rng)
		}
		s.converting.Store(true)
		s.home.minikv("convert", "pause")
		if s.home.minikv("convert", "start", "--no-backup", "--yes", "--limit", pick(rng, []string{"0", "200KiB"})).code == 0 {
			s.count(countConversion)
		}
	}
}

// auditConversion requires that the last conversion ends in a healthy store, and then compares the
// objects with the model once more, after their old data is deleted.
func (s *sim) auditConversion() {
	if !s.converting.Swap(false) {
		return
	}
	s.backup = nil // a metadata backup loses the converted objects
	s.home.minikv("convert", "resume", "--limit", "0")
	var a *ops.ConvertStatusAnswer
	s.eventually(recoveryMax, func() (err error) {
		if a, err = call(s.home.gateway(), requestMax, ops.ConvertStatus, nil); err == nil && a.State != ops.ConvertDone && a.State != ops.ConvertNone {
			if a.Outdated {
				s.home.minikv("convert", "start", "--no-backup", "--yes")
			}
			s.home.minikv("convert", "resume")
			err = fmt.Errorf("the conversion does not end: %+v", a)
		}
		return err
	})
	if a.UnreadableBytes > 0 && !s.excused.data {
		s.failf("the conversion could not read %d bytes", a.UnreadableBytes)
	}
	if a.SharedBytes+a.HeldBytes > 0 {
		s.count(countLeftInPool)
	}
	if a.ConvertedBytes > 0 {
		s.count(countConverted)
		time.Sleep(settleTime) // simulated time, in which queue.delay passes
		for _, b := range s.buckets {
			b.auditObjects()
		}
	}
}
