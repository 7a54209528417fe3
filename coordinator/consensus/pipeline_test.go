package consensus

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// TestPipelineFailsAppendsAfterAFailure does what Raft's replication does when its sender has not
// yet noticed that its reader has stopped: it appends more, and reads no more responses.
func TestPipelineFailsAppendsAfterAFailure(t *testing.T) {
	for name, answer := range map[string]raft.RPCResponse{
		"refusal":    {Response: &raft.AppendEntriesResponse{Term: 1}},
		"newer term": {Response: &raft.AppendEntriesResponse{Term: 2, Success: true}},
		"error":      {Response: &raft.AppendEntriesResponse{}, Error: errors.New("broken")},
	} {
		t.Run(name, func(t *testing.T) {
			transport := func() *raft.NetworkTransport {
				tr, err := raft.NewTCPTransportWithLogger("127.0.0.1:0", nil, 1, time.Minute, hclog.New(&hclog.LoggerOptions{Output: io.Discard}))
				require.NoError(t, err)
				t.Cleanup(func() { tr.CloseStreams(); tr.Close() })
				return tr
			}
			leader, follower := transport(), transport()
			go func() {
				for {
					select {
					case rpc := <-follower.Consumer():
						rpc.RespChan <- answer
					case <-t.Context().Done():
						return
					}
				}
			}()
			inner, err := leader.AppendEntriesPipeline("follower", follower.LocalAddr())
			require.NoError(t, err)
			p := newPipeline(inner, new(safeTransport), "follower")
			defer p.Close()
			send := func() error {
				_, err := p.AppendPipeline.AppendEntries(&raft.AppendEntriesRequest{Term: 1}, new(raft.AppendEntriesResponse))
				return err
			}
			require.NoError(t, send())
			require.Equal(t, answer.Response, (<-p.Consumer()).Response(), "Raft learns of the failure")

			failed := make(chan error, 1)
			go func() { failed <- errors.Join(send(), send(), send()) }()
			select {
			case err := <-failed:
				require.Error(t, err)
			case <-time.After(time.Minute):
				t.Fatal("the sender is blocked")
			}
		})
	}
}
