// Package findings records the objects that a verification has found to be wrong although their
// replicas are intact, which no repair can help. A finding is stored as the error of a worker's
// row, so that every status shows it until the same check passes.
package findings

import (
	"context"
	"fmt"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The names of the rows.
const (
	Prefix     = "verify/"
	References = Prefix + "references"
	Checksums  = Prefix + "checksums"
	Contents   = Prefix + "contents/" // and the name of a bucket
)

// textBytesMax keeps the text of a finding within the limit of a worker's row.
const textBytesMax = 1500

// recordTimeout bounds the time to record the findings.
const recordTimeout = 10 * time.Second

// Set is what one verification has found, by the name of their row.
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

// Add counts a finding, and keeps the text of the first one of each row.
func (f Set) Add(name, text string) {
	if f[name] == nil {
		f[name] = &finding{first: strings.ToValidUTF8(text[:min(len(text), textBytesMax)], "")}
	}
	f[name].count++
}

// Store is the metadata.
type Store struct {
	Read func(context.Context, *metapb.Query) (*metapb.Answer, error)
	Do   func(context.Context, *metapb.Command) (*metapb.Result, error)
}

// Record stores the findings, and clears the other rows whose check has passed. It does nothing in
// a store without workers, whose format level it would raise.
func (f Set) Record(ctx context.Context, s Store, passed func(name string) bool) error {
	// What an interrupted verification has found counts too.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	a, err := s.Read(ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	if err != nil || a.GetLayout().GetCluster().GetLevel() < object.LevelWorkers {
		return err
	}
	a, err = s.Read(ctx, &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{}}})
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
		r, err := s.Do(ctx, &metapb.Command{Op: &metapb.Command_ClaimWorker{ClaimWorker: &metapb.ClaimWorker{Name: name, Node: "verify", Beat: beats[name]}}})
		if err == nil {
			_, err = s.Do(ctx, &metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: &metapb.AdvanceWorker{
				Name: name, Turn: r.GetWorker().GetTurn(), Error: text, Release: true,
			}}})
		}
		if err != nil {
			return errs.Wrap("record the findings", err)
		}
	}
	return nil
}
