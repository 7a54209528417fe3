package monitor

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNodeIsIdleUnlessStorageRequestsTakeTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRequests("n1")
		idleDuring := func(s Subject, took time.Duration) bool {
			request := &Running{Origin: Origin{Start: time.Now()}}
			r.Begin(request)
			request.Describe(s)
			defer r.End(request, &Ended{Subject: s, Took: took})
			time.Sleep(took)
			return r.Idle()
		}
		require.True(t, idleDuring(Subject{}, time.Minute), "an admin operation")
		require.True(t, idleDuring(Subject{Storage: true}, time.Millisecond), "one short request")
		require.False(t, idleDuring(Subject{Storage: true}, time.Minute), "a download")
		time.Sleep(idleWindow)
		require.False(t, r.Idle(), "just after the download")
		time.Sleep(idleWindow)
		require.True(t, r.Idle())
	})
}
