package transfer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// record says what transfers have written to a bucket of the target, where no mark can: its
// settings, delete markers, and properties that were updated after the copy. If an entry is lost,
// the thing counts as changed by a client: it is left alone, and a difference is reported.
type record struct {
	mu       sync.Mutex
	source   string // of the settings; "" if the bucket was in use before the first transfer
	settings map[string]appliedSetting
	facts    map[string]fact // about objects
	clock    int
	dirty    bool
}

// appliedSetting is a setting that a transfer wrote, as digests of canonical documents.
type appliedSetting struct {
	Want    string `json:"want,omitempty"` // what the source had
	Here    string `json:"here,omitempty"` // what the target made of it
	Interim bool   `json:"interim,omitempty"`
}

type fact struct {
	value string
	clock int
}

// Kinds of facts, besides the codes of properties.
const (
	factETag   = "etag"   // of a copy, if its mark could not predict it
	factMark   = "mark"   // that did not fit into the metadata
	factMarker = "marker" // the source of a delete marker
)

const (
	factsMax      = 1 << 20   // in memory, about 100 MiB
	factsBytesMax = 200 << 10 // stored, about 8,000 facts: a bucket's document has at most 256 KiB
)

// storedRecord is the format of a record.
type storedRecord struct {
	Source   string                    `json:"source,omitempty"`
	Settings map[string]appliedSetting `json:"settings,omitempty"`
	Facts    []string                  `json:"facts,omitempty"` // KEY=VALUE, newest first
}

// parseRecord returns an empty record for a text that it cannot read.
func parseRecord(text []byte) *record {
	var s storedRecord
	if json.Unmarshal(text, &s) != nil {
		s = storedRecord{}
	}
	rec := &record{source: s.Source, settings: map[string]appliedSetting{}, facts: map[string]fact{}, clock: len(s.Facts)}
	maps.Copy(rec.settings, s.Settings)
	for i, f := range s.Facts {
		key, value, _ := strings.Cut(f, "=")
		rec.facts[key] = fact{value, len(s.Facts) - i}
	}
	return rec
}

func (rec *record) text() ([]byte, error) {
	s, size := storedRecord{Source: rec.source, Settings: rec.settings}, 0
	newest := slices.SortedFunc(maps.Keys(rec.facts), func(a, b string) int { return cmp.Compare(rec.facts[b].clock, rec.facts[a].clock) })
	for _, key := range newest {
		f := key + "=" + rec.facts[key].value
		if size += len(f) + len(`"",`) + len(`\u0026`)*strings.Count(f, "&"); size > factsBytesMax {
			break
		}
		s.Facts = append(s.Facts, f)
	}
	return json.Marshal(s)
}

func factKey(key, version, kind string) string {
	sum := sha256.Sum256([]byte(key + "\x00" + version + "\x00" + kind))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// recall returns a fact about a version of a key. A nil record knows none.
func (rec *record) recall(key, version, kind string) (value string, known bool) {
	if rec == nil {
		return "", false
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	f, known := rec.facts[factKey(key, version, kind)]
	return f.value, known
}

func (rec *record) remember(key, version, kind, value string) {
	if rec == nil {
		return
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if len(rec.facts) >= factsMax {
		maps.DeleteFunc(rec.facts, func(_ string, f fact) bool { return f.clock < rec.clock-factsMax/2 })
	}
	rec.clock++
	rec.facts[factKey(key, version, kind)], rec.dirty = fact{value, rec.clock}, true
}

// saveTimeout bounds the saving of a record, which goes on when the run is interrupted.
const saveTimeout = 10 * time.Second

// flushRecord stores the record of a bucket if it has changed. No pass may be running.
func (r *run) flushRecord(ctx context.Context, p *pair) {
	to, ok := r.to.(propertyStore)
	if !ok || p.record == nil || !p.record.dirty {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
	text, err := p.record.text()
	if err == nil {
		err = to.saveRecord(ctx, p.to, text)
	}
	p.record.dirty = err != nil
	if err != nil {
		r.note("%s: cannot record what was copied, so a later run will report changed settings instead of updating them: %s", p.to, Plain(err))
	}
}
