package consensus

import "testing"

// TestGroupsAreBoundedByWeight checks the limit on a group's weight, which exists because a small
// command can change many rows.
func TestGroupsAreBoundedByWeight(t *testing.T) {
	p := &proposer{queue: make(chan *proposal, 10)}
	for range cap(p.queue) {
		p.queue <- &proposal{weight: groupWeightMax / 4}
	}
	if group, carried := p.gather(<-p.queue); len(group) != 4 || carried == nil {
		t.Errorf("a group of %d commands", len(group))
	}
	if group, _ := p.gather(&proposal{weight: 2 * groupWeightMax}); len(group) != 1 {
		t.Errorf("a heavy command is in a group of %d", len(group))
	}
}
