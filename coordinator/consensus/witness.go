package consensus

import "github.com/hashicorp/raft"

// Witness is a test hook that observes a node's log and state machine, to check that all nodes
// agree. Its methods are called without locks held, so they may block.
type Witness interface {
	// Storing is called before entries are appended to the log. It is called with nil before a term or
	// a vote is stored.
	Storing(logs []*raft.Log)
	// Stands is called with the index up to which the state covers the log, at the start and after a
	// leader's snapshot is restored.
	Stands(index uint64)
	// Applying is called, in order, with each entry that Raft considers committed, including entries
	// that the state has already applied.
	Applying(l *raft.Log)
}

// nopWitness is the default Witness, which does nothing.
type nopWitness struct{}

func (nopWitness) Storing([]*raft.Log) {}
func (nopWitness) Stands(uint64)       {}
func (nopWitness) Applying(*raft.Log)  {}
