package minio

// This file decides where the store is if the directories are, or were, the drives of a MinIO
// server. It creates nothing on them but storeDir.

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"minikv/internal/minio/minioenv"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/vfs"
)

const (
	// minioSystemDir is the subdirectory that every drive of MinIO has.
	minioSystemDir = ".minio.sys"
	storeDir       = minioenv.StoreDir
	// elsewhereFile is the only file in the storeDir of a drive that does not hold the store. If the
	// store gets lost or is no longer named, it prevents a second takeover, which would look complete.
	elsewhereFile = "STORE-IS-ON-ANOTHER-DRIVE"
)

// takeover is the part of a plan for a server on MinIO's drives.
type takeover struct {
	drives  []string
	secrets miniofolder.Secrets
	parity  int               // of the deployment, or 0 if it cannot be opened
	config  map[string]string // see miniofolder.Deployment.Config

	create, elsewhere []string // before the first start, the directories to create and to mark
}

func isStore(path string) bool      { return exists(filepath.Join(path, "minikv.json")) }
func hasMinIO(drive string) bool    { return exists(filepath.Join(drive, minioSystemDir)) }
func hasStoreDir(drive string) bool { return exists(filepath.Join(drive, storeDir)) }

// planTakeover sets p.takeover and returns the data directories of the store. It returns nil if the
// paths have nothing to do with MinIO.
func (p *plan) planTakeover(paths []string) (stores []string, err error) {
	named := p.namedStores(paths)
	if !slices.ContainsFunc(paths, hasMinIO) && !slices.ContainsFunc(paths, hasStoreDir) &&
		(slices.ContainsFunc(paths, isStore) || !slices.ContainsFunc(named, isStore)) {
		return nil, nil
	}
	t := new(takeover)
	if t.secrets, err = p.setup.FolderSecrets(); err != nil {
		return nil, usageError{err}
	}
	if stores, err = t.findStores(paths, named); err != nil {
		return nil, err
	}
	folder, err := miniofolder.Open(t.drives, t.secrets)
	switch first := !slices.ContainsFunc(stores, isStore); {
	case err == nil:
		t.parity = folder.Parity()
		t.config, err = folder.Config()
		_ = folder.Close() // Nothing was written.
		if first && folder.IsMoved() {
			return nil, miniofolder.ErrMoved
		}
		if err != nil && first {
			return nil, fmt.Errorf("cannot tell whether MinIO's configuration restricts access, and nothing was changed: %w. "+
				"To do without that configuration, move %s/config/config.json away on each drive", err, minioSystemDir)
		}
		if err != nil {
			p.noteUnreadableConfig(err)
		}
		if first && named == nil {
			if stores = t.placeStore(p.sharesDisks()); stores == nil {
				return nil, errStoreMissing(paths)
			}
		}
		if !folder.IsMoved() {
			p.note("minikv keeps its store in %s. Without takeover.move, it never changes MinIO's files, so MinIO can still start on them, "+
				"but without what is written from now on (docs/guides/migrate-from-minio.md)", strings.Join(stores, ", "))
		}
	case first:
		return nil, fmt.Errorf("cannot take over MinIO's data, and nothing was changed: %w", err)
	}
	p.takeover = t
	return stores, nil
}

// hasOtherRoot reports whether the configuration on the drives gives root another password.
func (t *takeover) hasOtherRoot(password string) bool {
	stored := t.config[miniofolder.ConfigRootPassword]
	return stored != "" && stored != password
}

// namedStores returns the data directories in minikv's own settings, unless they only repeat the
// drives.
func (p *plan) namedStores(drives []string) (named []string) {
	for _, from := range []map[string]string{p.file, p.vars} {
		if list := from["MINIKV_DISKS_PATHS"]; list != "" {
			named = strings.Split(strings.ReplaceAll(list, ", ", ","), ",")
		} else if from["MINIKV_DATA"] != "" {
			named = []string{from["MINIKV_DATA"]}
		}
	}
	for _, path := range named {
		if !slices.ContainsFunc(drives, func(drive string) bool {
			return absolute(path) == absolute(drive) || absolute(path) == absolute(filepath.Join(drive, storeDir))
		}) {
			return named
		}
	}
	return nil
}

func errStoreMissing(drives []string) error {
	const afresh = "To start afresh from MinIO's files, without anything that was written since, remove " + storeDir + " from every drive"
	for _, drive := range drives {
		if stores, err := os.ReadFile(filepath.Join(drive, storeDir, elsewhereFile)); err == nil && len(stores) > 0 {
			return fmt.Errorf("minikv has taken over these drives, but its store is missing; it was in %s. "+
				"Mount or restore it, and name it in MINIKV_DATA if it is not on the drives. %s", strings.Join(strings.Fields(string(stores)), ", "), afresh)
		}
	}
	return fmt.Errorf("minikv has taken over these drives, but the directory %s with its store is missing from the first of them. "+
		"Mount or restore it. %s", storeDir, afresh)
}

// findStores sets t.drives, and returns the directories in which the store is or may be.
func (t *takeover) findStores(paths, named []string) (stores []string, err error) {
	begun := slices.ContainsFunc(paths, hasStoreDir)
	// A store directly in a path is accepted only as a further disk of the takeover's store.
	isAddedDisk := func(path string) bool {
		if hasMinIO(path) || hasStoreDir(path) {
			return false
		}
		return begun || slices.ContainsFunc(named, isStore)
	}
	for _, path := range paths {
		own := filepath.Join(path, storeDir)
		switch {
		case isStore(path) && !isAddedDisk(path):
			return nil, fmt.Errorf("%s holds a minikv store (minikv.json), and MinIO has used these directories too. Nothing was changed. "+
				"To go on with that store, move %s, %s and MinIO's buckets to another place; minikv import --from can read them there", path, minioSystemDir, storeDir)
		case isStore(path): // The user has added this disk to the store.
			stores = append(stores, path)
			continue
		case exists(filepath.Join(own, elsewhereFile)) && slices.ContainsFunc(named, isStore): // The user has moved the store.
		case exists(filepath.Join(own, elsewhereFile)) && named != nil:
			return nil, errStoreMissing(paths)
		case named != nil && hasStoreDir(path) && !slices.ContainsFunc(named, func(n string) bool { return absolute(n) == absolute(own) }):
			return nil, usagef("%s exists, but MINIKV_DATA or MINIKV_DISKS_PATHS names %s as the store. Remove the setting, or move the store there", own, named[0])
		case !exists(filepath.Join(own, elsewhereFile)):
			stores = append(stores, own)
		}
		for _, store := range named {
			if below, err := filepath.Rel(absolute(path), absolute(store)); err == nil && (below == "." || below[0] != '.') {
				return nil, usagef("MINIKV_DATA: %s would be among MinIO's buckets; allowed: a directory outside %s", store, path)
			}
		}
		t.drives = append(t.drives, path)
	}
	switch {
	case named != nil:
		return named, nil
	case begun && !slices.ContainsFunc(stores, exists):
		return nil, errStoreMissing(paths)
	}
	return stores, nil
}

// placeStore chooses the directories of a new store: one on each file system, unless shared is set.
// A drive without MinIO's data is left out, because it may be an unmounted disk (I27).
func (t *takeover) placeStore(shared bool) []string {
	for _, drive := range t.drives {
		switch own := filepath.Join(drive, storeDir); {
		case !miniofolder.IsDrive(drive), exists(filepath.Join(own, elsewhereFile)):
		case !shared && slices.ContainsFunc(t.create, func(other string) bool { return sameDisk([]string{other, own}) }):
			t.elsewhere = append(t.elsewhere, own)
		default:
			t.create = append(t.create, own)
		}
	}
	return t.create
}

// claim durably creates the directories that placeStore has chosen.
func (t *takeover) claim() error {
	for _, dir := range slices.Concat(t.create, t.elsewhere) {
		if err := t.claimDir(dir); err != nil {
			return fmt.Errorf("%w: let uid %d write there, or set MINIKV_DATA to a directory on another volume", err, os.Getuid())
		}
	}
	return nil
}

// claimDir creates dir. If the store is elsewhere, it leaves a file there that says where.
func (t *takeover) claimDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if slices.Contains(t.elsewhere, dir) {
		stores := []byte(strings.Join(t.create, "\n") + "\n")
		if err := vfs.AtomicWriteFile(vfs.OS(), filepath.Join(dir, elsewhereFile), stores, 0o600); err != nil {
			return err
		}
	}
	return vfs.SyncDir(vfs.OS(), filepath.Dir(dir))
}

// markDrives notes on the writable drives that the store is in other directories.
func (t *takeover) markDrives(stores []string) {
	var absolutes []string
	for _, store := range stores {
		absolutes = append(absolutes, absolute(store))
	}
	for _, drive := range t.drives {
		own := filepath.Join(drive, storeDir)
		if !miniofolder.IsDrive(drive) || exists(own) || os.Mkdir(own, 0o700) != nil {
			continue
		}
		if vfs.AtomicWriteFile(vfs.OS(), filepath.Join(own, elsewhereFile), []byte(strings.Join(absolutes, "\n")+"\n"), 0o600) != nil {
			_ = os.RemoveAll(own) // On a full drive, an empty directory would pass for the store's.
		}
		_ = vfs.SyncDir(vfs.OS(), drive) // The next start marks the drive again.
	}
}

// shareElsewhere returns the fraction of the drives that share no file system with the stores.
func (t *takeover) shareElsewhere(stores []string) float64 {
	elsewhere := 0
	for _, drive := range t.drives {
		if !slices.ContainsFunc(stores, func(store string) bool { return sameDisk([]string{drive, store}) }) {
			elsewhere++
		}
	}
	return float64(elsewhere) / float64(max(1, len(t.drives)))
}

// autoParity is the number of parity pieces in the erasure code that minikv chooses by itself.
const autoParity = 2

// parityFor returns the value of parityVariable for a store with that many disks: the configured
// one, raised to the folder's parity and limited to what the disks allow.
func (t *takeover) parityFor(disks int, configured string) string {
	var m int
	if _, err := fmt.Sscanf(configured, "EC:%d", &m); err != nil && (configured != "" || t.parity <= autoParity || disks < 4) {
		return configured
	}
	return fmt.Sprint("EC:", min(max(m, t.parity), disks/2))
}
