package tablecmd

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/iceberg"
	"minikv/internal/meta/lifecycle"
)

// Findings are what a command reports beside its result. Only Problems make it incomplete.
type Findings struct {
	Problems []Problem
	Notes    []string
}

// Table describes a table or a view.
type Table struct {
	Name      string       `json:"name"`
	Kind      iceberg.Kind `json:"type"`
	UUID      string       `json:"uuid"`
	Snapshots int          `json:"snapshots"`
	Changed   time.Time    `json:"changed"`
	Location  string       `json:"location"`
	Metadata  string       `json:"metadata"`
}

// List returns the tables and views in a scope. Those whose metadata cannot be read are only among
// the findings.
func (w Warehouse) List(ctx context.Context, scope Scope) (all []Table, _ Findings, _ error) {
	s, err := w.scan(ctx, scope)
	if err != nil {
		return nil, Findings{}, err
	}
	notes := s.notes()
	rules := new(lifecycle.Rules)
	err = w.Bucket.Properties(s3client.Entry{}, nil).Decode(ctx, "lifecycle", "LifecycleConfiguration", rules)
	if s3client.Status(err) == http.StatusForbidden {
		notes = append(notes, "lifecycle rules were not checked, which needs s3:GetLifecycleConfiguration")
	} else if err != nil {
		return nil, Findings{}, err
	}
	for _, e := range s.selected() {
		name := nameOf(e.id)
		m, err := w.readMetadata(ctx, e.Entry, e.Metadata)
		if err != nil {
			s.report(name, err)
			continue
		}
		all = append(all, Table{
			Name: name, Kind: e.Kind, UUID: e.UUID, Snapshots: m.Snapshots(), Changed: e.modified,
			Location: m.Location(), Metadata: iceberg.Location(w.Bucket.Name, e.Metadata),
		})
		s.report(name, s.checkOneName(e))
		s.report(name, w.checkManifestList(ctx, m))
		s.report(name, w.checkRules(rules, e, m.Location(), m.Property("write.data.path")))
	}
	return all, Findings{s.problems, notes}, ctx.Err()
}

func (w Warehouse) checkRules(rules *lifecycle.Rules, e entry, locations ...string) error {
	paths := append([]string{e.id.Key(), e.id.Namespace.Key(), e.directory()}, e.Directories...)
	for _, location := range locations {
		if key, err := iceberg.ParseLocation(w.Bucket.Name, location); err == nil {
			paths = append(paths, key+"/")
		}
	}
	if id, found := iceberg.ExpiringRule(rules, paths...); found {
		return fmt.Errorf("the lifecycle rule %q expires its objects, which destroys it; remove or narrow the rule", id)
	}
	return nil
}
