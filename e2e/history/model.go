package history

// bucket is what the keys hold; 0 is absence.
type bucket [KeysMax]Value

// state of the model. Comparable.
//
// marked are the keys on which open writes were just put in; the next operation must tell
// each of them from its absence. before holds what those keys held before the last such
// write, and 0 for all others.
type state struct {
	current, before bucket
	marked          uint16 // set of keys
	pendingApplied  int    // how many open writes took effect
	ended           bool   // only open writes remain, and nobody can tell whether they happened
}

// role of an event in a linearization.
type role uint8

const (
	answered  role = iota // its result is known
	observed              // it surely took effect; its result is not known
	pending               // it may take effect, or never
	endMarker             // marks the end of the history
)

// event is a porcupine input.
type event struct {
	keys   []string
	op     *Op
	result *Result
	role   role
}

// step is the model's transition.
func step(s state, e *event) (bool, state) {
	switch {
	case s.ended:
		return e.role == pending, s
	case e.role == endMarker:
		return s.marked == 0, state{current: s.current, ended: true}
	}
	ok, next := e.apply(s.current)
	if !ok || e.role == pending && next == s.current { // an open write without effect comes as well at the end
		return false, s
	}
	if e.role == pending && e.op.isSingleKeyWrite() {
		return s.mark(e, next)
	}
	for k := 0; s.marked>>k != 0; k++ {
		if s.marked>>k&1 != 0 && !e.distinguishes(s.current, next, s.without(k)) {
			return false, s
		}
	}
	return true, state{current: next}
}

// mark puts an open single-key write in. Such writes commute across keys, so they come in the order
// of their keys; of two on one key, the second must tell the first.
func (s state) mark(e *event, next bucket) (bool, state) {
	k := e.op.Key
	if s.marked>>(k+1) != 0 || s.marked>>k&1 != 0 && !e.distinguishes(s.current, next, s.without(k)) {
		return false, s
	}
	s.before[k] = s.current[k]
	s.current = next
	s.marked |= 1 << k
	return true, s
}

// without is the bucket as it were without the last open write to the marked key.
func (s state) without(key int) bucket {
	s.current[key] = s.before[key]
	return s.current
}

// distinguishes says whether the event, which leads from at to next, would have gone otherwise from
// other: failed, or written something else.
func (e *event) distinguishes(at, next, other bucket) bool {
	ok, then := e.apply(other)
	if !ok {
		return true
	}
	for i := range next {
		untouched := next[i] == at[i] && then[i] == other[i]
		if !untouched && next[i] != then[i] {
			return true
		}
	}
	return false
}

// apply says whether the event is possible in b, and what b is then.
func (e *event) apply(b bucket) (bool, bucket) {
	switch e.role {
	case pending:
		_, b = e.op.execute(b)
		return true, b
	case observed:
		o, next := e.op.execute(b)
		return o == Done, next
	}
	return e.op.checkResult(b, e.result, e.keys)
}

// execute carries a write out as the store must.
func (o *Op) execute(b bucket) (Outcome, bucket) {
	if o.Kind == Batch {
		next := b
		for i := range o.Ops {
			var out Outcome
			if out, next = o.Ops[i].execute(next); out != Done {
				return out, b
			}
		}
		return Done, next
	}
	if (o.Kind == Copy || o.Kind == Move) && b[o.From] == 0 {
		return Absent, b
	}
	switch {
	case o.When == IfAbsent && b[o.Key] != 0:
		return Precondition, b
	case o.When == IfMatch && b[o.Key] == 0:
		return Absent, b
	case o.When == IfMatch && b[o.Key] != o.Match:
		return Precondition, b
	}
	switch o.Kind {
	case Put:
		b[o.Key] = o.Value
	case Delete:
		b[o.Key] = 0
	case Copy:
		b[o.Key] = b[o.From]
	case Move:
		b[o.Key], b[o.From] = b[o.From], 0
	}
	return Done, b
}

// checkResult says whether the store, holding b, may have answered so.
func (o *Op) checkResult(b bucket, r *Result, keys []string) (bool, bucket) {
	switch o.Kind {
	case Get, Head:
		if b[o.Key] == 0 {
			return r.Outcome == Absent, b
		}
		return r.Outcome == Done && r.Value == b[o.Key], b
	case List:
		return r.Outcome == Done && o.checkPage(b, r, keys), b
	case Batch:
		return o.checkBatchResult(b, r, keys)
	}
	out, next := o.execute(b)
	return out == r.Outcome, next
}

// checkBatchResult checks each operation's result in the state that those before it left.
func (o *Op) checkBatchResult(b bucket, r *Result, keys []string) (bool, bucket) {
	out, next := o.execute(b)
	if r.Outcome != Done {
		return out != Done, b
	}
	if out != Done || len(r.Results) != len(o.Ops) {
		return false, b
	}
	at := b
	for i := range o.Ops {
		sub, res := &o.Ops[i], &r.Results[i]
		switch sub.Kind {
		case Get:
			if ok, _ := sub.checkResult(at, res, keys); !ok {
				return false, b
			}
		case Delete:
			if res.Found != NotTold && (res.Found == Yes) != (at[sub.Key] != 0) {
				return false, b
			}
		}
		if sub.Kind.writes() {
			_, at = sub.execute(at)
		}
	}
	return true, next
}

// checkPage says whether the items are exactly the first Limit keys after After.
func (o *Op) checkPage(b bucket, r *Result, keys []string) bool {
	n := 0
	for i, k := range keys {
		if b[i] == 0 || !o.inListRange(k) {
			continue
		}
		if n == o.Limit {
			return r.More && len(r.Items) == n
		}
		if n >= len(r.Items) || r.Items[n] != (Item{i, b[i]}) {
			return false
		}
		n++
	}
	return n == len(r.Items) && !r.More
}
