package history

import (
	"fmt"
	"slices"
	"strings"
)

// KeysMax is the largest number of keys in a bucket under test. It is small because the checker
// copies and compares whole states.
const KeysMax = 16

// Kind is the type of an operation.
type Kind uint8

// These are the kinds of operation.
const (
	Get Kind = iota + 1
	Head
	Put
	Delete
	Copy
	Move
	List
	Batch
)

var kindNames = [...]string{Get: "GET", Head: "HEAD", Put: "PUT", Delete: "DELETE", Copy: "COPY", Move: "MOVE", List: "LIST", Batch: "BATCH"}

func (k Kind) String() string { return kindNames[k] }

func (k Kind) writes() bool { return k == Put || k == Delete || k == Copy || k == Move || k == Batch }

// Value identifies the data that a put writes. Zero means that the key is absent. Body returns the
// bytes of a value.
type Value uint32

// Foreign stands for a body or an ETag that no put of this history wrote. No state of the model
// holds it, so reading it fails the check.
const Foreign Value = 1<<32 - 1

// When is a precondition of a put or delete.
type When uint8

// These are the preconditions.
const (
	Always   When = iota
	IfAbsent      // If-None-Match: *
	IfMatch       // If-Match: the ETag of Op.Match
)

// Op is a client's request. Keys are indexes into History.Keys.
type Op struct {
	Kind  Kind
	Key   int
	From  int   // the source key of a Copy or Move
	Value Value // the value that a Put writes
	When  When  // the precondition of a Put or Delete
	Match Value // the value that IfMatch expects
	Ops   []Op  // the Get, Put, Delete and Move operations of a Batch

	Prefix, After string // the range of a List
	Limit         int    // the most keys that a List returns
}

// Outcome classifies the response to an operation.
type Outcome uint8

// These are the outcomes.
const (
	Unknown Outcome = iota // no response, or an error that leaves the effect open
	Done                   // the operation succeeded
	// Absent means that the key of a read or an If-Match, or the source of a copy or move, does not
	// exist.
	Absent
	Precondition // a precondition failed, and nothing was done
	// Refused means that nothing was done, for a reason that is unrelated to the bucket's state.
	Refused
)

var outcomeNames = [...]string{"unknown", "done", "absent", "precondition", "refused"}

func (o Outcome) String() string { return outcomeNames[o] }

// Result is the response that the client received.
type Result struct {
	Outcome Outcome
	Value   Value  // the value that a Get or Head read
	Items   []Item // the page that a List returned
	More    bool   // whether a List has further pages
	// Results holds the results of the operations of a Batch.
	Results []Result
	// Found says whether the key of a delete in a batch existed.
	Found Found
}

// Found says whether a key existed, or that the response did not say.
type Found uint8

// These are the values of Found.
const (
	NotTold Found = iota
	Yes
	No
)

// Item is one entry in a page of a listing.
type Item struct {
	Key   int
	Value Value
}

// Entry is one operation of a history. Call and Return are in nanoseconds since the start of the
// history.
type Entry struct {
	Client       int
	Op           Op
	Result       Result
	Call, Return int64
}

// History holds the operations of all clients, in no particular order. None of its keys existed at
// its start.
type History struct {
	Keys    []string // sorted
	Entries []Entry
}

// Stats counts the operations of each kind. The arrays are indexed by Outcome.
func (h *History) Stats() map[Kind][5]int {
	stats := map[Kind][5]int{}
	for i := range h.Entries {
		e := &h.Entries[i]
		s := stats[e.Op.Kind]
		s[e.Result.Outcome]++
		stats[e.Op.Kind] = s
	}
	return stats
}

// Acknowledged returns the number of operations whose result reveals something about the bucket's
// state.
func (h *History) Acknowledged() int {
	n := 0
	for i := range h.Entries {
		if o := h.Entries[i].Result.Outcome; o != Unknown && o != Refused {
			n++
		}
	}
	return n
}

// touches calls visit with each key the operation reads or writes.
func (o *Op) touches(keys []string, visit func(key int)) {
	switch o.Kind {
	case List:
		for i, k := range keys {
			if o.inListRange(k) {
				visit(i)
			}
		}
	case Batch:
		for i := range o.Ops {
			o.Ops[i].touches(keys, visit)
		}
	case Copy, Move:
		visit(o.From)
		visit(o.Key)
	default:
		visit(o.Key)
	}
}

// inListRange reports whether key belongs on the page of a List or on a later page.
func (o *Op) inListRange(key string) bool { return strings.HasPrefix(key, o.Prefix) && key > o.After }

func (o *Op) describe(keys []string) string {
	var b strings.Builder
	b.WriteString(o.Kind.String())
	switch o.Kind {
	case List:
		fmt.Fprintf(&b, " prefix=%q after=%q limit=%d", o.Prefix, o.After, o.Limit)
		return b.String()
	case Batch:
		parts := make([]string, len(o.Ops))
		for i := range o.Ops {
			parts[i] = o.Ops[i].describe(keys)
		}
		return "BATCH[" + strings.Join(parts, "; ") + "]"
	case Copy, Move:
		fmt.Fprintf(&b, " %s ->", keys[o.From])
	}
	b.WriteString(" " + keys[o.Key])
	if o.Kind == Put {
		fmt.Fprintf(&b, "=%d", o.Value)
	}
	switch o.When {
	case IfAbsent:
		b.WriteString(" if absent")
	case IfMatch:
		fmt.Fprintf(&b, " if %d", o.Match)
	}
	return b.String()
}

func (r *Result) describe(kind Kind, keys []string) string {
	if r.Outcome != Done {
		return r.Outcome.String()
	}
	switch kind {
	case Get, Head:
		return fmt.Sprint(r.Value)
	case List:
		parts := make([]string, len(r.Items))
		for i, it := range r.Items {
			parts[i] = fmt.Sprintf("%s=%d", keys[it.Key], it.Value)
		}
		if r.More {
			parts = append(parts, "...")
		}
		return "[" + strings.Join(parts, " ") + "]"
	case Batch:
		parts := make([]string, len(r.Results))
		for i := range r.Results {
			parts[i] = fmt.Sprintf("%v:%d", r.Results[i].Outcome, r.Results[i].Value)
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return "done"
}

// isSingleKeyWrite reports whether the operation writes one key and reads no other.
func (o *Op) isSingleKeyWrite() bool { return o.Kind == Put || o.Kind == Delete }

// writtenValues returns the values that the operation writes if it succeeds.
func (o *Op) writtenValues() []Value {
	switch o.Kind {
	case Put:
		return []Value{o.Value}
	case Batch:
		var vs []Value
		for i := range o.Ops {
			vs = append(vs, o.Ops[i].writtenValues()...)
		}
		return vs
	}
	return nil
}

// observedValues returns the values that a successful operation proves to have been in the store.
func (e *Entry) observedValues() []Value {
	r, o := &e.Result, &e.Op
	if r.Outcome != Done {
		return nil
	}
	switch o.Kind {
	case Get, Head:
		return []Value{r.Value}
	case Put, Delete:
		if o.When == IfMatch {
			return []Value{o.Match}
		}
	case List:
		vs := make([]Value, len(r.Items))
		for i, it := range r.Items {
			vs[i] = it.Value
		}
		return vs
	case Batch:
		var vs []Value
		for i := range o.Ops {
			if i < len(r.Results) {
				vs = append(vs, (&Entry{Op: o.Ops[i], Result: r.Results[i]}).observedValues()...)
			}
		}
		own := o.writtenValues()
		return slices.DeleteFunc(vs, func(v Value) bool { return slices.Contains(own, v) })
	}
	return nil
}
