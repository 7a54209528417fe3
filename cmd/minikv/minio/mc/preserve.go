package mc

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/user"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// attrsHeader holds the owner, mode and times of a file that was uploaded with --preserve.
const attrsHeader = "X-Amz-Meta-Mc-Attrs"

// formatAttrs describes a file as NAME:VALUE/NAME:VALUE/..., which MinIO's mc also reads.
func formatAttrs(name string) (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(name, &st); err != nil {
		return "", &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	text := fmt.Sprintf("atime:%d#%d/gid:%d", st.Atim.Sec, st.Atim.Nsec, st.Gid)
	if g, err := user.LookupGroupId(fmt.Sprint(st.Gid)); err == nil {
		text += "/gname:" + g.Name
	}
	text += fmt.Sprintf("/mode:%d/mtime:%d#%d/uid:%d", st.Mode, st.Mtim.Sec, st.Mtim.Nsec, st.Uid)
	if u, err := user.LookupId(fmt.Sprint(st.Uid)); err == nil {
		text += "/uname:" + u.Username
	}
	return text, nil
}

// fileAttrs are the parsed values of attrsHeader.
type fileAttrs map[string]string

// parseAttrs reads attrsHeader, or the header of s3cmd, which has the same format.
func parseAttrs(h http.Header) fileAttrs {
	attrs := fileAttrs{}
	for pair := range strings.SplitSeq(cmp.Or(h.Get(attrsHeader), h.Get("X-Amz-Meta-S3cmd-Attrs")), "/") {
		if name, value, ok := strings.Cut(pair, ":"); ok {
			attrs[name] = value
		}
	}
	return attrs
}

func (a fileAttrs) number(name string) int {
	if n, err := strconv.Atoi(a[name]); err == nil {
		return n
	}
	return -1
}

// time parses an attribute of the form SECONDS#NANOSECONDS. If the attribute is missing or invalid,
// it returns the zero time, which leaves a file's time unchanged.
func (a fileAttrs) time(name string) time.Time {
	whole, fraction, _ := strings.Cut(a[name], "#")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return time.Time{}
	}
	nanoseconds, _ := strconv.ParseInt(fraction, 10, 64) // The nanoseconds are optional.
	return time.Unix(seconds, nanoseconds)
}

// apply sets the attributes that are present. Like cp -p, it keeps the owner if the process may
// not change it. It never sets the setuid, setgid or sticky bit.
func (a fileAttrs) apply(root *os.Root, name string) error {
	if len(a) == 0 {
		return nil
	}
	if mode := a.number("mode"); mode >= 0 {
		if err := root.Chmod(name, fs.FileMode(mode).Perm()); err != nil {
			return err
		}
	}
	if err := root.Chtimes(name, a.time("atime"), a.time("mtime")); err != nil {
		return err
	}
	if a["uid"] == "" && a["gid"] == "" {
		return nil
	}
	if err := root.Lchown(name, a.number("uid"), a.number("gid")); err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}
