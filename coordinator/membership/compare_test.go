package membership

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
	"minikv/proto/coordpb"
)

// TestCompareCoordinators lists each coordinator's digests, newest first. The digest "5a" has the
// hash a for entry 5. The first coordinator is the leader.
func TestCompareCoordinators(t *testing.T) {
	for name, c := range map[string]struct {
		digests [][]string
		index   uint64 // the compared entry, or 0 if Compare must return nil
		differ  []string
	}{
		"equal":                          {[][]string{{"5a"}, {"5a"}, {"5a"}}, 5, nil},
		"one differs":                    {[][]string{{"5a"}, {"5a"}, {"5b"}}, 5, []string{"n3"}},
		"the leader does":                {[][]string{{"5b"}, {"5a"}, {"5a"}}, 5, []string{"n1"}},
		"all do":                         {[][]string{{"5a"}, {"5b"}, {"5c"}}, 5, []string{"n2", "n3"}},
		"two of which one leads":         {[][]string{{"5b"}, {"5a"}}, 5, []string{"n2"}},
		"an older version":               {[][]string{{"5a"}, nil, {"5a"}}, 5, nil},
		"others of older versions":       {[][]string{{"5a"}, nil, nil}, 0, nil},
		"nobody knows who is right":      {[][]string{nil, {"5a"}, {"5b"}}, 0, nil},
		"one is not ready yet":           {[][]string{{"9b", "5a"}, {"9b", "5a"}, {"5a"}}, 5, nil},
		"the newest that all have":       {[][]string{{"9a", "5a"}, {"9a", "5a"}, {"9b", "5a"}}, 9, []string{"n3"}},
		"one that has restarted is left": {[][]string{{"9a", "5a"}, {"9a", "5a"}, {"7a"}}, 9, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var replies []*coordpb.StatusReply
			var servers []*coordpb.Server
			for i, digests := range c.digests {
				id := string(rune('1' + i))
				r := &coordpb.StatusReply{Node: "n" + id, Incarnation: id, Ready: i == 0}
				for _, d := range digests {
					r.Digests = append(r.Digests, &coordpb.Digest{Index: uint64(d[0] - '0'), Hash: []byte(d[1:])})
				}
				replies = append(replies, r)
				servers = append(servers, &coordpb.Server{Incarnation: id})
			}
			replies[0].Servers = servers
			slices.Reverse(replies)
			got := Compare(replies)
			if c.index == 0 {
				require.Nil(t, got)
				return
			}
			require.NotNil(t, got)
			slices.Sort(got.other)
			require.Equal(t, c.index, got.index)
			require.Equal(t, c.differ, got.other)
		})
	}
}

// TestRemedyForDivergedLeaderBeginsWithTransfer checks that the instructions for a diverged leader
// first transfer leadership to a coordinator with the correct metadata. Otherwise it would be
// unknown which coordinator becomes the next leader.
func TestRemedyForDivergedLeaderBeginsWithTransfer(t *testing.T) {
	all := []ops.StatusCoordinator{{Node: "n1", Incarnation: "1", State: "leader"}, {Node: "n2", Incarnation: "2"}}
	(&Comparison{index: 5, same: []string{"n2"}, differs: map[string]bool{"1": true, "2": false}}).Describe(all)
	require.Contains(t, all[0].Remedy, "run minikv raft transfer n2, then stop n1")
	require.Equal(t, "same", all[1].Metadata)
}
