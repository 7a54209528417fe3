package consensus

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/hashicorp/raft"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
)

// isRoutine reports whether a warning or error from Raft is expected when coordinators start, stop,
// elect a leader or catch up. Such messages are logged at debug level. For a message about an
// unreachable peer, isRoutine saves the cause, which watchPeers logs once instead.
func (n *logFilter) isRoutine(msg string, args []any) bool {
	switch msg {
	case "appendEntries rejected, sending older logs",
		"rejecting vote request since we have a leader", "rejecting pre-vote request since we have a leader",
		"rejecting vote request since our last term is greater", "rejecting pre-vote request since our last term is greater",
		"rejecting vote request since our last index is greater", "rejecting pre-vote request since our last index is greater",
		"duplicate requestVote from", "new leader elected, stepping down",
		"peer has newer term, stopping replication", "no known peers, aborting election":
		return true
	case "heartbeat timeout reached, starting election": // routine if there was no leader before, as in a new group
		return fmt.Sprint(argOf(args, "last-leader-addr")) == ""
	case "failed to get previous log", "failed to get log": // routine for a follower that has to catch up
		err, _ := argOf(args, "error").(error)
		return errors.Is(err, raft.ErrLogNotFound)
	case "failed to take snapshot": // routine while this coordinator is shutting down
		return strings.Contains(fmt.Sprint(argOf(args, "error")), kv.Closing)
	case "failed to contact":
		return n.isDown(fmt.Sprint(argOf(args, "server-id")))
	case "failed to make requestVote RPC", "failed to heartbeat to", "failed to appendEntries to", "failed to pipeline appendEntries",
		"failed to start pipeline replication to":
		err, _ := argOf(args, "error").(error)
		if !unreachable(err) {
			return false
		}
		n.setCause(peerOf(args), err)
		return true
	}
	return false
}

// unreachable reports whether err means that a peer could not be reached or is shutting down, as
// opposed to an error with which a working peer responded.
func unreachable(err error) bool {
	if err == nil {
		return false
	}
	err = errs.Uncoded(err)
	for _, e := range []error{
		io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, raft.ErrTransportShutdown,
		raft.ErrPipelineShutdown,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		return true
	}
	// A peer's error arrives as text, so errors.Is cannot match it.
	return errs.Is(err, errs.Unavailable) || err.Error() == raft.ErrRaftShutdown.Error() || err.Error() == raft.ErrTransportShutdown.Error()
}

func argOf(args []any, name string) any {
	for i := 0; i+1 < len(args); i += 2 {
		if args[i] == name {
			return args[i+1]
		}
	}
	return nil
}

func (n *logFilter) setCause(peer string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.causes) >= logFilterEntriesMax {
		clear(n.causes)
	}
	n.causes[peer] = err.Error()
}

// cause returns the text of the latest error in reaching a peer.
func (n *logFilter) cause(peer string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.causes[peer]
}

func (n *logFilter) setDown(id raft.ServerID, down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if down {
		n.down[string(id)] = true
	} else {
		delete(n.down, string(id))
	}
}

func (n *logFilter) isDown(id string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.down[id]
}
