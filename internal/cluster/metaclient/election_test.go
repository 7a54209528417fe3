package metaclient

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
)

// While a majority of the voters is up, requests wait for longer than a usual failover takes. With
// only a minority, they fail sooner (I14).
func TestRequestsWaitForSlowElection(t *testing.T) {
	for _, majority := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var elected atomic.Int64
			f := &failingFake{newFake(), func() error {
				if time.Now().UnixNano() < elected.Load() {
					return errs.E("test", errs.NotLeader, "no leader")
				}
				return nil
			}}
			c := connect(t, f, Config{MajorityUp: func() bool { return majority }})
			defer c.Close()
			elected.Store(time.Now().Add(9 * time.Second).UnixNano())
			err := readLayout(c, t)
			require.Equal(t, majority, err == nil, "%v", err)
		})
	}
}
