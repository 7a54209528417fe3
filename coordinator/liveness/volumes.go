package liveness

import (
	"sync"
	"time"

	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// volumesMax is the maximum number of volumes that are remembered.
const volumesMax = 4096

// HeardVolume is the latest heartbeat of a volume.
type HeardVolume struct {
	Node, Zone string
	At         time.Time
	Last       *coordpb.NodeVolume
	Broken     bool // the node has since reported that the volume's disk is out of use
}

// Volumes records when each volume last sent a heartbeat to this coordinator as the leader.
type Volumes struct {
	mu      sync.Mutex
	since   time.Time              // when this coordinator became the leader
	volumes map[string]HeardVolume // by volume ID
	broken  map[string]bool        // ids of volumes whose disk is out of use
	layout  *metapb.Layout         // a recent layout; nil if none was read in this term
}

// Begin marks the start of this coordinator's term as the leader. No volume counts as silent for
// longer than the term has lasted.
func (h *Volumes) Begin(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.since = now
	h.layout, h.broken = nil, nil
}

// Age returns the time since Begin.
func (h *Volumes) Age(now time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return now.Sub(h.since)
}

// Heard records the volumes and the failed disks in a node's heartbeat.
func (h *Volumes) Heard(r *coordpb.JoinRequest, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.volumes == nil {
		h.volumes = map[string]HeardVolume{}
	}
	for _, v := range r.Volumes {
		if _, known := h.volumes[string(v.Incarnation)]; known || len(h.volumes) < volumesMax {
			h.volumes[string(v.Incarnation)] = HeardVolume{Node: r.Node, Zone: r.Zone, At: now, Last: v}
		}
		delete(h.broken, string(v.Incarnation))
	}
	for _, d := range r.Info.GetDisks() {
		if d.Cause != "" && len(d.Volume) > 0 && len(h.broken) < volumesMax {
			if h.broken == nil {
				h.broken = map[string]bool{}
			}
			h.broken[string(d.Volume)] = true
		}
	}
}

// All returns the latest heartbeat of every known volume, in no particular order.
func (h *Volumes) All() []HeardVolume {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make([]HeardVolume, 0, len(h.volumes))
	for _, v := range h.volumes {
		out = append(out, v)
	}
	return out
}

// Layout returns the layout that Keep has cached in this term, or nil.
func (h *Volumes) Layout() *metapb.Layout {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.layout
}

// Keep caches a recently read layout for Layout.
func (h *Volumes) Keep(l *metapb.Layout) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.layout = l
}

// Silent returns the time since the volume's last heartbeat, or since Begin if that is later, and
// the last heartbeat itself.
func (h *Volumes) Silent(id []byte, now time.Time) (time.Duration, HeardVolume) {
	h.mu.Lock()
	defer h.mu.Unlock()
	v := h.volumes[string(id)]
	v.Broken = h.broken[string(id)]
	from := h.since
	if v.At.After(from) {
		from = v.At
	}
	return now.Sub(from), v
}
