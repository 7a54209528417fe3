package command

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"minikv/internal/vfs"
)

// actAsOwner makes root, for the rest of the process, the user to whom all files of a folder
// belong: the server that runs as that user could not read what root writes there. Where some
// belong to root or another one, the server is taken to be root's.
func actAsOwner(dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var owner *syscall.Stat_t
	for _, entry := range entries {
		fi, err := entry.Info()
		if err != nil {
			return err
		}
		st, ok := fi.Sys().(*syscall.Stat_t)
		if !ok || st.Uid == 0 || (owner != nil && owner.Uid != st.Uid) {
			return nil
		}
		owner = st
	}
	if owner == nil {
		return nil
	}
	uid, gid := int(owner.Uid), int(owner.Gid)
	err = syscall.Setgroups([]int{gid})
	if err == nil {
		err = syscall.Setgid(gid)
	}
	if err == nil {
		err = syscall.Setuid(uid)
	}
	if err != nil {
		return fmt.Errorf("%s belongs to uid %d, and root cannot switch to that user (%w); run the command as that user", dir, uid, err)
	}
	return nil
}

// giveToOwner gives root's files in a data directory or a coordinator's folder to the owner of that
// folder, as whom the server runs. Other folders are left alone: a mistyped path must not give
// anything away.
func giveToOwner(e *env, dir string) {
	if os.Geteuid() != 0 || e.fs != nil || !exists(vfs.OS(), filepath.Join(dir, "minikv.json")) && !exists(vfs.OS(), filepath.Join(dir, "NODE")) {
		return
	}
	if err := chownToOwner(dir); err != nil {
		fmt.Fprintf(e.err, "minikv: files in %s still belong to root (%v): run chown -R --reference=%[1]s %[1]s\n", dir, err)
	}
}

func chownToOwner(dir string) error {
	root, err := os.OpenRoot(dir) // the owner's symbolic links cannot lead out of it
	if err != nil {
		return err
	}
	defer root.Close()
	var owner *syscall.Stat_t
	return fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		fi, err := root.Lstat(name)
		if err != nil {
			return err
		}
		st := fi.Sys().(*syscall.Stat_t)
		switch {
		case name == "." && st.Uid == 0:
			return fs.SkipAll
		case name == ".":
			owner = st
		case name == "lost+found" && fi.IsDir():
			return fs.SkipDir
		case st.Uid == 0:
			return root.Lchown(name, int(owner.Uid), int(owner.Gid))
		}
		return nil
	})
}
