package admin

import (
	"maps"
	"slices"
	"strings"

	"minikv/internal/config"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/rpc"
)

// addDiagnostics adds to a status why coordinators do not answer, and the certificates of the
// node that was asked.
func addDiagnostics(a *ops.StatusAnswer, v View, cfg *config.Config) {
	for i := range a.Coordinators {
		if c := &a.Coordinators[i]; !c.Up {
			c.Cause = rpc.WhySilent(v.WhySilent(c.Address))
		}
	}
	for i := range a.Nodes {
		if n := &a.Nodes[i]; n.Node == a.Node {
			n.Certificates = statusCertificates(v.Certificates())
		}
	}
	a.Notes = append(versionNotes(a, cfg), formatNotes(a.Level)...)
}

// versionNotes tells of nodes with other programs, as while a cluster is updated, and of what
// has to wait for that.
func versionNotes(a *ops.StatusAnswer, cfg *config.Config) (notes []string) {
	by := map[string][]string{}
	for _, n := range a.Nodes {
		if n.Up && n.Version != "" {
			by[n.Version] = append(by[n.Version], n.Node)
		}
	}
	if len(by) < 2 {
		return nil
	}
	var groups []string
	for _, version := range slices.Sorted(maps.Keys(by)) {
		groups = append(groups, version+" on "+strings.Join(by[version], ", "))
	}
	notes = append(notes, "nodes run different versions: "+strings.Join(groups, "; "))
	if cfg.InlineMax > 0 && a.Level < object.LevelInline {
		notes = append(notes, "inline.max has no effect until all coordinators support it: small objects are stored on volumes")
	}
	return notes
}

// causeSuffix adds a cause to a sentence.
func causeSuffix(cause string) string {
	if cause == "" {
		return ""
	}
	return ": " + cause
}
