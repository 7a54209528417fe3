package vfs

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// Survival describes how much of the unsynced state survives a simulated crash.
type Survival struct {
	// Percent is the chance, from 0 to 100, that an unsynced 4 KiB block or an unsynced change of a
	// directory survives.
	Percent int
	// If Torn is set, the chance applies to each sector of 512 bytes instead of whole blocks.
	Torn bool
	Seed uint64 // seeds the random choices
}

// Survivals are the kinds of crash that a crash test should cover.
var Survivals = []Survival{{Percent: 0}, {Percent: 50}, {Percent: 100}, {Percent: 50, Torn: true}}

const memSector = 512

// CrashClone returns a copy of the file system as a crash at this moment would leave it. The copy
// has everything that was synced, and as much of the rest as s allows. With 100 percent it equals
// the current state, as after kill -9. No file is locked in the copy.
func (m *Mem) CrashClone(s Survival) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := &cloner{Survival: s, rng: rand.New(rand.NewPCG(s.Seed, 1)), clones: map[*memNode]*memNode{}}
	out := &Mem{locked: map[string]bool{}, memSpace: m.memSpace}
	out.syncTime.Store(m.syncTime.Load())
	out.root = c.clone(m.root)
	out.used = 0
	out.retained = m.snapshotted
	for _, n := range c.clones {
		if m.snapshotted == 0 {
			n.inSnapshot = nil // the crash may bring back a file that RemoveSnapshots did not see
		}
		out.used += n.allocated()
		out.retained -= int64(len(n.inSnapshot)) * memBlock
	}
	out.retained = max(0, out.retained)
	return out
}

type cloner struct {
	Survival
	rng    *rand.Rand
	clones map[*memNode]*memNode
}

func (c *cloner) survives() bool {
	switch c.Percent {
	case 0:
		return false
	case 100:
		return true
	}
	return c.rng.IntN(100) < c.Percent
}

func (c *cloner) clone(n *memNode) *memNode {
	if done := c.clones[n]; done != nil {
		done.links++
		return done
	}
	out := &memNode{isDir: n.isDir, mode: n.mode, modTime: n.modTime}
	c.clones[n] = out
	if n.isDir {
		c.cloneDir(n, out)
	} else {
		c.cloneFile(n, out)
	}
	return out
}

func (c *cloner) cloneDir(n, out *memNode) {
	names := make(map[string]*memNode, len(n.syncedChildren))
	for name, child := range n.syncedChildren {
		names[name] = child
	}
	for _, op := range n.pending {
		if c.survives() {
			applyNames(names, op)
		}
	}
	out.children = make(map[string]*memNode, len(names))
	for _, name := range slices.Sorted(maps.Keys(names)) { // sorted, so that the same seed makes the same choices
		out.children[name] = c.clone(names[name])
	}
	out.syncedChildren = make(map[string]*memNode, len(names))
	for name, child := range out.children {
		out.syncedChildren[name] = child
	}
}

func (c *cloner) cloneFile(n, out *memNode) {
	n.owned = nil // from here on the blocks are shared
	size := n.syncedSize
	blocks := append(make([][]byte, 0, max(len(n.blocks), len(n.syncedBlocks))), n.syncedBlocks...)
	for i, current := range n.blocks {
		if _, dirty := n.dirty[i]; !dirty {
			continue
		}
		for len(blocks) <= i {
			blocks = append(blocks, nil)
		}
		kept, end := c.survivingBlock(blocks[i], current)
		blocks[i] = kept
		if end > 0 {
			size = max(size, min(n.size, int64(i)*memBlock+int64(end)))
		}
	}
	if n.size < size && c.survives() {
		size = n.size // the truncation survived
		blocks = blocks[:min(len(blocks), int((size+memBlock-1)/memBlock))]
	}
	out.blocks, out.size = blocks, size
	out.reserved = min(n.reserved, size)
	out.inSnapshot = maps.Clone(n.inSnapshot)
	maps.DeleteFunc(out.inSnapshot, func(i int, _ struct{}) bool { return i >= len(blocks) || blocks[i] == nil })
	out.syncedBlocks, out.syncedSize = append([][]byte(nil), blocks...), size
}

// survivingBlock returns the content of a block after the crash, as a mix of its synced content old
// and its current content. end is the offset just past the last byte that was taken from current.
func (c *cloner) survivingBlock(old, current []byte) (kept []byte, end int) {
	if !c.Torn || current == nil { // a block becomes a hole as a whole
		if c.survives() {
			return current, memBlock
		}
		return old, 0
	}
	kept = make([]byte, memBlock)
	copy(kept, old)
	for at := 0; at < memBlock; at += memSector {
		if c.survives() {
			copy(kept[at:at+memSector], current[at:])
			end = at + memSector
		}
	}
	return kept, end
}

// Clone returns an independent copy in which unsynced data remains unsynced. This is the state that
// the next process finds after kill -9: a later CrashClone can still lose what the killed process
// wrote. No file is locked in the copy.
func (m *Mem) Clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := &Mem{root: copyNode(m.root, map[*memNode]*memNode{}), locked: map[string]bool{}, memSpace: m.memSpace}
	out.syncTime.Store(m.syncTime.Load())
	return out
}

func copyNode(n *memNode, clones map[*memNode]*memNode) *memNode {
	if n == nil || clones[n] != nil {
		return clones[n]
	}
	n.owned = nil // from here on the blocks are shared
	out := new(*n)
	clones[n] = out
	out.blocks = slices.Clone(n.blocks)
	out.syncedBlocks = slices.Clone(n.syncedBlocks)
	out.dirty = maps.Clone(n.dirty)
	out.inSnapshot = maps.Clone(n.inSnapshot)
	copyNames := func(names map[string]*memNode) map[string]*memNode {
		names = maps.Clone(names)
		for name, child := range names {
			names[name] = copyNode(child, clones)
		}
		return names
	}
	out.children = copyNames(n.children)
	out.syncedChildren = copyNames(n.syncedChildren)
	out.pending = nil
	for _, op := range n.pending {
		out.pending = append(out.pending, &dirOp{set: copyNames(op.set)})
	}
	return out
}
