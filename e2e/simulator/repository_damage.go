package simulator

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/node/backups"
	"minikv/internal/storage/backuprepo"
	placement "minikv/internal/storage/layout"
	"minikv/internal/vfs"
)

// This file damages a file of a repository, and computes what that may cost. The damage affects
// only reads, so the intact files remain as the reference.

// symptom is how a read of damaged bytes ends.
type symptom string

const (
	wrongBytes   symptom = "wrong bytes"
	lastingError symptom = "a lasting error"
	halfResponse symptom = "half a response"
)

var (
	symptoms          = []symptom{wrongBytes, lastingError, halfResponse}
	repositoryFolders = []string{"keys", "heads", "manifests", "metadata", "catalog", "packs"}
)

// fileDamage is a range of bytes in a file of a repository that cannot be read correctly.
type fileDamage struct {
	file     backuprepo.File
	from, to int64
	symptom  symptom
}

func newFileDamage(rng *rand.Rand, file backuprepo.File) *fileDamage {
	d := &fileDamage{file: file, from: file.Size / 2, to: file.Size, symptom: pick(rng, symptoms)}
	if d.symptom != halfResponse {
		d.from = rng.Int64N(file.Size)
		d.to = min(file.Size, d.from+pick(rng, []int64{1, sectorBytes}))
	}
	return d
}

func (d *fileDamage) String() string {
	return fmt.Sprintf("%s gives %s from byte %d to %d of %d", d.file.Name, d.symptom, d.from, d.to, d.file.Size)
}

func (d *fileDamage) hits(e backuprepo.Entry) bool {
	return e.Pack == d.file.Name && int64(e.Offset) < d.to && int64(e.Offset+e.Stored) > d.from
}

// damagedFS applies the current damage, if there is any, to the files that are opened for reading.
type damagedFS struct {
	*vfs.Mem
	damage func() *fileDamage
}

func (fs damagedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.Mem.Open(name, opts...)
	if d := fs.damage(); err == nil && d != nil && name == repositoryPath+"/"+d.file.Name {
		return damagedFile{f, d}, nil
	}
	return f, err
}

type damagedFile struct {
	vfs.File
	damage *fileDamage
}

func (f damagedFile) ReadAt(dst []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(dst, offset)
	from, to := max(f.damage.from-offset, 0), min(f.damage.to-offset, int64(n))
	if from >= to {
		return n, err
	}
	for i := from; i < to; i++ {
		dst[i] ^= 1
	}
	switch f.damage.symptom {
	case lastingError:
		return 0, syscall.EIO
	case halfResponse:
		return int(from), io.EOF
	}
	return n, err
}

// repositoryImage is a copy of a repository that no store writes to.
type repositoryImage struct {
	*sim
	files  *vfs.Mem
	damage *fileDamage // may be nil
}

func (im repositoryImage) openDamaged() *backuprepo.Repository {
	return im.openRepository(damagedFS{im.files, func() *fileDamage { return im.damage }})
}

// list returns the finished files in a folder, in the order of their names.
func (im repositoryImage) list(folder string) (files []backuprepo.File) {
	for _, name := range slices.Sorted(slices.Values(regularFiles(im.files, repositoryPath+"/"+folder))) {
		info, err := im.files.Stat(name)
		im.must(err, "listing the repository")
		if !strings.HasSuffix(name, ".tmp") {
			files = append(files, backuprepo.File{Name: strings.TrimPrefix(name, repositoryPath+"/"), Size: info.Size()})
		}
	}
	return files
}

func (im repositoryImage) manifest(id string) *backuprepo.Manifest {
	intact := im.openRepository(im.files)
	defer intact.Close()
	m, err := backups.Select(context.Background(), intact, id)
	im.must(err, "reading the manifest "+id)
	return m
}

// filesOf returns the files in a folder that a restore of a backup may read.
func (im repositoryImage) filesOf(id, folder string) (files []backuprepo.File) {
	m := im.manifest(id)
	switch folder {
	case "keys":
		return im.list(folder)
	case "heads":
		heads := im.list(folder)
		return heads[len(heads)-1:]
	case "manifests":
		return []backuprepo.File{m.Manifest}
	case "catalog":
		return m.Catalog.Chunks
	case "packs":
		return m.Catalog.Packs
	}
	for _, f := range m.Database {
		files = append(files, f.Pieces...)
	}
	return files
}

// mayRefuse reports whether the damage hits the manifest of a backup, or a piece of its metadata of
// which no retained backup has another copy.
func (im repositoryImage) mayRefuse(id string) bool {
	if im.damage == nil {
		return false
	}
	hit := im.damage.file
	if !slices.ContainsFunc(im.filesOf(id, "metadata"), func(f backuprepo.File) bool { return f.Name == hit.Name }) {
		return hit.Name == "manifests/"+id
	}
	isCopy := func(f backuprepo.File) bool { return f.Name != hit.Name && bytes.Equal(f.Hash, hit.Hash) }
	for _, b := range im.listBackups(im.files) {
		if slices.ContainsFunc(im.filesOf(b.ID, "metadata"), isCopy) {
			return false
		}
	}
	return true
}

// mayLose returns the objects of a backup that need a blob of which no retained backup has a copy
// outside the damaged bytes.
func (im repositoryImage) mayLose(id string) []string {
	if im.damage == nil {
		return nil
	}
	ctx := context.Background()
	intact := im.openRepository(im.files)
	defer intact.Close()
	var indexes []*backuprepo.Index
	for _, b := range im.listBackups(im.files) {
		indexes = append(indexes, intact.Index(im.manifest(b.ID)))
	}
	hasIntactCopy := func(key backuprepo.Key) bool {
		return slices.ContainsFunc(indexes, func(index *backuprepo.Index) bool {
			e, found, err := index.Find(ctx, key)
			im.must(err, "reading a catalog")
			return found && !im.damage.hits(e)
		})
	}
	scratch := vfs.NewMem()
	im.must(intact.ExtractDatabase(ctx, im.manifest(id), scratch, "/scratch"), "extracting the metadata")
	db, err := kv.Open(scratch, "/scratch", kv.Options{CacheBytes: 1 << 20, MemTableBytes: 1 << 20})
	im.must(err, "opening the metadata")
	defer db.Close()
	lostRuns := map[string]bool{}
	for _, run := range allPages(im.sim, db, meta.LiveRuns) {
		for blob := range placement.Blobs(run) {
			if !hasIntactCopy(backuprepo.KeyOf(blob)) {
				base := blob.Run()
				lostRuns[string(base[:])] = true
			}
		}
	}
	return allPages(im.sim, db, func(db *kv.DB, cursor []byte) ([]string, []byte, error) {
		return meta.ObjectsUsing(db, func(base []byte) bool { return lostRuns[string(base)] }, cursor)
	})
}

func allPages[T any](s *sim, db *kv.DB, page func(*kv.DB, []byte) ([]T, []byte, error)) (all []T) {
	var cursor []byte
	for {
		items, next, err := page(db, cursor)
		s.must(err, "scanning the metadata")
		all = append(all, items...)
		if len(next) == 0 {
			return all
		}
		cursor = next
	}
}

// verify verifies a complete backup, checks that the damage costs no more than it must, and returns
// the result with the lost objects.
func (im repositoryImage) verify(id string) (v *backups.Verified, lost []string) {
	damaged := im.openDamaged()
	defer damaged.Close()
	v, findings := im.verifyBackup(damaged, id, true)
	if v.Backups[0].Unrestorable && !im.mayRefuse(id) {
		im.failf("%v, and the backup %s cannot be restored although its metadata exists: %+v", im.damage, id, findings)
	}
	allowed := im.mayLose(id)
	for _, f := range findings {
		if f.Object == "" {
			continue
		}
		if !slices.Contains(allowed, f.Object) {
			im.failf("%v, and the backup %s loses %s although its data exists", im.damage, id, f.Object)
		}
		lost = append(lost, f.Object)
	}
	slices.Sort(lost)
	return v, slices.Compact(lost)
}

// checkRefusal checks that the restore of a backup is refused, and names the newest one that works.
func (im repositoryImage) checkRefusal(id string) {
	damaged := im.openDamaged()
	defer damaged.Close()
	m, err := backups.Select(context.Background(), damaged, id)
	if err == nil {
		err = backups.CheckMetadata(context.Background(), damaged, m)
	}
	advice := "No retained backup has intact metadata"
	for _, b := range im.listBackups(im.files) {
		if !im.mayRefuse(b.ID) {
			advice = "with intact metadata is " + b.ID
		}
	}
	if err == nil || !strings.Contains(err.Error(), advice) {
		im.failf("%v, but the restore of %s is not refused with %q: %v", im.damage, id, advice, err)
	}
	im.count(countRestoreRefused)
}
