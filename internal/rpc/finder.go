package rpc

import (
	"context"
	"slices"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// findTimes are those of looking for the leader.
type findTimes struct {
	max        time.Duration // of one round of questions
	grace      time.Duration // for the others, once one says that it leads: an old leader may not know yet
	stragglers time.Duration // for the others, once one has answered at all: a frozen one must not delay the rest
	probeAfter time.Duration // a leader that takes longer to answer may have been replaced: the others are asked meanwhile,
	probeEvery time.Duration // and again after so long
}

var defaultFindTimes = findTimes{
	max: time.Second, grace: 20 * time.Millisecond, stragglers: 250 * time.Millisecond,
	probeAfter: 500 * time.Millisecond, probeEvery: 200 * time.Millisecond,
}

// findAddrsMax bounds the coordinators that are asked at once.
const findAddrsMax = 32

// leaderFinder knows which coordinator leads, as far as anyone here has heard. All who wait for an
// answer share one round of questions.
type leaderFinder struct {
	getStatus func(ctx context.Context, addr string) (*coordpb.StatusReply, error)
	times     findTimes

	mu           sync.Mutex // guards what follows
	seeds        []string   // as configured; always asked
	addrs        []string   // seeds and whom they named
	current      string     // who leads; empty: unknown
	round        *findRound
	majoritySeen time.Time // when a majority of the voters last answered a round
}

type findRound struct {
	done        chan struct{}
	leader      string            // once done
	leaderTerms map[string]uint64 // terms of those who said themselves that they lead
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
	return slices.Clone(f.addrs)
}

// attempts is how often one call turns to a leader: each coordinator once, and once more for one
// that has just begun to lead.
func (f *leaderFinder) attempts() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.addrs) + 1
}

// leader is the address to ask. errs.NotLeader: there is none; errs.Unavailable: no one answers.
func (f *leaderFinder) leader(ctx context.Context) (string, error) {
	f.mu.Lock()
	if f.current != "" {
		defer f.mu.Unlock()
		return f.current, nil
	}
	if len(f.addrs) == 1 { // it says itself whether it leads
		defer f.mu.Unlock()
		return f.addrs[0], nil
	}
	r := f.joinRound()
	f.mu.Unlock()
	return r.wait(ctx)
}

// joinRound is the round of questions that is on its way, or a new one. The caller holds mu.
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

// attempt bounds a call to the coordinator at addr. Should it not answer soon, the others are asked
// whether one of them leads; if one does, the attempt ends. Cancel it when the call has ended.
func (f *leaderFinder) attempt(ctx context.Context, addr string, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	probe := time.AfterFunc(f.times.probeAfter, func() {
		if f.awaitReplacement(ctx, addr) {
			cancel()
		}
	})
	return ctx, func() { probe.Stop(); cancel() }
}

// awaitReplacement asks until another coordinator than addr leads, or ctx ends.
func (f *leaderFinder) awaitReplacement(ctx context.Context, addr string) bool {
	t := time.NewTicker(f.times.probeEvery)
	defer t.Stop()
	for {
		f.mu.Lock()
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

// deposed says that another one leads, by its own word, and that addr did not say so of a term as
// high: a leader may be slow, and it may have several addresses.
func (r *findRound) deposed(addr string) bool {
	newTerm, claimed := r.leaderTerms[r.leader]
	oldTerm, leads := r.leaderTerms[addr]
	return claimed && r.leader != addr && (!leads || oldTerm < newTerm)
}

// move says that another coordinator says that it leads, in the place of one that does not answer.
func (f *leaderFinder) move(from, to string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == from || f.current == "" {
		f.current = to
	}
}

// suspect says that addr did not answer as a leader should.
func (f *leaderFinder) suspect(addr string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.current == addr {
		f.current = ""
	}
}

// hint says that addr does not lead and whom it takes for the leader, one that we may not have
// heard of. Whoever is asked next proves that it is a coordinator.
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

// runRound asks all coordinators at once. Of several that say they lead, the one of the
// highest term is right.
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

// majorityAmong says whether the replies are from most of the voters that one of them names.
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

// quorumFresh is how long a majority counts as up after it has answered.
const quorumFresh = 2 * time.Second

// MajorityUp says that most voters answered a recent search for the leader. If none of them leads,
// they are holding an election.
func (c *CoordinatorClient) MajorityUp() bool {
	c.finder.mu.Lock()
	defer c.finder.mu.Unlock()
	return time.Since(c.finder.majoritySeen) < quorumFresh
}

// learn adds the members that the leader names; seeds stay, they may be reachable when those are
// not.
func (f *leaderFinder) learn(members []string) {
	if len(members) == 0 {
		return
	}
	f.addrs = slices.Clone(f.seeds)
	for _, m := range members {
		if m != "" && !slices.Contains(f.addrs, m) && len(f.addrs) < findAddrsMax {
			f.addrs = append(f.addrs, m)
		}
	}
}

// pick gives the leader's address and those of the members that it names. When none of those that
// were asked leads, the one that knows best says who does: we may have been told of followers only.
// The terms of those who lead go into ready.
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
					timeout = time.After(t.grace)
				}
				best = a
			}
			if !a.s.Ready && (follower.s == nil || a.s.Term > follower.s.Term) {
				follower = a
			}
			if !anyReply && timeout == nil {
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

// addressesOf are those of the members that a coordinator names; one that is not
// formed names only itself.
func addressesOf(s *coordpb.StatusReply) (members []string) {
	if len(s.Servers) < 2 {
		return nil
	}
	for _, m := range s.Servers {
		members = append(members, m.Address)
	}
	return members
}
