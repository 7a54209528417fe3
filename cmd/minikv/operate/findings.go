package operate

import (
	"context"
	"fmt"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// A verification can find objects that are wrong although their replicas are intact, which no
// repair can help. It records that as the error of a worker's row, so that every status shows it
// until the same check passes.

// The names of those rows.
const (
	findingPrefix     = "verify/"
	findingReferences = findingPrefix + "references"
	findingChecksums  = findingPrefix + "checksums"
	findingContents   = findingPrefix + "contents/" // and the name of a bucket
)

// findingBytesMax keeps the text of a finding within the limit of a worker's row.
const findingBytesMax = 1500

// recordMax bounds the time to record the findings.
const recordMax = 10 * time.Second

// findings are what one verification has found, by the name of their row.
type findings map[string]*finding

type finding struct {
	count int
	first string
}

func (f findings) add(name, text string) {
	if f[name] == nil {
		f[name] = &finding{first: strings.ToValidUTF8(text[:min(len(text), findingBytesMax)], "")}
	}
	f[name].count++
}

// findingStore is the metadata.
type findingStore struct {
	read func(context.Context, *metapb.Query) (*metapb.Answer, error)
	do   func(context.Context, *metapb.Command) (*metapb.Result, error)
}

// record stores the findings, and clears the other rows whose check has passed. It does nothing in
// a store without workers, whose format level it would raise.
func (f findings) record(ctx context.Context, s findingStore, passed func(name string) bool) error {
	// What an interrupted verification has found counts too.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordMax)
	defer cancel()
	a, err := s.read(ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	if err != nil || a.GetLayout().GetCluster().GetLevel() < object.LevelWorkers {
		return err
	}
	a, err = s.read(ctx, &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{}}})
	if err != nil {
		return err
	}
	texts, beats := map[string]string{}, map[string]uint64{}
	for _, w := range a.GetWorkers().GetWorkers() {
		if len(w.BucketId) == 0 && strings.HasPrefix(w.Name, findingPrefix) {
			if beats[w.Name] = w.Beat; w.Error != "" && passed(w.Name) {
				texts[w.Name] = ""
			}
		}
	}
	for name, found := range f {
		texts[name] = fmt.Sprintf("%s, such as %s", counted(found.count, "fault"), found.first)
	}
	for name, text := range texts {
		r, err := s.do(ctx, &metapb.Command{Op: &metapb.Command_ClaimWorker{ClaimWorker: &metapb.ClaimWorker{Name: name, Node: "verify", Beat: beats[name]}}})
		if err == nil {
			_, err = s.do(ctx, &metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: &metapb.AdvanceWorker{
				Name: name, Turn: r.GetWorker().GetTurn(), Error: text, Release: true,
			}}})
		}
		if err != nil {
			return errs.Wrap("record the findings", err)
		}
	}
	return nil
}

// judgeFinding reports the row of a finding. It returns false for the row of a real worker.
func judgeFinding(w *ops.StatusWorker, r *report) bool {
	again := "minikv verify --deep"
	if !strings.HasPrefix(w.Name, findingPrefix) {
		return false
	} else if w.Name == findingReferences {
		again = "minikv verify"
	}
	r.addWithRemedy(ops.ProblemObjectsWrong, again, "a verification has found objects whose data is gone or wrong: %s. "+
		"Upload them again or delete them, and then run %s", w.Error, again)
	return true
}
