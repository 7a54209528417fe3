package leases

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// at returns a successful request that takes one millisecond.
func at(ms time.Duration, ops ...Op) Request {
	call := time.Unix(0, 0).Add(ms * time.Millisecond)
	return Request{Ops: ops, Status: http.StatusOK, Call: call, Return: call.Add(time.Millisecond)}
}

func TestCheckFindsViolations(t *testing.T) {
	acquire := func(revision string) Op {
		return Op{Op: "put", Key: "lock", TTL: "1s", IfNoneMatch: "*", Revision: revision}
	}
	fence := func(token string) Op { return Op{Op: "get", Key: "lock", IfRevision: token, Revision: token} }
	put := func(old, revision string) Op { return Op{Op: "put", Key: "data", IfRevision: old, Revision: revision} }
	release := Op{Op: "delete", Key: "lock", IfRevision: "1"}

	correct := History{at(0, acquire("1")), at(5, fence("1"), put("", "2")), at(9, release), at(20, acquire("3")), at(1100, acquire("4"))}
	require.NoError(t, correct.Check(true))
	require.Equal(t, 4, correct.Writes())
	for want, h := range map[string]History{
		"during a lease":    {at(0, acquire("1")), at(500, acquire("2"))},
		"the same revision": {at(0, put("", "1")), at(5, put("", "1"))},
		"a lower revision":  {at(0, put("", "2")), at(5, Op{Op: "get", Key: "data", Revision: "1"})},
		"outdated revision": {at(0, put("", "1")), at(5, put("1", "2")), at(9, put("1", "3"))},
		"with an outdated":  {at(0, acquire("1")), at(1100, acquire("2")), at(1100, fence("1"), put("", "3"))},
		"was refused":       {{Status: http.StatusBadRequest}},
	} {
		require.ErrorContains(t, h.Check(true), want)
	}
}
