package clusterops

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"minikv/coordinator"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// DamagedFile is a damaged file that a scrub of the metadata has found. It is sent between nodes of
// different releases, so fields may only be added.
type DamagedFile struct {
	Text     string `json:"text"`
	Repaired bool   `json:"repaired"`
	Table    bool   `json:"table"` // the file is an SSTable, which holds rows of the database
}

// Scrubs starts metadata scrubs on the other coordinators.
type Scrubs interface {
	// ScrubAt runs ScrubMetadata on the coordinator at an RPC address.
	ScrubAt(ctx context.Context, address string, q *ops.VerifyRequest) ([]DamagedFile, error)
}

// ScrubMetadata verifies the copies of the metadata on this node.
func ScrubMetadata(ctx context.Context, c *coordinator.Coordinator, q *ops.VerifyRequest) (all []DamagedFile, err error) {
	found, err := c.Scrub(ctx, q.BytesPerSecond, q.Repair)
	for _, f := range found {
		all = append(all, DamagedFile{strings.ToValidUTF8(f.String(), "?"), f.Repaired, strings.HasSuffix(f.Path, ".sst")})
	}
	return all, err
}

// metadataCheck is the part of a deep verification that covers all coordinators.
type metadataCheck struct {
	coord  *coordinator.Coordinator
	cfg    *config.Config
	others Scrubs // nil for a single process
}

// run scrubs the metadata of all coordinators. The local coordinator goes last, because repairing
// its files may cost it the leadership. run then returns errs.NotProposed, so that the new leader
// repeats the verification.
func (m metadataCheck) run(ctx context.Context, q *ops.VerifyRequest, progress ops.Progress) (*ops.VerifyMetadata, error) {
	members, err := m.coord.Members()
	if err != nil {
		return nil, err
	}
	type result struct {
		node  string
		found []DamagedFile
		err   error
	}
	results := make([]result, len(members))
	own := &result{}
	var wg sync.WaitGroup
	for i, member := range members {
		r := &results[i]
		r.node = nodeAt(m.cfg, member.At())
		if member.ID == m.coord.ID() || m.others == nil {
			own = r
			continue
		}
		wg.Go(func() { r.found, r.err = m.others.ScrubAt(ctx, member.At(), q) })
	}
	wg.Wait()
	if own.found, err = ScrubMetadata(ctx, m.coord, q); err != nil {
		return nil, err
	}
	a := &ops.VerifyMetadata{Stopped: slices.ContainsFunc(own.found, func(f DamagedFile) bool { return !f.Repaired && f.Table })}
	for _, r := range results {
		var problems []ops.VerifyProblem
		where := " on " + r.node
		if m.others == nil {
			where = ""
		}
		if r.err != nil {
			a.Unchecked++
			text := fmt.Sprintf("coordinator %s: %s", r.node, errs.Plain(r.err))
			problems = append(problems, ops.VerifyProblem{Kind: "metadata not checked", Text: text})
		} else {
			a.Coordinators++
		}
		for _, f := range r.found {
			kind, count := "metadata damaged", &a.Damaged
			if f.Repaired {
				kind, count = "metadata repaired", &a.Repaired
			}
			*count++
			problems = append(problems, ops.VerifyProblem{Kind: kind, Text: strings.Replace(f.Text, ": ", where+": ", 1)})
		}
		for _, p := range problems {
			if err := progress(ops.VerifyEvent{Problem: &p}); err != nil {
				return nil, err
			}
		}
	}
	if err := m.coord.Leads(); err != nil {
		return nil, errs.WrapKind(ops.Verify.Name, errs.NotProposed, err)
	}
	return a, nil
}

// judgeMetadata reports the damage that a scrub has found and not repaired.
func judgeMetadata(a *ops.StatusAnswer, r *report) {
	for _, c := range a.Coordinators {
		switch {
		case c.Damage == "":
		case !c.RepairFailed:
			r.addWithRemedy(ops.ProblemMetadataDamaged, "minikv verify --deep --repair",
				"the metadata of %s is damaged (%s): repair it with minikv verify --deep --repair", c.Node, c.Damage)
		default:
			r.add(ops.ProblemMetadataUnrepairable, "the metadata of %s is damaged, and could not be repaired (%s): "+
				"see \"Damaged metadata\" in docs/guides/recovery.md before you stop the server", c.Node, c.Damage)
		}
	}
}
