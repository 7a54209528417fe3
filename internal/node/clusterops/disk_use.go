package clusterops

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"minikv/internal/config"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// NodeDiskUse divides the disk space of one node's files, in bytes. Nodes exchange it as JSON.
type NodeDiskUse struct {
	Live         int64 `json:"live"`    // blobs that the volumes were not told to delete
	Garbage      int64 `json:"garbage"` // deleted blobs
	Metadata     int64 `json:"metadata"`
	Preallocated int64 `json:"preallocated"`
}

// DiskUseReporter is an optional interface of a View. Without it, the status has no DiskUse.
type DiskUseReporter interface {
	DiskUseOf(ctx context.Context, node, address string) (NodeDiskUse, error)
}

// garbageNoteBytes is the least garbage for which the status suggests a compaction.
const garbageNoteBytes = 64 << 20

// describeDiskUse asks the nodes for the space that their files take, and sets a.DiskUse.
func describeDiskUse(ctx context.Context, a *ops.StatusAnswer, v View, cfg *config.Config, l *metapb.Layout, stats *metapb.StatsAnswer) {
	reporter, ok := v.(DiskUseReporter)
	if !ok || a.Counts == nil {
		return
	}
	sum, missing := sumDiskUse(ctx, reporter, storageNodes(a))
	live, overhead := float64(sum.Live), 0.0
	if share := reportedShare(a.Volumes, missing); share > 0 {
		overhead = share * meanOverhead(live/share, l, stats)
	}
	compression, _ := object.ParseCompression(cfg.Compression)
	a.DiskUse = divideDiskUse(sum, a, rawPerByte(live, overhead, compression > object.CompressOff, a))
	a.DiskUse.Missing = missing
	if sum.Garbage >= max(garbageNoteBytes, sum.Live/4) && !anyNotFreeing(a) {
		a.Notes = append(a.Notes, fmt.Sprintf("the volumes have not yet freed %s of deleted data; minikv compact rewrites its segments",
			ops.BytesText(uint64(sum.Garbage))))
	}
}

// anyNotFreeing reports whether deletes and compaction free no space on some volume.
func anyNotFreeing(a *ops.StatusAnswer) bool {
	return slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return v.NotFreeing })
}

// storageNode is a node with a coordinator or a volume.
type storageNode struct {
	address string
	up      bool
}

func storageNodes(a *ops.StatusAnswer) map[string]storageNode {
	nodes := map[string]storageNode{}
	add := func(name, address string, up bool) {
		if !nodes[name].up {
			nodes[name] = storageNode{address, up}
		}
	}
	for _, v := range a.Volumes {
		add(v.Node, v.Address, v.Up)
	}
	for _, c := range a.Coordinators {
		add(c.Node, c.Address, c.Up)
	}
	return nodes
}

// sumDiskUse adds up the reports of the nodes, and names the nodes that gave none.
func sumDiskUse(ctx context.Context, reporter DiskUseReporter, nodes map[string]storageNode) (sum NodeDiskUse, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, statusMax)
	defer cancel()
	var mu sync.Mutex // guards sum and reported
	reported := map[string]bool{}
	var wg sync.WaitGroup
	for name, node := range nodes {
		if !node.up {
			continue
		}
		wg.Go(func() {
			use, err := reporter.DiskUseOf(ctx, name, node.address)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			reported[name] = true
			sum.Live += use.Live
			sum.Garbage += use.Garbage
			sum.Metadata += use.Metadata
			sum.Preallocated += use.Preallocated
		})
	}
	wg.Wait()
	for name := range nodes {
		if !reported[name] {
			missing = append(missing, name)
		}
	}
	slices.Sort(missing)
	return sum, missing
}

// rawPerByte estimates the measured disk space of one byte of history, uploads or deleted data.
//
// The metadata has their sizes before compression. Compressed data is therefore divided in
// proportion to all sizes, which is less exact: it counts each copy of an object.
func rawPerByte(live, overhead float64, compressed bool, a *ops.StatusAnswer) float64 {
	others := float64(historyBytes(a) + a.Counts.UploadBytes + a.Counts.QueuedBytes)
	objects := float64(a.Counts.Bytes - min(a.Counts.Bytes, a.Counts.InlineBytes))
	if compressed || others*overhead > live {
		return min(overhead, live/max(1, objects+others))
	}
	return overhead
}

func historyBytes(a *ops.StatusAnswer) uint64 { return a.SoftDelete.Bytes + a.SoftDelete.SnapshotBytes }

// divideDiskUse divides the live blobs by their purpose, which only the metadata knows. Objects get
// the remainder, because the sum of their sizes counts shared data more than once.
func divideDiskUse(sum NodeDiskUse, a *ops.StatusAnswer, rawPerByte float64) *ops.StatusDiskUse {
	left := uint64(sum.Live)
	take := func(bytes uint64) uint64 {
		raw := min(left, uint64(float64(bytes)*rawPerByte))
		left -= raw
		return raw
	}
	use := &ops.StatusDiskUse{
		Total:        uint64(sum.Live + sum.Garbage + sum.Metadata + sum.Preallocated),
		Metadata:     uint64(sum.Metadata),
		Preallocated: uint64(sum.Preallocated),
	}
	use.History = take(historyBytes(a))
	use.Uploads = take(a.Counts.UploadBytes)
	use.Reclaimable = take(a.Counts.QueuedBytes) + uint64(sum.Garbage)
	use.Objects = left
	return use
}

// reportedShare returns the fraction of all shards' members that were measured.
func reportedShare(volumes []ops.StatusVolume, missing []string) float64 {
	var reported, all uint32
	for _, v := range volumes {
		all += v.Shards
		if v.Up && !slices.Contains(missing, v.Node) {
			reported += v.Shards
		}
	}
	return float64(reported) / float64(max(all, 1))
}

// meanOverhead returns the raw bytes for each byte of data, in a store whose blobs take raw bytes.
// The metadata has the size of each erasure-coded pool, and the rest are replicas.
func meanOverhead(raw float64, l *metapb.Layout, stats *metapb.StatsAnswer) float64 {
	if raw == 0 || len(l.GetPools()) == 0 {
		return 0
	}
	var coded, codedRaw float64
	for _, p := range stats.Pools {
		coded += float64(p.Bytes)
		codedRaw += float64(p.Bytes) * layout.Overhead(&metapb.PoolRow{Pool: p.Pool})
	}
	replicasRaw := max(0, raw-codedRaw)
	return (codedRaw + replicasRaw) / (coded + replicasRaw/layout.Overhead(l.Pools[0]))
}
