package consensus

import "github.com/hashicorp/raft"

// Witness follows a node from inside, for tests of what all nodes must agree on. It is called
// without locks, so that it may take its time.
type Witness interface {
	// Storing is called before entries are appended to the log, and without any before a term or a
	// vote is stored.
	Storing(logs []*raft.Log)
	// Stands tells the entry up to which the state needs none: at the start, and after a leader's
	// snapshot.
	Stands(index uint64)
	// Applying tells what Raft takes for committed, in order; also what the state has already.
	Applying(l *raft.Log)
}

// nopWitness is the witness of a node that has none.
type nopWitness struct{}

func (nopWitness) Storing([]*raft.Log) {}
func (nopWitness) Stands(uint64)       {}
func (nopWitness) Applying(*raft.Log)  {}
