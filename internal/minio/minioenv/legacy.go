package minioenv

// Releases up to e603bd8 read fewer sources than MinIO, in another order. A store without RulesFile
// may be theirs, and an upgrade must neither hide it nor change its root. It is therefore served
// only if both sets of rules agree about these.

import (
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// RulesFile is an empty file in the data directories of a store that follows MinIO's rules.
	RulesFile = "MINIO-RULES"
	// StoreDir is the subdirectory of a drive that holds the store. MinIO ignores it.
	StoreDir = ".minikv"
)

func (v Vars) legacyDrives(paths []string) []string {
	if len(paths) > 0 {
		return paths
	}
	if listed := strings.Fields(v["MINIO_VOLUMES"]); len(listed) > 0 {
		return listed
	}
	return []string{defaultDrive()}
}

// legacyStore returns a directory of the store that the legacy rules find, or "" if there is none
// or it has RulesFile. A directory without metadata is left from an interrupted first start.
func (v Vars) legacyStore(l Launch) (store string) {
	for _, dir := range slices.Concat(l.Stores, storeDirs(v.legacyDrives(l.Paths))) {
		has := func(name string) bool { return exists(filepath.Join(dir, name)) }
		if has(RulesFile) {
			return ""
		}
		used := has("coordinator") || has("FOUNDED")
		if store == "" && used && has("minikv.json") {
			store = dir
		}
	}
	return store
}

// storeDirs returns the directories in which the drives can have a store.
func storeDirs(drives []string) (dirs []string) {
	for _, pattern := range drives {
		for _, drive := range Expand(pattern) {
			if u, err := url.Parse(drive); err == nil && u.Scheme != "" && u.Host != "" {
				drive = u.Path
			}
			dirs = append(dirs, filepath.Clean(drive), filepath.Join(drive, StoreDir))
		}
	}
	return dirs
}

// checkLegacyStore refuses the settings that a store has ignored so far, if they would give it
// other drives, addresses or root credentials. v has the variables without config.env.
func (s *Setup) checkLegacyStore(v Vars, l Launch) error {
	store := v.legacyStore(l)
	if store == "" {
		return nil
	}
	var ignored []string
	if !slices.Equal(storeDirs(s.Drives), storeDirs(v.legacyDrives(l.Paths))) {
		ignored = append(ignored, fmt.Sprintf("the drives %s, which %s names", strings.Join(s.Drives, " "), s.drivesSource()))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Vars)) {
		if s.Vars[name] != v[name] && Own(name) {
			ignored = append(ignored, name+" in config.env")
		}
	}
	if s.File.Address != "" || s.File.ConsoleAddress != "" || s.File.CertsDir != "" {
		ignored = append(ignored, "the addresses and certs-dir in "+s.File.name)
	}
	if source := s.otherRootSource(v); source != "" {
		ignored = append(ignored, "root's credentials in "+source)
	}
	if ignored == nil {
		return nil
	}
	return fmt.Errorf("the store in %s comes from minikv 0.4.0 or earlier, or from a restore, and has ignored %s. "+
		"To keep the store as it is, remove these settings. To have them apply as on MinIO, create the empty file %s",
		store, strings.Join(ignored, "; "), filepath.Join(store, RulesFile))
}

// otherRootSource returns the source of root's credentials if the legacy rules have found others.
func (s *Setup) otherRootSource(v Vars) string {
	user, _ := v.credential("access_key", userNames) // With an error, the store has not started.
	password, _ := v.credential("secret_key", passwordNames)
	root, _ := s.Keys()
	switch {
	case password.Value == "", password.Value == DefaultPassword && root.Password.Value != DefaultPassword: // Those gave way to MinIO's.
		return ""
	case password.Value != root.Password.Value:
		return root.Password.Source
	case user.Value != root.User.Value:
		return root.User.Source
	}
	return ""
}

func (s *Setup) drivesSource() string {
	if len(s.File.drives()) > 0 {
		return s.File.name
	}
	for _, name := range driveVariables {
		if s.Vars[name] != "" {
			return name
		}
	}
	if s.Vars.On(distributedMode) {
		return distributedNodes
	}
	return "MINIO_DATA_DIR"
}
