package liveness

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/proto/coordpb"
)

// alternationsMin is how often a heartbeat of the first process must follow one of the second
// before both count as running. Once is not enough, because the last heartbeats of a process that
// has exited may arrive late.
const alternationsMin = 3

// Processes detects two running processes with the same coordinator or volume, which means that
// they use copies of one data directory. Each would vote and confirm blobs in the name of both.
type Processes struct {
	mu   sync.Mutex
	byID map[string]*holders // by the incarnation of a coordinator or volume
}

// holders records the processes that claim one coordinator or volume.
type holders struct {
	first, second process // second is zero if there is only one process
	alternations  int     // how often a heartbeat of first has followed one of second
	confirmed     bool
	at            time.Time // when both processes were last known to be running
}

type process struct {
	start     string // the ID of this run of the process
	name      string
	since, at time.Time // the times of the first and the latest heartbeat
	uptime    time.Duration
}

// Heard records a heartbeat. copied names another process with the same coordinator or volume,
// which may have exited by now. end is set if that process is certainly running, so that the sender
// must exit. detected is not nil if this heartbeat has just confirmed a pair of copies.
func (p *Processes) Heard(r *coordpb.JoinRequest, now time.Time) (copied string, end bool, detected *coordpb.Copies) {
	p.mu.Lock()
	defer p.mu.Unlock()
	self := process{
		start: string(r.Info.GetStart()), name: processName(r), since: now, at: now,
		uptime: time.Duration(r.Info.GetUptimeMs()) * time.Millisecond,
	}
	if self.start == "" {
		return "", false, nil // older releases send no start ID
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

// record records a heartbeat of p, and reports whether it has just confirmed that two processes are
// running.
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
			// A new leader receives heartbeats in any order, so the process with the longer uptime counts as
			// the first.
			h.first, h.second = h.second, h.first
		}
		return true
	case now.Sub(h.first.at) >= nodeSilent: // the first process has exited, and p replaces it
		*h = holders{first: p}
	case p.start == h.second.start:
		p.since = h.second.since
		h.second = p
		if h.confirmed {
			h.at = now
		}
	default:
		h.second = p
		h.alternations, h.confirmed = 0, false
	}
	return false
}

func (h *holders) copies() *coordpb.Copies {
	return &coordpb.Copies{First: h.first.name, Second: h.second.name}
}

// remove forgets a process that is shutting down cleanly.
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

// Copies returns the pairs of processes that were running with copies of one data directory within
// the last rivalForget.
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

// processName describes a process for messages. It includes the REST address, because two copies
// may have the same name and RPC address.
func processName(r *coordpb.JoinRequest) string {
	s := r.Node + " at " + r.Address
	if rest := r.Info.GetRest(); rest != "" {
		s += fmt.Sprintf(" (REST %s)", rest)
	}
	return s
}
