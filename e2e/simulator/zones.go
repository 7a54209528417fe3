package simulator

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"minikv/e2e/internal/memnet"
)

// witnessZone has a coordinator, but gets no shards.
const witnessZone = "w"

// zonedLayout is a layout whose nodes have zones. Letter i of zones is the zone of node i, also for
// the nodes that are added later.
type zonedLayout struct {
	layout
	zones string
}

var zonedLayouts = []zonedLayout{
	{layout{5, 3, 1, "off"}, "abwab"}, {layout{5, 3, 1, "2+2"}, "abwab"},
	{layout{4, 3, 1, "off"}, "abwab"}, {layout{3, 3, 2, "off"}, "abwab"},
	{layout{4, 3, 1, "off"}, "abcab"},
	{layout{4, 3, 1, "off"}, "ababa"}, // zone a has most voters
}

// joinZone gives the machine the zone of the home site's node with the given index.
func (m *machine) joinZone(index int) {
	m.zone = string(m.plan.zones[index%len(m.plan.zones)])
	m.args = append(m.args, "--zone="+m.zone)
	if m.zone == witnessZone {
		m.args = append(m.args, "--volume-weight=0")
	}
}

var zoneLoss = disaster{
	"a zone that is lost right after an acknowledgement",
	func(s *sim) bool { return s.plan.has(zones) && s.claimedTolerance().Zones > 0 },
	(*sim).loseZone,
}

// loseZone writes through a zone whose uplink is thin, and destroys it as soon as the last write is
// acknowledged (I38). No loss is excused, because the other zones keep making progress.
func (s *sim) loseZone(rng *rand.Rand) {
	zone := pick(rng, []string{"a", "b"})
	doomed := filter(s.home.all(), func(m *machine) bool { return m.zone == zone })
	others := filter(s.home.all(), func(m *machine) bool { return m.zone != zone })
	thin := memnet.Link{ByteTime: pick(rng, []time.Duration{5 * time.Microsecond, 20 * time.Microsecond})}
	s.logf("fault", "zone %s sends a byte every %v", zone, thin.ByteTime)
	defer s.network.Disturb(func(from, to netip.Addr) memnet.Link {
		if hasAddress(doomed, from) && hasAddress(others, to) {
			return thin
		}
		return memnet.Link{}
	})()
	s.home.onlyGateway.Store(pick(rng, doomed))

	b := s.buckets[0]
	var acknowledged []string
	for _, key := range pickSome(rng, b.writableKeys(), 8) {
		size := pick(rng, []int{300, 3000, 30_000, 200_000, 200_000, 700_000})
		if b.putContent(key, content{seed: rng.Uint64(), size: size}).ok() {
			acknowledged = append(acknowledged, key)
		}
	}
	s.logf("fault", "zone %s is destroyed", zone)
	s.dataWasDestroyed = true
	for _, m := range doomed {
		m.cutPower()
		for _, d := range m.allDisks() {
			s.lose(d)
		}
	}
	s.home.onlyGateway.Store(nil)
	s.eventually(2*time.Minute, func() error {
		for _, key := range acknowledged {
			if r := s.home.read(http.MethodGet, b.name+"/"+key); !r.ok() {
				return fmt.Errorf("%s/%s was lost with zone %s (I38): %s", b.name, key, zone, r)
			}
		}
		return nil
	})
}

func hasAddress(machines []*machine, ip netip.Addr) bool {
	return slices.ContainsFunc(machines, func(m *machine) bool { return m.ip == ip })
}
