package minio

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"minikv/internal/node/disks"
)

// volumeDepthMax is how far below a mount point the server looks for a drive.
const volumeDepthMax = 2

// checkDefaultDrive refuses to begin an empty store in a directory that nobody has named, while
// MinIO's data is on another volume.
func (p *plan) checkDefaultDrive() error {
	if !p.setup.DefaultDrive || p.takeover != nil || isStore(p.data) {
		return nil
	}
	drive := findDrive("/", 1)
	for _, point := range disks.ReadMounts().All() {
		if drive == "" && point != "/" {
			drive = findDrive(point, volumeDepthMax)
		}
	}
	if drive == "" {
		drive = findDrive(p.data, volumeDepthMax)
	}
	if drive != "" {
		return usagef("%s has MinIO's data, but no setting names a drive. To serve that data, name all its drives in MINIO_VOLUMES; "+
			"for an empty store, set MINIO_VOLUMES=%s", drive, p.data)
	}
	return nil
}

// findDrive returns a drive of MinIO that is dir, or at most depth levels below it, or "".
func findDrive(dir string, depth int) string {
	top, _, _ := strings.Cut(strings.TrimPrefix(dir, "/"), "/")
	if slices.Contains([]string{"proc", "sys", "dev"}, top) {
		return ""
	}
	if hasMinIO(dir) || isStore(filepath.Join(dir, storeDir)) {
		return dir
	}
	if depth == 0 {
		return ""
	}
	entries, _ := os.ReadDir(dir) // A mount point may be a file, or closed to this user.
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		if drive := findDrive(filepath.Join(dir, e.Name()), depth-1); drive != "" {
			return drive
		}
	}
	return ""
}
