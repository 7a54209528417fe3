package rpc

import (
	"context"
	"slices"
	"sync"
	"time"

	"minikv/internal/cluster/election"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// findTimes are the timeouts of the search for the leader.
type findTimes struct {
	max time.Duration // timeout of one round of status requests
	// grace is how long a round waits for further replies after one coordinator claims to be the
	// leader. That coordinator may not know yet that it was replaced.
	grace time.Duration
	// stragglers is how long a round waits for further replies after the first one, so that a frozen
	// coordinator does not delay the search.
	stragglers time.Duration
	// probeAfter is how long a call may run before the client starts to check whether the leader was
	// replaced.
	probeAfter time.Duration
	// probeEvery is the interval at which the check for a replaced leader is repeated.
	probeEvery time.Duration
	// quorumFresh is how long a majority of the voters counts as up after it has responded.
	quorumFresh time.Duration
}

var defaultFindTimes = findTimes{
	max: time.Second, grace: 20 * time.Millisecond, stragglers: 250 * time.Millisecond,
	probeAfter: 500 * time.Millisecond, probeEvery: 200 * time.Millisecond, quorumFresh: 2 * time.Second,
}

// scaled returns t with the limits on replies lengthened for an election timeout. The other times
// stay, so that a client finds a new leader as soon as it is elected.
func (t findTimes) scaled(timeout election.Timeout) findTimes {
	t.max = timeout.Scale(t.max)
	t.stragglers = timeout.Scale(t.stragglers)
	t.quorumFresh = timeout.Scale(t.quorumFresh)
	return t
}

// findAddrsMax limits the number of coordinator addresses that a leaderFinder collects and queries.
const findAddrsMax = 32

// leaderFinder caches the address of the leader. When the leader is unknown, it requests the status
// of all coordinators, and concurrent callers share that round of requests.
type leaderFinder struct {
	getStatus func(ctx context.Context, addr string) (*coordpb.StatusReply, error)
	times     findTimes

	mu           sync.Mutex // guards the fields below
	seeds        []string   // the configured addresses, which are always queried
	addrs        []string   // the seeds and the members that they reported
	current      string     // the leader's address, or empty if it is unknown
	round        *findRound
	majoritySeen time.Time // when a majority of the voters last responded to a round
	// ownMembers returns the addresses in the Raft configuration of this node's coordinator. It is nil
	// if the node has none.
	ownMembers func() []string
}

// findRound is one round of status requests to all known coordinators.
type findRound struct {
	done        chan struct{}
	leader      string            // valid once done is closed
	leaderTerms map[string]uint64 // term of each coordinator that claimed leadership, by address
	err         error
}

func (f *leaderFinder) set(addrs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.seeds, f.addrs = slices.Clone(addrs), slices.Clone(addrs)
	if !slices.Contains(f.addrs, f.current) {
		f.current = ""
	}
}

func (f *leaderFinder) all() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.addOwnMembers()
	return slices.Clone(f.addrs)
}

// attempts returns the maximum number of attempts for one call: one for each coordinator, and one
// more for a coordinator that has just become the leader.
func (f *leaderFinder) attempts() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.addrs) + 1
}

// leader returns the address of the presumed leader. It returns errs.NotLeader if the cluster has
// no leader, and errs.Unavailable if no coordinator responds.
func (f *leaderFinder) leader(ctx context.Context) (string, error) {
	f.mu.Lock()
	if f.current != "" {
		defer f.mu.Unlock()
		return f.current, nil
	}
	f.addOwnMembers()
	if len(f.addrs) == 1 { // the call itself shows whether the only coordinator leads
		defer f.mu.Unlock()
		return f.addrs[0], nil
	}
	r := f.joinRound()
	f.mu.Unlock()
	return r.wait(ctx)
}

// joinRound returns the running round of status requests, and starts one if there is none. The
// caller must hold f.mu.
func (f *leaderFinder) joinRound() *findRound {
	if f.round == nil {
		f.round = &findRound{done: make(chan struct{})}
		go f.runRound(f.round, slices.Clone(f.addrs))
	}
	return f.round
}

func (r *findRound) wait(ctx context.Context) (string, error) {
	select {
	case <-r.done:
		return r.leader, r.err
	case <-ctx.Done():
		return "", errs.Wrap("rpc.leader", ctx.Err())
	}
}

// attempt returns the context for a call to the coordinator at addr. The context ends after
// timeout, or as soon as a probe, which starts when the call is slow, finds that another
// coordinator is the leader. The caller must cancel the context when the call has ended.
func (f *leaderFinder) attempt(ctx context.Context, addr string, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	probe := time.AfterFunc(f.times.probeAfter, func() {
		if f.awaitReplacement(ctx, addr) {
			cancel()
		}
	})
	return ctx, func() { probe.Stop(); cancel() }
}

// awaitReplacement polls the coordinators until one other than addr is the leader, and then returns
// true. It returns false when ctx ends, or if only one coordinator is known.
func (f *leaderFinder) awaitReplacement(ctx context.Context, addr string) bool {
	t := time.NewTicker(f.times.probeEvery)
	defer t.Stop()
	for {
		f.mu.Lock()
		f.addOwnMembers()
		if len(f.addrs) == 1 {
			f.mu.Unlock()
			return false
		}
		r := f.joinRound()
		f.mu.Unlock()
		if leader, err := r.wait(ctx); err == nil && r.deposed(addr) {
			f.move(addr, leader)
			return true
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return false
		}
	}
}

// deposed reports whether another coordinator claimed leadership in this round, and addr did not
// claim it for an equal or higher term. The terms are compared because a leader may merely be slow,
// and may have several addresses.
func (r *findRound) deposed(addr string) bool {
	newTerm, claimed := r.leaderTerms[r.leader]
	oldTerm, leads := r.leaderTerms[addr]
	return claimed && r.leader != addr && (!leads || oldTerm < newTerm)
}

// move caches to as the leader's address, in place of the unresponsive leader from. It does nothing
// if a third address has been cached in the meantime.
func (f *leaderFinder) move(from, to string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == from || f.current == "" {
		f.current = to
	}
}

// suspect forgets the cached leader if it is addr. It is called when addr fails to respond as the
// leader.
func (f *leaderFinder) suspect(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == addr {
		f.current = ""
	}
}

// hint records that addr is not the leader, and caches the leader that addr named. That address may
// be new to the client, which is safe because the handshake authenticates the node there.
func (f *leaderFinder) hint(addr, leader string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == addr || f.current == "" {
		f.current = ""
		if leader != addr && leader != "" {
			f.current = leader
		}
	}
}

type foundStatus struct {
	addr string
	s    *coordpb.StatusReply
	err  error
}

// runRound requests the status of all coordinators concurrently and completes r. If several claim
// to be the leader, it picks the one with the highest term.
func (f *leaderFinder) runRound(r *findRound, addrs []string) {
	ctx, cancel := context.WithTimeout(context.Background(), f.times.max)
	answers := make(chan foundStatus, len(addrs))
	var wg sync.WaitGroup
	replies := make([]*coordpb.StatusReply, len(addrs))
	for i, a := range addrs {
		wg.Go(func() {
			s, err := f.getStatus(ctx, a)
			if err == nil {
				replies[i] = s
			}
			answers <- foundStatus{a, s, err}
		})
	}
	var members []string
	r.leaderTerms = map[string]uint64{}
	r.leader, members, r.err = f.times.pick(answers, addrs, r.leaderTerms)
	cancel()
	f.mu.Lock()
	f.round = nil
	f.learn(members)
	if r.err == nil && f.current == "" && slices.Contains(f.addrs, r.leader) {
		f.current = r.leader
	}
	f.mu.Unlock()
	close(r.done)
	wg.Wait()
	if majorityAmong(replies) {
		f.mu.Lock()
		f.majoritySeen = time.Now()
		f.mu.Unlock()
	}
}

// majorityAmong reports whether the replies come from a majority of the voters that one of the
// replies lists.
func majorityAmong(replies []*coordpb.StatusReply) bool {
	return slices.ContainsFunc(replies, func(r *coordpb.StatusReply) bool {
		voters, up := 0, 0
		for _, m := range r.GetServers() {
			if !m.Voter {
				continue
			}
			voters++
			if slices.ContainsFunc(replies, func(s *coordpb.StatusReply) bool { return s.GetIncarnation() == m.Incarnation }) {
				up++
			}
		}
		return up > voters/2
	})
}

// MajorityUp reports whether a majority of the voters responded to a recent search for the leader.
// If none of them is the leader, they are holding an election.
func (c *CoordinatorClient) MajorityUp() bool {
	c.finder.mu.Lock()
	defer c.finder.mu.Unlock()
	return time.Since(c.finder.majoritySeen) < c.finder.times.quorumFresh
}

// learn replaces the discovered addresses with members. The seeds are kept, because they may be
// reachable when the members' own addresses are not. The caller must hold f.mu.
func (f *leaderFinder) learn(members []string) {
	if len(members) == 0 {
		return
	}
	f.addrs = slices.Clone(f.seeds)
	f.add(members)
}

// learnFromLeader records the members in a status, if it came from the presumed leader. Without it,
// a client whose calls succeed would never search, and would not know whom to ask after a failure.
func (f *leaderFinder) learnFromLeader(addr string, s *coordpb.StatusReply) {
	f.mu.Lock()
	defer f.mu.Unlock()
	presumed := addr == f.current || slices.Equal(f.addrs, []string{addr})
	if presumed && s.Ready {
		f.learn(addressesOf(s))
	}
}

// addOwnMembers adds the members that this node's coordinator knows. The caller must hold f.mu.
func (f *leaderFinder) addOwnMembers() {
	if f.ownMembers != nil {
		f.add(f.ownMembers())
	}
}

// add adds the addresses that are not known yet. The caller must hold f.mu.
func (f *leaderFinder) add(members []string) {
	for _, m := range members {
		if m != "" && !slices.Contains(f.addrs, m) && len(f.addrs) < findAddrsMax {
			f.addrs = append(f.addrs, m)
		}
	}
}

// pick collects the replies of a round, and returns the addresses of the leader and of the
// cluster's members. If no queried coordinator is the leader, it uses the leader that the follower
// with the highest term names, because the client may know only followers. It stores the term of
// each coordinator that claims leadership in leaderTerms.
func (t findTimes) pick(answers <-chan foundStatus, asked []string, leaderTerms map[string]uint64) (leader string, members []string, err error) {
	const op = "rpc.leader"
	var best, follower foundStatus
	var cause error
	var timeout <-chan time.Time
	anyReply := false
wait:
	for range asked {
		select {
		case a := <-answers:
			if a.err != nil {
				cause = a.err
				continue
			}
			if a.s.Ready {
				leaderTerms[a.addr] = a.s.Term
			}
			if a.s.Ready && (best.s == nil || a.s.Term > best.s.Term) {
				if best.s == nil {
					// The first leader to answer may be deposed, so wait briefly for a higher term.
					timeout = time.After(t.grace)
				}
				best = a
			}
			if !a.s.Ready && (follower.s == nil || a.s.Term > follower.s.Term) {
				follower = a
			}
			if !anyReply && timeout == nil {
				// One coordinator has answered, so do not wait long for those that are down.
				timeout = time.After(t.stragglers)
			}
			anyReply = true
		case <-timeout:
			break wait
		}
	}
	switch {
	case best.s != nil:
		return best.addr, addressesOf(best.s), nil
	case anyReply:
		members = addressesOf(follower.s)
		if l := follower.s.LeaderAddress; l != "" && !slices.Contains(asked, l) {
			return l, members, nil
		}
		return "", members, errs.E(op, errs.NotLeader, "the cluster has no leader")
	}
	return "", nil, errs.WrapKind(op, errs.Unavailable, cause)
}

// addressesOf returns the addresses of the members that a status lists. It ignores a list with a
// single entry, because a coordinator that has not joined a cluster lists only itself.
func addressesOf(s *coordpb.StatusReply) (members []string) {
	if len(s.Servers) < 2 {
		return nil
	}
	for _, m := range s.Servers {
		members = append(members, m.Address)
	}
	return members
}
