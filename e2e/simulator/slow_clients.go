package simulator

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"minikv/internal/telemetry"
)

const (
	phonesBucket = "phones"
	phoneClients = 16
	// phonesBudget is so small that the phones of one gateway need the spool.
	phonesBudget = "16MiB"
	// phoneStream selects the random numbers for phones, so that they leave the rest of a run alone.
	phoneStream = 34

	countSpooledUpload = "checked: slow uploads that waited in the spool"
)

// drawSlowClients enables the feature in a quarter of the runs whose links and disks are fast.
func (p *plan) drawSlowClients(seed uint64) {
	p.phoneRand = rand.New(rand.NewPCG(seed, phoneStream))
	p.features[slowClients] = p.phoneRand.IntN(4) == 0 && !p.has(slow) && !p.has(nearlyFull)
}

// trickle is a body that a client sends or receives at a rate, after a first burst.
type trickle struct {
	r                io.Reader
	burst, perSecond int
}

func (t *trickle) Read(p []byte) (int, error) {
	if t.burst == 0 {
		time.Sleep(time.Second)
		t.burst = t.perSecond
	}
	n, err := t.r.Read(p[:min(len(p), t.burst)])
	t.burst -= n
	return n, err
}

// phone is a client on a slow link. It uploads an object and downloads it again.
type phone struct {
	key          string
	content      content
	speed        trickle
	acknowledged bool
}

// phones are the slow clients of one gateway in a storm. The model does not track their bucket.
type phones struct {
	*sim
	via *machine
	all []*phone // empty if the run has none
}

// newPhones must be called while no faults are injected.
func (s *sim) newPhones() *phones {
	p := &phones{sim: s}
	if !s.plan.has(slowClients) {
		return p
	}
	if !s.home.send(request{method: http.MethodHead, target: phonesBucket}).ok() {
		s.home.mustSend(request{method: http.MethodPut, target: phonesBucket})
	}
	rng := s.plan.phoneRand
	p.via = pick(rng, s.home.all())
	for i := range phoneClients {
		p.all = append(p.all, &phone{
			key: fmt.Sprint(phonesBucket, "/", i), content: content{seed: rng.Uint64(), size: 500<<10 + rng.IntN(300<<10)},
			speed: trickle{burst: rng.IntN(500 << 10), perSecond: (32 + rng.IntN(64)) << 10},
		})
	}
	return p
}

func (p *phones) run() {
	var clients sync.WaitGroup
	for _, c := range p.all {
		clients.Go(func() {
			want := c.content.bytes()
			if c.acknowledged = p.send(c, http.MethodPut, want).ok(); !c.acknowledged {
				return
			}
			if r := p.send(c, http.MethodGet, nil); r.ok() && !bytes.Equal(r.body, want) {
				p.failf("a slow download of %s returns wrong bytes", c.key)
			}
		})
	}
	if len(p.all) > 0 {
		time.Sleep(3 * time.Second)
		p.countSpool()
	}
	clients.Wait()
}

func (p *phones) send(c *phone, method string, body []byte) *response {
	r := p.home.send(request{method: method, target: c.key, body: body, via: p.via, patient: true, speed: &c.speed})
	p.logf(phonesBucket, "%s %s at %s: %s", method, c.key, p.via.name, r)
	return r
}

func (p *phones) countSpool() {
	r := p.home.exchange(request{method: http.MethodGet, target: "metrics", rest: true, via: p.via})
	if r.ok() && !bytes.Contains(r.body, []byte("\n"+telemetry.GatewaySpoolBytes.Name+" 0\n")) {
		p.count(countSpooledUpload)
	}
}

// audit reads the acknowledged objects, and frees their data. It must be called while no faults are
// injected.
func (p *phones) audit() {
	if len(p.all) == 0 {
		return
	}
	for _, c := range p.all {
		if c.acknowledged && !bytes.Equal(p.home.mustSend(request{method: http.MethodGet, target: c.key}).body, c.content.bytes()) {
			p.failf("%s, which a slow client has uploaded, has wrong bytes", c.key)
		}
	}
	p.emptyBucket(phonesBucket)
}
