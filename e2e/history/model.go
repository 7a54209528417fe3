package history

// bucket holds the value of each key. The value 0 means that the key is absent.
type bucket [KeysMax]Value

// state is the state of the model. It must remain comparable.
//
// marked holds the keys to which a pending write has just been applied. The next operation must
// depend on each of those writes, or the search rejects this order. before holds the value of each
// marked key before its last pending write, and 0 for all other keys.
type state struct {
	current, before bucket
	marked          uint16 // a bit set of keys
	pendingApplied  int    // the number of pending writes that have taken effect
	// ended is set after the end of the history, when only pending writes remain and no client can
	// observe them.
	ended bool
}

// role says how the search may treat an event.
type role uint8

const (
	answered  role = iota // the client received the result
	observed              // a write without a response whose value a client has read
	pending               // a write without a response that may or may not take effect
	endMarker             // marks the end of the history
)

// event is an operation as Porcupine passes it to step.
type event struct {
	keys   []string
	op     *Op
	result *Result
	role   role
}

// step is the model's transition function. It reports whether e is possible in state s, and returns
// the next state.
func step(s state, e *event) (bool, state) {
	switch {
	case s.ended:
		return e.role == pending, s
	case e.role == endMarker:
		return s.marked == 0, state{current: s.current, ended: true}
	}
	ok, next := e.apply(s.current)
	// A pending write that changes nothing here can equally be placed after the end of the history.
	if !ok || e.role == pending && next == s.current {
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

// mark applies a pending single-key write and marks its key. Such writes to different keys commute,
// so they are accepted only in key order. A second write to the same key is accepted only if its
// outcome depends on the first.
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

// without returns the bucket as it would be without the last pending write to a marked key.
func (s state) without(key int) bucket {
	s.current[key] = s.before[key]
	return s.current
}

// distinguishes reports whether e, which turns the bucket at into next, would behave differently on
// the bucket other, by being impossible or by writing something else.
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

// apply reports whether the event is possible in b, and returns the bucket after the event.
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

// execute applies a write to b as a correct store would, and returns the outcome and the new
// bucket.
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

// checkResult reports whether a correct store with the contents b may return r for the operation.
// It also returns the new bucket.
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

// checkBatchResult checks the result of each operation of a batch against the state that the
// preceding operations have left.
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

// checkPage reports whether r lists exactly the first o.Limit keys after o.After.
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
