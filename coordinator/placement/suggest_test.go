package placement

import (
	"fmt"
	"testing"
)

func TestSuggest(t *testing.T) {
	for _, c := range []struct{ nodes, disks, data int }{
		{1, 3, 0}, {3, 1, 0}, {1, 4, 2}, {4, 1, 2}, {1, 5, 2}, {1, 6, 3}, {6, 1, 3}, {1, 9, 6}, {1, 24, 6}, {2, 6, 2}, {3, 3, 4}, {3, 12, 4}, {4, 3, 6},
	} {
		var volumes []Volume
		for i := range c.nodes * c.disks {
			volumes = append(volumes, Volume{Number: uint32(i + 1), Weight: 1, Node: fmt.Sprint("n", i%c.nodes)})
		}
		if k, m := Suggest(volumes); k != c.data || m != min(c.data, 2) {
			t.Errorf("%d nodes with %d disks each: %d+%d", c.nodes, c.disks, k, m)
		}
	}
}

func TestSuggestForUnequalDisks(t *testing.T) {
	for _, c := range []struct {
		sizes []float64
		data  int
	}{
		{[]float64{10, 10, 10, 10, 0.2, 0.2}, 2},
		{[]float64{10, 10, 10, 10, 10, 10, 0.2, 0.2}, 3},
		{[]float64{10, 10, 10, 0.2}, 0},
		{[]float64{10, 10, 10, 6}, 2},
		{[]float64{10, 10, 10, 9, 9, 9, 9}, 4},
		{[]float64{20, 20, 20, 20, 8, 8, 8, 8, 8, 8, 8, 8}, 4},
	} {
		var volumes []Volume
		for i, size := range c.sizes {
			volumes = append(volumes, Volume{Number: uint32(i + 1), Weight: size, Node: "n"})
		}
		if k, _ := Suggest(volumes); k != c.data {
			t.Errorf("disks of %v: %d data pieces instead of %d", c.sizes, k, c.data)
		}
	}
}
