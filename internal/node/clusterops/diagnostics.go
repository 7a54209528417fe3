package clusterops

import (
	"maps"
	"slices"
	"strings"

	"minikv/internal/cluster/rpc"
	"minikv/internal/ops"
)

// addDiagnostics adds to a status the reasons why coordinators are unreachable, the certificates of
// the local node, and notes about versions.
func addDiagnostics(a *ops.StatusAnswer, v View) {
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
	a.Notes = versionNotes(a)
}

// versionNotes returns notes if the nodes run different releases, as during a rolling upgrade.
func versionNotes(a *ops.StatusAnswer) (notes []string) {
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
	return notes
}

// causeSuffix formats a cause to be appended to a message. It returns "" if cause is empty.
func causeSuffix(cause string) string {
	if cause == "" {
		return ""
	}
	return ": " + cause
}
