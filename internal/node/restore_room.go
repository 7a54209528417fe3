package node

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/node/backups"
	"minikv/internal/storage/space"
	"minikv/internal/vfs"
)

// explainFullDisks replaces the error of a step that had no space with what each disk lacks for the
// whole restore. That is a generous estimate, so it never refuses a restore by itself.
func (n *Node) explainFullDisks(ctx context.Context, backup string, cause error) error {
	if !errs.Is(cause, errs.StorageFull) && !vfs.IsNoSpace(cause) && !space.IsFreeing(cause) {
		return cause
	}
	metadata, blobs, err := n.backupSizes(ctx, backup)
	if err != nil {
		return cause
	}
	fs, paths := n.opt.files(), n.cfg.DataPaths()
	blobsPerDisk := min(blobs, 2*blobs/int64(len(paths)))
	var texts []string
	for _, path := range paths {
		u, err := fs.GetDiskUsage(path)
		if err != nil || u.TotalBytes == 0 {
			continue
		}
		needed := n.restoreBytes(int64(u.TotalBytes), metadata, blobsPerDisk)
		// The next attempt reuses or removes what this one has left.
		if lacking := needed - int64(u.AvailBytes) - treeBytes(fs, path); lacking > 0 {
			texts = append(texts, fmt.Sprintf("%s needs about %d MiB, so %d MiB more must be free on that disk", path, needed>>20+1, lacking>>20+1))
		}
	}
	if len(texts) == 0 {
		return cause
	}
	return errs.E("", errs.StorageFull, "no space for the backup, volume.reserve and ballast.size: %s", strings.Join(texts, "; "))
}

func (n *Node) backupSizes(ctx context.Context, id string) (metadata, blobs int64, err error) {
	r, err := openRepository(ctx, n.cfg, n.opt)
	if err != nil {
		return 0, 0, err
	}
	defer r.Close()
	m, err := backups.Select(ctx, r, id)
	if err != nil {
		return 0, 0, err
	}
	metadata, err = r.DatabaseSize(ctx, m)
	return metadata, m.Catalog.Bytes, err
}

// restoreBytes estimates the space that a restore needs on a disk of the given size.
func (n *Node) restoreBytes(disk, metadata, blobs int64) int64 {
	const emptyStore = 1 << 20 // the workspace of the store into which the backup is loaded
	overhead := blobs / 50     // for the volume's headers and index, and again for its compactions
	reserve := cmp.Or(n.cfg.VolumeReserve, space.Reserve(disk, emptyStore+overhead))
	ballasts := space.Ballast(n.cfg.Ballast, 0, emptyStore) + space.Ballast(n.cfg.Ballast, 0, emptyStore+blobs/2)
	headroom := 3 * space.CopyHeadroom(disk) // for the copy, and two segments of the Raft log
	return metadata + blobs + overhead + reserve + ballasts + headroom
}

// treeBytes returns the size of the readable files at or below path.
func treeBytes(fs vfs.FS, path string) (size int64) {
	if info, err := fs.Stat(path); err == nil && !info.IsDir() {
		return info.Size()
	}
	names, _ := vfs.ListOwn(fs, path) // what cannot be read counts as empty
	for _, name := range names {
		size += treeBytes(fs, fs.PathJoin(path, name))
	}
	return size
}
