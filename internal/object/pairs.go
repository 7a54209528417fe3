package object

import (
	"maps"
	"slices"

	"minikv/proto/metapb"
)

// Pairs converts a map to the form in which the metadata stores it: a list sorted by name.
func Pairs(m map[string]string) []*metapb.Pair {
	var all []*metapb.Pair
	for _, name := range slices.Sorted(maps.Keys(m)) {
		all = append(all, &metapb.Pair{Name: name, Value: m[name]})
	}
	return all
}

// Names converts a list of pairs to a map. It is the inverse of Pairs.
func Names(all []*metapb.Pair) map[string]string {
	m := make(map[string]string, len(all))
	for _, p := range all {
		m[p.Name] = p.Value
	}
	return m
}
