package command

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"minikv/internal/vfs"
)

// actAsOwner permanently switches a process that runs as root to the user who owns all files in
// dir, because a server that runs as that user could not read files that root creates there. If any
// file belongs to root, or the files have different owners, it assumes that the server runs as root
// and does nothing.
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
		if vfs.IsPlatformFile(entry.Name()) {
			continue
		}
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
	uid := int(owner.Uid)
	if err := becomeUser(uid, int(owner.Gid)); err != nil {
		return fmt.Errorf("%s belongs to uid %d, and root cannot switch to that user (%w); run the command as that user", dir, uid, err)
	}
	return nil
}

// becomeUser sets the groups before the user, because only root may change them.
func becomeUser(uid, gid int) error {
	if err := syscall.Setgroups([]int{gid}); err != nil {
		return err
	}
	if err := syscall.Setgid(gid); err != nil {
		return err
	}
	return syscall.Setuid(uid)
}

// giveToOwner changes the owner of root's files in dir to the owner of dir, who is the user that
// the server runs as. It acts only if the process runs as root and dir is a data directory or a
// coordinator's directory, so that a mistyped path does not hand other files to that user.
func giveToOwner(e *env, dir string) {
	if os.Geteuid() != 0 || e.fs != nil {
		return
	}
	isStoreDir := exists(vfs.OS(), filepath.Join(dir, "minikv.json")) || exists(vfs.OS(), filepath.Join(dir, "NODE"))
	if !isStoreDir {
		return
	}
	if err := chownToOwner(dir); err != nil {
		fmt.Fprintf(e.err, "minikv: files in %s still belong to root (%v): run chown -R --reference=%[1]s %[1]s\n", dir, err)
	}
}

func chownToOwner(dir string) error {
	// os.Root keeps the owner's symbolic links from leading out of dir.
	root, err := os.OpenRoot(dir)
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
		case vfs.IsPlatformFile(fi.Name()) && fi.IsDir():
			return fs.SkipDir
		case vfs.IsPlatformFile(fi.Name()):
			return nil
		case st.Uid == 0:
			return root.Lchown(name, int(owner.Uid), int(owner.Gid))
		}
		return nil
	})
}
