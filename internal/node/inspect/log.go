package inspect

import (
	"context"
	"fmt"
	"strings"

	"minikv/coordinator/meta"
)

// Entry is an entry of the Raft log in readable form.
type Entry struct {
	Index    uint64         `json:"index"`
	Term     uint64         `json:"term"`
	Type     string         `json:"type"` // Raft's type of the entry, or "unreadable"
	Commands []fmt.Stringer `json:"commands,omitempty"`
}

// String returns a line for the entry, and an indented line for each command.
func (e Entry) String() string {
	lines := []string{fmt.Sprintf("entry %d term %d %s", e.Index, e.Term, e.Type)}
	for _, c := range e.Commands {
		lines = append(lines, c.String())
	}
	return strings.Join(lines, "\n  ")
}

// Log calls emit with each entry of the log whose index is between from and to, inclusive. It
// returns an error if there is no such entry.
func (s *Source) Log(ctx context.Context, p meta.Printer, from, to uint64, emit func(fmt.Stringer) error) error {
	if s.node == nil {
		return fmt.Errorf("%s is not a directory, and a backup has no Raft log: name the data directory of a stopped node", s.Path)
	}
	first, last := s.node.LogRange()
	if first > last {
		return fmt.Errorf("the Raft log in %s has no entries", s.Path)
	}
	if from > last || to < first {
		return fmt.Errorf("the Raft log in %s has only entries %d to %d: choose a range that includes some of them", s.Path, first, last)
	}
	for index := max(first, from); index <= min(last, to) && ctx.Err() == nil; index++ {
		if err := emit(s.entry(p, index)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (s *Source) entry(p meta.Printer, index uint64) Entry {
	l, commands, err := s.node.Entry(index)
	if err != nil {
		s.Loss.Entries++
		return Entry{Index: index, Term: l.Term, Type: "unreadable"}
	}
	e := Entry{Index: index, Term: l.Term, Type: strings.ToLower(strings.TrimPrefix(l.Type.String(), "Log"))}
	for _, c := range commands {
		e.Commands = append(e.Commands, p.Message(c))
	}
	return e
}
