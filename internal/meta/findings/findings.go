// Package findings records the objects that a verification has found to be wrong although their
// replicas are intact, which repair cannot fix. A finding is stored as the error in a worker row of
// the metadata, so that every status shows it until the same check passes. A verification collects
// its findings in a [Set], and stores them with [Set.Record].
package findings

import (
	"context"
	"fmt"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// The names of the worker rows that hold findings.
const (
	Prefix     = "verify/"
	References = Prefix + "references"
	Checksums  = Prefix + "checksums"
	Contents   = Prefix + "contents/" // followed by the name of a bucket
)

// textBytesMax keeps the text of a finding within the size limit of a worker row.
const textBytesMax = 1500

// recordTimeout limits the time that recording the findings may take.
const recordTimeout = 10 * time.Second

// Set holds the findings of one verification, by the name of the worker row that stores them.
type Set map[string]*finding

type finding struct {
	count int
	first string
}

func (f *finding) String() string {
	if f.count == 1 {
		return "1 fault, such as " + f.first
	}
	return fmt.Sprintf("%d faults, such as %s", f.count, f.first)
}

// Add counts a finding for the row with the given name. Only the text of each row's first finding
// is kept.
func (f Set) Add(name, text string) {
	if f[name] == nil {
		f[name] = &finding{first: strings.ToValidUTF8(text[:min(len(text), textBytesMax)], "")}
	}
	f[name].count++
}

// Store has the functions that read and change the metadata.
type Store struct {
	Read func(context.Context, *metapb.Query) (*metapb.Answer, error)
	Do   func(context.Context, *metapb.Command) (*metapb.Result, error)
}

// Record stores the findings, and clears each other row for which passed returns true. It does
// nothing if the store's format level predates worker rows, because writing one would raise the
// level.
func (f Set) Record(ctx context.Context, s Store, passed func(name string) bool) error {
	// The findings of an interrupted verification are recorded too, so cancellation is ignored.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	a, err := s.Read(ctx, &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{}}})
	if err != nil {
		return err
	}
	texts, beats := map[string]string{}, map[string]uint64{}
	for _, w := range a.GetWorkers().GetWorkers() {
		if len(w.BucketId) == 0 && strings.HasPrefix(w.Name, Prefix) {
			beats[w.Name] = w.Beat
			if w.Error != "" && passed(w.Name) {
				texts[w.Name] = ""
			}
		}
	}
	for name, found := range f {
		texts[name] = found.String()
	}
	for name, text := range texts {
		if err := s.writeRow(ctx, name, beats[name], text); err != nil {
			return errs.Wrap("record the findings", err)
		}
	}
	return nil
}

// writeRow claims a worker row, stores text as its error, and releases it.
func (s Store) writeRow(ctx context.Context, name string, beat uint64, text string) error {
	claim := &metapb.ClaimWorker{Name: name, Node: "verify", Beat: beat}
	r, err := s.Do(ctx, &metapb.Command{Op: &metapb.Command_ClaimWorker{ClaimWorker: claim}})
	if err != nil {
		return err
	}
	_, err = s.Do(ctx, &metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: &metapb.AdvanceWorker{
		Name: name, Turn: r.GetWorker().GetTurn(), Error: text, Release: true,
	}}})
	return err
}
