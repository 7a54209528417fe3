package setup

// This file decides what to do about each item. It changes only the record in memory.

import (
	"cmp"
	"context"
	"slices"
)

// state is the result of comparing an item with the store.
type state string

const (
	equal     state = ""
	absent    state = "absent"
	different state = "different"
	// undeclared is a grant that the store has, and the declaration of its resource lacks.
	undeclared state = "undeclared"
)

// item is the smallest part of a declaration that can change by itself.
type item struct {
	itemID
	value string // never empty
	// matches, if not nil, compares a recorded value, which can differ from value in its salt.
	matches func(recorded string) bool
	// grants is set if the item may be absent because somebody has revoked it.
	grants bool
	// revives lets a change of the item bring back its removed resource.
	revives bool
	remedy  string // a command that makes the store equal, if there is one

	compare func(context.Context) (state, error)
	apply   func(ctx context.Context, earlier *entry) error
}

func (it *item) is(recorded string) bool {
	if it.matches == nil || recorded == "" {
		return recorded == it.value
	}
	return it.matches(recorded)
}

// resource is a bucket, a user or the like. Its first item is its existence.
type resource struct {
	source string
	items  []*item
	// grants, if not nil, lists the grants in the store that an earlier declaration may have made.
	grants func(context.Context) ([]itemID, error)
}

// step applies an item, or withdraws an entry if it has none.
type step struct {
	entry  *entry
	item   *item
	source string
}

// decision is the work of one Apply.
type decision struct {
	*Worker
	record *record
	// hasRecord is false if nothing shows what this gateway has declared before.
	hasRecord   bool
	declared    map[itemID]bool
	steps       []step
	differences []difference
}

func (w *Worker) decide(ctx context.Context, r *record) (*decision, error) {
	d := &decision{Worker: w, record: r, hasRecord: slices.Contains(r.Gateways, w.Gateway), declared: map[itemID]bool{}}
	sources := map[string]bool{}
	for _, res := range w.resources {
		if err := d.decideResource(ctx, res); err != nil {
			return nil, err
		}
		sources[res.source] = true
	}
	for _, e := range r.Entries {
		// A source that declares nothing may be a file that is not mounted.
		if mine, ok := e.By[w.Gateway]; ok && !d.declared[e.itemID] && sources[mine.Source] {
			if err := d.decideRemoved(ctx, e, mine); err != nil {
				return nil, err
			}
		}
	}
	r.addGateway(w.Gateway)
	// The statements of a bucket's policy make room for their successors. An identity gets its new
	// policies before it loses the old ones, so that no Deny lapses.
	withdrawsFromBucket := func(s step) bool { return s.item == nil && s.entry.Kind == kindBucket }
	first := slices.DeleteFunc(slices.Clone(d.steps), func(s step) bool { return !withdrawsFromBucket(s) })
	d.steps = append(first, slices.DeleteFunc(d.steps, withdrawsFromBucket)...)
	return d, nil
}

func (d *decision) decideResource(ctx context.Context, res *resource) error {
	existence := res.items[0]
	for _, it := range res.items {
		d.declared[it.itemID] = true
	}
	isNew, err := d.mustCreate(ctx, res)
	if err != nil {
		return err
	}
	e := d.record.entry(existence.itemID)
	predatesRecord := !isNew && !d.hasRecord && !e.Declared && e.Pending == ""
	for _, it := range res.items {
		if isNew {
			d.schedule(it, res.source, absent)
		} else if err := d.decideItem(ctx, it, res.source); err != nil {
			return err
		}
	}
	if !predatesRecord || res.grants == nil {
		return nil
	}
	grants, err := res.grants(ctx)
	for _, id := range grants {
		d.record.entry(id).By[d.Gateway] = declaration{Source: res.source, Differs: undeclared}
	}
	return err
}

// mustCreate reports whether a resource is absent, and is to be created with all its items.
func (d *decision) mustCreate(ctx context.Context, res *resource) (bool, error) {
	existence := res.items[0]
	isRevived := slices.ContainsFunc(res.items, func(it *item) bool { return it.revives && d.isChanged(it) })
	if d.record.entry(existence.itemID).Declared && !d.isChanged(existence) && !isRevived {
		return false, nil
	}
	found, err := d.compare(ctx, existence)
	return found == absent, err
}

// isSettled reports whether the item was declared like this before, or another gateway has applied
// it.
func (d *decision) isSettled(it *item) bool {
	e := d.record.entry(it.itemID)
	mine := e.By[d.Gateway]
	return (mine.Differs == equal && it.is(mine.Value)) || it.is(e.Value)
}

// isChanged reports whether the item is certain to be newer than what the store has.
func (d *decision) isChanged(it *item) bool {
	if d.isSettled(it) {
		return false
	}
	e := d.record.entry(it.itemID)
	return it.is(e.Pending) || (d.hasRecord && !it.is(e.By[d.Gateway].Value))
}

func (d *decision) decideItem(ctx context.Context, it *item, source string) error {
	e := d.record.entry(it.itemID)
	if d.isSettled(it) {
		e.declare(d.Gateway, it, declaration{Source: source})
		return nil
	}
	found, err := d.compare(ctx, it)
	if err != nil {
		return err
	}
	// An operator can resolve a difference by removing what the store has.
	mayCreate := !e.Declared && (!it.grants || e.By[d.Gateway].Differs == different)
	isUnknown := !e.Declared && !e.Granted && e.By[d.Gateway].Differs == equal
	isTaken := it.Property == propertyKey && found == different
	switch {
	case isTaken && isUnknown && d.hasRecord:
		d.differences = append(d.differences, madeByHand(it, source))
	case d.isChanged(it), found == absent && mayCreate:
		d.schedule(it, source, found)
	case found == equal:
		e.Granted = e.Granted || !e.Declared
		e.applied(d.Gateway, it, source)
	default:
		e.declare(d.Gateway, it, declaration{Source: source, Differs: found})
		d.differences = append(d.differences, unexplained(it, source, found))
	}
	return nil
}

// compare treats a permanent failure as a difference, so that the other items are still applied.
func (d *decision) compare(ctx context.Context, it *item) (state, error) {
	found, err := it.compare(ctx)
	if err != nil && !isTransient(err) {
		return different, ctx.Err()
	}
	return found, err
}

func (d *decision) schedule(it *item, source string, found state) {
	e := d.record.entry(it.itemID)
	if !it.is(e.Pending) {
		e.Pending = it.value
	}
	e.Granted = e.Granted || found != equal
	if found == absent && it.is(e.Value) { // The resource is created again.
		e.Value = ""
		delete(e.By, d.Gateway)
	}
	d.steps = append(d.steps, step{e, it, source})
}

// decideRemoved handles an item that this gateway no longer declares.
func (d *decision) decideRemoved(ctx context.Context, e *entry, mine declaration) error {
	switch {
	case mine.Differs == undeclared, mine.Differs == different && e.Property == propertyKey:
		remains, remedy, err := d.hasGrant(ctx, e.itemID)
		if err != nil {
			return err
		}
		if remains {
			d.differences = append(d.differences, leftOver(e.itemID, mine.Source, remedy))
			return nil
		}
	case mine.Differs == equal && e.Value != "":
		d.steps = append(d.steps, step{entry: e, source: mine.Source})
		return nil
	}
	delete(e.By, d.Gateway)
	return nil
}

// declare records a gateway's declaration. It reuses a recorded form of the value, so that an
// unchanged declaration leaves the record as it is.
func (e *entry) declare(gateway string, it *item, mine declaration) {
	forms := []string{e.By[gateway].Value, e.Value, it.value}
	mine.Value = forms[slices.IndexFunc(forms, it.is)]
	e.By[gateway] = mine
}

func (e *entry) applied(gateway string, it *item, source string) {
	e.Declared, e.Pending = true, ""
	e.Value = it.value
	e.declare(gateway, it, declaration{Source: source})
}

func (e *entry) withdrawn(gateway string) {
	if e.Property == propertyKey {
		e.Withdrawn = cmp.Or(e.Value, e.Withdrawn)
	}
	e.Value, e.Granted = "", false
	delete(e.By, gateway)
}
