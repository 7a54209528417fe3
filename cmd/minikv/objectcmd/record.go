package objectcmd

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// recordAgeMax is how long the record of a sync that is not repeated stays in the cache.
const recordAgeMax = 90 * 24 * time.Hour

// record remembers which states of sources and targets a sync has found or made equal, so that the
// next one need not read them. It is only a cache: without it, a sync reads or copies more.
//
// Its file is a sequence of match values. The methods of a nil record do nothing.
type record struct {
	path string

	mu      sync.Mutex
	matches map[match]bool // true if this run has used it
}

// match is a digest of the names and states of a source and its target.
type match [16]byte

func matchOf(item *Result, target state) match {
	from := item.seen
	if !item.Target.isLocal() {
		target.modified = time.Time{} // The response to a write does not have it.
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %s %s", item.Source, item.Target, from.identity(), target.identity()))
	return match(sum[:len(match{})])
}

func (s state) identity() string {
	return fmt.Sprint(s.size, s.modified.UnixNano(), s.changed.UnixNano(), s.id, s.etag)
}

// openRecord reads the record of a sync. It returns nil if the user has no cache directory.
func (s *Store) openRecord(c *Copy) *record {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil
	}
	name := sha256.New()
	fmt.Fprintln(name, s.client.Endpoint(""))
	for _, p := range []Path{c.Sources[0], c.Target} {
		if absolute, err := filepath.Abs(p.Key); err == nil && p.isLocal() {
			p.Key = absolute
		}
		fmt.Fprintf(name, "%q", p)
	}
	for _, r := range c.Filter.rules {
		fmt.Fprintf(name, "%q%t", r.pattern, r.include)
	}
	r := &record{path: filepath.Join(cache, "minikv", "sync", fmt.Sprintf("%x", name.Sum(nil))), matches: map[match]bool{}}
	content, _ := os.ReadFile(r.path) // An unreadable record is an empty one.
	for m := range slices.Chunk(content, len(match{})) {
		if len(m) == len(match{}) {
			r.matches[match(m)] = false
		}
	}
	return r
}

func (r *record) has(item *Result, target state) bool {
	if r == nil {
		return false
	}
	m := matchOf(item, target)
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.matches[m]
	if known {
		r.matches[m] = true
	}
	return known
}

func (r *record) add(item *Result, target state) {
	if r == nil {
		return
	}
	m := matchOf(item, target)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.matches[m] = true
}

// save writes the record. After a complete run, it leaves out the matches that were not used.
func (r *record) save(isComplete bool) error {
	if r == nil || len(r.matches) == 0 {
		return nil
	}
	var content []byte
	for m, used := range r.matches {
		if used || !isComplete {
			content = append(content, m[:]...)
		}
	}
	dir := filepath.Dir(r.path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	// A torn write only loses matches.
	return errors.Join(os.WriteFile(r.path, content, 0o600), removeOldRecords(dir))
}

func removeOldRecords(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > recordAgeMax {
			_ = os.Remove(filepath.Join(dir, e.Name())) // Another sync may have removed it.
		}
	}
	return err
}
