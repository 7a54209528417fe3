package register

import (
	"sync"
	"time"

	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// volumesMax bounds what is remembered.
const volumesMax = 4096

// HeardVolume is what was last heard of a volume.
type HeardVolume struct {
	Node, Zone string
	At         time.Time
	Last       *coordpb.NodeVolume
	Broken     bool // its node has since reported that its disk is out of use
}

// Volumes remembers when volumes were heard of, while this coordinator leads.
type Volumes struct {
	mu      sync.Mutex
	since   time.Time              // this coordinator leads since then
	volumes map[string]HeardVolume // by id
	broken  map[string]bool        // ids of volumes whose disk is out of use
	layout  *metapb.Layout         // as of a moment ago; nil: not read yet in this term
}

// Begin starts a term: nobody was silent for longer than the term lasts.
func (h *Volumes) Begin(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.since, h.layout, h.broken = now, nil, nil
}

// Age is how long the term lasts.
func (h *Volumes) Age(now time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return now.Sub(h.since)
}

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

func (h *Volumes) All() []HeardVolume {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make([]HeardVolume, 0, len(h.volumes))
	for _, v := range h.volumes {
		out = append(out, v)
	}
	return out
}

func (h *Volumes) Layout() *metapb.Layout {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.layout
}

func (h *Volumes) Keep(l *metapb.Layout) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.layout = l
}

// Silent is for how long a volume was not heard of.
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
