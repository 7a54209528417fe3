package minio

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"minikv/internal/minio/minioenv"
	"minikv/internal/node/datadir"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

const (
	// searchedEntriesMax limits the search for the files of a store, for each top-level directory.
	searchedEntriesMax = 10_000
	namedFilesMax      = 10
)

// claimBesideOtherFiles makes the data directory, which has the given entries, that of a new store.
// Like MinIO, it leaves other files alone. It refuses what may be the rest of another store,
// because an empty one would then take its place.
func (p *plan) claimBesideOtherFiles(entries []os.DirEntry) error {
	var allowed, others []string
	for _, e := range entries {
		name := e.Name()
		if datadir.Reserved(name) || name == minioenv.RulesFile || name == bucketDirsFile {
			continue // Claim refuses it.
		}
		allowed = append(allowed, name)
		if strings.HasPrefix(name, ".") || vfs.IsPlatformFile(name) { // such as .gitkeep and .snapshot
			continue
		}
		path := filepath.Join(p.data, name)
		if err := refuseOtherStore(path); err != nil {
			return err
		}
		switch _, invalid := object.ParseBucket(name); {
		case !e.IsDir():
			others = append(others, name)
		case invalid != nil:
			p.note("the directory %s cannot become a bucket: bucket names have 3 to 63 lower-case letters, digits, hyphens and periods", name)
		}
	}
	if len(others) > namedFilesMax {
		others = append(others[:namedFilesMax], fmt.Sprintf("and %d more", len(others)-namedFilesMax))
	}
	if others != nil {
		p.note("the files in %s are no objects, and stay as they are: %s", p.data, strings.Join(others, ", "))
	}
	return datadir.Claim(vfs.OS(), p.data, allowed)
}

// refuseOtherStore returns an error if there are files of MinIO or of minikv at or below path.
func refuseOtherStore(path string) error {
	if target, err := filepath.EvalSymlinks(path); err == nil { // WalkDir follows no link.
		path = target
	}
	searched := 0
	return filepath.WalkDir(path, func(found string, e fs.DirEntry, err error) error {
		searched++
		switch {
		case err != nil:
			return fmt.Errorf("cannot tell whether %s has the data of another store, and nothing was changed: %w", path, err)
		case searched > searchedEntriesMax:
			return filepath.SkipAll
		case slices.Contains([]string{"xl.meta", "xl.json"}, e.Name()):
			return fmt.Errorf("%s belongs to an object of MinIO, but there is no %s beside the buckets, and nothing was changed. "+
				"Mount the whole drive, or copy that hidden directory too", found, minioSystemDir)
		case slices.Contains([]string{minioSystemDir, "minikv.json"}, e.Name()):
			return fmt.Errorf("%s has the data of another store, and nothing was changed. Name that directory as the drive, "+
				"or choose an empty one", filepath.Dir(found))
		}
		return nil
	})
}
