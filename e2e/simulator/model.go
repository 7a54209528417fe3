package simulator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// The reference model holds what clients were told. It shares no code with the store.
//
// Each bucket has one client, so the model is sequential. A write without an answer may take effect
// at any later time, so its key gets no further write until a read or an audit has shown the
// outcome. Concurrent writes to one key are the subject of contention.go.

// content is the data of an object.
type content struct {
	seed         uint64
	size         int
	compressible bool // it compresses well
	sseC         bool // it is encrypted with SSE-C
}

func (c content) bytes() []byte {
	b := make([]byte, c.size)
	var seed [32]byte
	copy(seed[:], fmt.Sprint(c.seed))
	if !c.compressible {
		_, _ = rand.NewChaCha8(seed).Read(b) // it never fails
		return b
	}
	for at := 0; at < len(b); {
		at += copy(b[at:], fmt.Sprintf("%d at %d %s\n", c.seed, at, strings.Repeat("-", 200)))
	}
	return b
}

// nullID is the ID of a version that was written without versioning.
const nullID = "null"

// version is a version of an object, or a delete marker.
type version struct {
	id       string // "": the client has not learned it
	serial   int    // of the write that has made it, which is in its metadata; 0: a delete marker
	tag      string
	hold     bool
	retained bool
}

func (v version) locked() bool { return v.hold || v.retained }

func (v version) String() string {
	text := fmt.Sprintf("#%d", v.serial)
	if v.serial == 0 {
		text = "marker"
	}
	for _, part := range []struct {
		is   bool
		text string
	}{{v.id != nullID, "@" + strings.TrimLeft(v.id, "0")}, {v.tag != "", " tag=" + v.tag}, {v.hold, " held"}, {v.retained, " retained"}} {
		if part.is {
			text += part.text
		}
	}
	return text
}

// chain is the versions of a key, with the newest first. It is never changed in place.
type chain []version

// current returns the serial number of the key's object; 0 if it has none.
func (c chain) current() int {
	if len(c) == 0 {
		return 0
	}
	return c[0].serial
}

// matches reports whether the store may show these versions for c.
func (c chain) matches(shown chain) bool {
	return slices.EqualFunc(c, shown, func(v, s version) bool {
		if v.id == "" {
			v.id = s.id
		}
		return v == s
	})
}

// mirrors reports whether c has the current object of source, with its tag and at least its locks.
func (c chain) mirrors(source chain) bool {
	if c.current() == 0 || c.current() != source.current() {
		return c.current() == source.current()
	}
	return c[0].tag == source[0].tag && (c[0].hold || !source[0].hold) && (c[0].retained || !source[0].retained)
}

func (c chain) has(id string) bool { return len(c.without(id)) < len(c) }

func (c chain) without(id string) chain { return filter(c, func(v version) bool { return v.id != id }) }

func (c chain) with(i int, v version) chain {
	c = slices.Clone(c)
	c[i] = v
	return c
}

// versioning is the state of a bucket, as S3 names it.
type versioning string

const (
	unversioned versioning = ""
	enabled     versioning = "Enabled"
	suspended   versioning = "Suspended"
)

// put returns the versions after a write of an object or a delete marker.
func (mode versioning) put(c chain, v version) chain {
	if mode != enabled {
		v.id, c = nullID, c.without(nullID)
	}
	return append(chain{v}, c...)
}

// change is an entry of the change feed.
type change struct {
	kind string
	size int // of a new object
}

// effect is what a write does to one key.
type effect struct {
	key     string
	after   chain
	changes []change
}

// inDoubtWrite is a write that has got no answer. All its effects happen, or none does.
type inDoubtWrite struct {
	effects []effect
}

func (d *inDoubtWrite) effectOn(key string) effect {
	return d.effects[slices.IndexFunc(d.effects, func(e effect) bool { return e.key == key })]
}

// state is the versions of all keys of a bucket.
type state map[string]chain

// model is the reference model of one bucket.
type model struct {
	mode            versioning
	keys            state
	inDoubt         map[string]*inDoubtWrite // by key
	changes         map[string][]change      // by key, since the feed was last checked
	contents        map[int]content          // by serial number, of every write that was sent
	possibleSerials map[string][]int         // the serial numbers that each key may have had at any time
}

func newModel() model {
	return model{keys: state{}, inDoubt: map[string]*inDoubtWrite{}, changes: map[string][]change{}, contents: map[int]content{}, possibleSerials: map[string][]int{}}
}

// newSerial registers the content of a write.
func (m *model) newSerial(c content) int {
	m.contents[len(m.contents)+1] = c
	return len(m.contents)
}

// apply records a write that has taken effect.
func (m *model) apply(effects []effect) {
	for _, e := range effects {
		m.set(e.key, e.after)
		m.changes[e.key] = append(m.changes[e.key], e.changes...)
		delete(m.inDoubt, e.key)
	}
}

// recordInDoubt records a write that may take effect.
func (m *model) recordInDoubt(effects []effect) {
	d := &inDoubtWrite{effects}
	for _, e := range effects {
		m.inDoubt[e.key] = d
		m.remember(e.key, e.after)
	}
}

func (m *model) set(key string, c chain) {
	m.keys[key] = c
	if len(c) == 0 {
		delete(m.keys, key)
	}
	m.remember(key, c)
}

func (m *model) remember(key string, c chain) {
	for _, v := range c {
		if !slices.Contains(m.possibleSerials[key], v.serial) {
			m.possibleSerials[key] = append(m.possibleSerials[key], v.serial)
		}
	}
}

// mayShow reports whether a read of a key may find the object with a serial number, or none for 0.
func (m *model) mayShow(key string, serial int) bool {
	d := m.inDoubt[key]
	return m.keys[key].current() == serial || d != nil && d.effectOn(key).after.current() == serial
}

// reconcile compares the model with all that a store shows once no write is on its way any more,
// and learns the outcomes of the writes in doubt.
func (m *model) reconcile(shown state) error {
	for _, key := range slices.Sorted(maps.Keys(m.inDoubt)) {
		d := m.inDoubt[key]
		if d == nil {
			continue // it was settled with another key
		}
		if !slices.ContainsFunc(d.effects, func(e effect) bool { return !e.after.matches(shown[e.key]) }) {
			m.apply(d.effects)
		}
	}
	for _, key := range keysOf(m.keys, shown) {
		if !m.keys[key].matches(shown[key]) {
			other := ""
			if d := m.inDoubt[key]; d != nil {
				other = fmt.Sprintf(", or after a write without an answer %v", d.effectOn(key).after)
			}
			return fmt.Errorf("%s has %v, but should have %v%s", key, shown[key], m.keys[key], other)
		}
	}
	m.adopt(shown)
	return nil
}

// adopt makes the model what a store shows.
func (m *model) adopt(shown state) {
	clear(m.keys)
	clear(m.inDoubt)
	for key, c := range shown {
		m.set(key, c)
	}
}

// checkEverWritten is all that holds after a loss of metadata: no key has an object that it never
// had.
func (m *model) checkEverWritten(shown state) error {
	for key, c := range shown {
		for _, v := range c {
			if v.serial != 0 && !slices.Contains(m.possibleSerials[key], v.serial) {
				return fmt.Errorf("%s has %v, which was never written to it", key, v)
			}
		}
	}
	return nil
}

// usage returns the number of objects in all versions, and their size.
func (m *model) usage() (objects, bytes uint64) {
	for _, c := range m.keys {
		for _, v := range c {
			if v.serial != 0 {
				objects, bytes = objects+1, bytes+uint64(m.contents[v.serial].size)
			}
		}
	}
	return objects, bytes
}

// keysOf returns the keys that any of the maps has, in order.
func keysOf[M ~map[string]V, V any](all ...M) (keys []string) {
	for _, m := range all {
		keys = slices.AppendSeq(keys, maps.Keys(m))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
