package command

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"minikv/coordinator/backupfile"
	"minikv/internal/node/datadir"
	"minikv/volume/store"
)

// warnOfAbsentVolumes names the volumes of restored metadata that should be on the disks of dir,
// but are not.
func (t restoreTarget) warnOfAbsentVolumes(dir *datadir.Dir, volumes []backupfile.Volume) {
	paths := []string{dir.Volume(1)}
	if dir.Disks != nil {
		for _, disk := range dir.Disks.InUse() {
			paths = append(paths, datadir.VolumeOn(disk))
		}
	}
	found := map[string]bool{}
	for _, path := range paths {
		if id, err := store.ReadID(t.fs, path); err == nil {
			found[hex.EncodeToString(id[:])] = true
		}
	}
	var absent []string
	for _, v := range expectedVolumes(volumes, found, dir.Membership() != datadir.NeverJoined) {
		if !found[v.ID] {
			absent = append(absent, fmt.Sprintf("volume %d", v.Number))
		}
	}
	if len(absent) == 0 {
		return
	}
	fmt.Fprintf(t.warn, "minikv: warning: this restored only the metadata, and did not find the object data of %s in %s. "+
		"Put back each volume that is not on another node before you start the server. "+
		"If the data is lost, restore a repository with minikv restore --repo\n", strings.Join(absent, ", "), strings.Join(t.paths, ", "))
}

// expectedVolumes leaves out the volumes that belong to other nodes than the one whose data
// directory has the volumes found. A node of a cluster may have none.
func expectedVolumes(all []backupfile.Volume, found map[string]bool, isNode bool) []backupfile.Volume {
	node := ""
	if i := slices.IndexFunc(all, func(v backupfile.Volume) bool { return found[v.ID] }); i >= 0 {
		node = all[i].Node
	} else if !isNode {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(v backupfile.Volume) bool { return v.Node != node })
}
