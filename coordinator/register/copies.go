package register

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/proto/coordpb"
)

// alternationsMin is how often the first of two processes must be heard after the second one, which
// was heard in between, until it is sure that both live: the last words of one that has ended may
// come late.
const alternationsMin = 3

// Processes are those that tell of themselves, by what only one of them can have: a coordinator or
// a volume. Two that have the same one run with copies of one data directory. Each would vote, and
// confirm blobs, in the name of both.
type Processes struct {
	mu   sync.Mutex
	byID map[string]*holders // by incarnation
}

// holders are who has a coordinator or a volume.
type holders struct {
	first, second process // the second is zero if there is none
	alternations  int     // of the first, after the second
	confirmed     bool
	at            time.Time // when both were last known to live
}

type process struct {
	start     string // the id of its start
	name      string
	since, at time.Time // first and last heard
	uptime    time.Duration
}

// Heard takes in a Join. copied names another process with the same coordinator or volume, which
// may have ended; end says that it has not. begun is set when that has just become known.
func (p *Processes) Heard(r *coordpb.JoinRequest, now time.Time) (copied string, end bool, detected *coordpb.Copies) {
	p.mu.Lock()
	defer p.mu.Unlock()
	self := process{start: string(r.Info.GetStart()), name: processName(r), since: now, at: now, uptime: time.Duration(r.Info.GetUptimeMs()) * time.Millisecond}
	if self.start == "" {
		return "", false, nil // a program of before
	}
	if r.Info.GetLeaving() {
		p.remove(self.start)
		return "", false, nil
	}
	if p.byID == nil {
		p.byID = map[string]*holders{}
	}
	ids := []string{r.Info.GetCoordinator()}
	for _, v := range r.Volumes {
		ids = append(ids, string(v.Incarnation))
	}
	for _, id := range ids {
		if id == "" {
			continue
		}
		h := p.byID[id]
		if h == nil {
			maps.DeleteFunc(p.byID, func(_ string, h *holders) bool { return now.Sub(h.first.at) > nodeForget })
			if len(p.byID) >= 2*nodesMax {
				continue
			}
			h = &holders{}
			p.byID[id] = h
		}
		if h.record(self, now) {
			detected = h.copies()
		}
		if h.second.start == self.start && !h.at.IsZero() && now.Sub(h.at) < rivalForget {
			copied, end = h.first.name, end || h.confirmed
		}
	}
	return copied, end, detected
}

// record says whether it has just become sure that there are two.
func (h *holders) record(p process, now time.Time) bool {
	switch {
	case p.start == h.first.start:
		if h.second.at.After(h.first.at) {
			h.alternations++
		}
		p.since = h.first.since
		h.first = p
		if h.confirmed || h.alternations < alternationsMin {
			return false
		}
		h.confirmed, h.at = true, now
		if h.second.since.Sub(h.first.since) < nodeSilent && h.second.uptime > h.first.uptime {
			h.first, h.second = h.second, h.first // a new leader hears them in any order
		}
		return true
	case now.Sub(h.first.at) >= nodeSilent: // it takes the place of one that has ended
		*h = holders{first: p}
	case p.start == h.second.start:
		p.since = h.second.since
		h.second = p
		if h.confirmed {
			h.at = now
		}
	default:
		h.second, h.alternations, h.confirmed = p, 0, false
	}
	return false
}

func (h *holders) copies() *coordpb.Copies {
	return &coordpb.Copies{First: h.first.name, Second: h.second.name}
}

// remove forgets a process that ends in good order.
func (p *Processes) remove(start string) {
	for id, h := range p.byID {
		switch start {
		case h.first.start:
			delete(p.byID, id)
		case h.second.start:
			h.alternations, h.confirmed = 0, false
		}
	}
}

// Copies are those that were known to live of late.
func (p *Processes) Copies(now time.Time) (all []*coordpb.Copies) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range p.byID {
		if h.second.start != "" && !h.at.IsZero() && now.Sub(h.at) < rivalForget {
			all = append(all, h.copies())
		}
	}
	slices.SortFunc(all, func(a, b *coordpb.Copies) int { return strings.Compare(a.First+a.Second, b.First+b.Second) })
	return slices.CompactFunc(all, func(a, b *coordpb.Copies) bool { return a.First == b.First && a.Second == b.Second })
}

// processName tells processes apart for people: two may have the same name and RPC address.
func processName(r *coordpb.JoinRequest) string {
	s := r.Node + " at " + r.Address
	if rest := r.Info.GetRest(); rest != "" {
		s += fmt.Sprintf(" (REST %s)", rest)
	}
	return s
}
