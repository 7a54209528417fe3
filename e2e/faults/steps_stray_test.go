//go:build e2e

package faults

import (
	"time"

	"minikv/e2e/harness"
)

// stray is a write attempt that got no response. It may take effect at most once for as long as a
// gateway still processes it, even after later attempts were acknowledged (I3).
type stray struct {
	v  content
	at time.Time
}

// strayMax is longer than the time for which a gateway retries a command after its client has
// disconnected.
const strayMax = 30 * time.Second

// recordStray records a write attempt as a stray if err leaves its outcome unknown. It returns err.
func (r *faultRun) recordStray(key string, v content, err error) error {
	if st, _ := harness.Status(err); err != nil && (st == 0 || st >= 500) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.strays[key] = append(r.strays[key], stray{v, time.Now()})
	}
	return err
}

// strayContents returns the contents that stray writes may still give the key.
func (r *faultRun) strayContents(key string) (all []content) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.strays[key] {
		if time.Since(s.at) < strayMax {
			all = append(all, s.v)
		}
	}
	return all
}

func (r *faultRun) hasStrays() bool {
	for _, key := range r.keys() {
		if len(r.strayContents(key)) > 0 {
			return true
		}
	}
	return false
}

// claim reserves a key for one client of a load. Script steps do not write such keys, so that
// client always knows the key's last value.
func (r *faultRun) claim(key string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loadKeys[key] = true
	return key
}

// unclaimedKeys returns the keys that no client of a load has reserved.
func (r *faultRun) unclaimedKeys() (keys []string) {
	for _, key := range r.keys() {
		r.mu.Lock()
		if !r.loadKeys[key] {
			keys = append(keys, key)
		}
		r.mu.Unlock()
	}
	return keys
}
