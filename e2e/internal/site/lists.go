package site

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

// DiskAt returns the disk with a path on a node.
func DiskAt(t *testing.T, a *ops.DiskListAnswer, node, path string) ops.Disk {
	t.Helper()
	return Only(t, Filter(a.Disks, func(d ops.Disk) bool { return d.Node == node && d.Path == path }))
}

// Only requires that list has exactly one element, and returns it.
func Only[T any](t *testing.T, list []T) T {
	t.Helper()
	require.Len(t, list, 1)
	return list[0]
}

// Filter returns a new list of the elements that satisfy keep.
func Filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !keep(x) })
}

// Pluck returns one field of each element.
func Pluck[T, F any](list []T, field func(T) F) (fields []F) {
	for _, x := range list {
		fields = append(fields, field(x))
	}
	return fields
}
