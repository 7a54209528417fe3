package mc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
)

func (s *session) cp() *cobra.Command {
	return s.transfer("cp SOURCE ... TARGET", "Copy objects and files", false)
}

func (s *session) mv() *cobra.Command {
	return s.transfer("mv SOURCE ... TARGET", "Move objects and files", true)
}

func (s *session) transfer(use, short string, move bool) *cobra.Command {
	var u uploadFlags
	var recursive bool
	c := command(use, short, 2, -1, func(ctx context.Context, args []string) error {
		last := len(args) - 1
		to, err := s.target(args[last])
		if err != nil {
			return err
		}
		if err := u.parse(); err != nil {
			return err
		}
		b := &batch{session: s, uploadFlags: &u, move: move, keepGoing: true}
		b.encryption.KeepKey = move
		var plans []plan
		for _, arg := range args[:last] {
			from, err := s.place(arg)
			if err != nil {
				return err
			}
			var jobs plan
			switch {
			case from.store != nil && from.bucket == "":
				err = errNoBucket
			case recursive && move && nested(from, to):
				err = fmt.Errorf("It overlaps the target `%s`; choose a target that is neither inside the source nor contains it", to.arg)
			case recursive:
				jobs, err = s.planTree(ctx, from, to)
			default:
				jobs, err = planOne(ctx, from, to, last > 1)
			}
			if err != nil {
				return unable(err, "copy `%s`", arg)
			}
			plans = append(plans, jobs)
			b.sources = append(b.sources, from)
		}
		if err := b.run(ctx, func(firstPass bool, do func(job) error) error {
			for _, jobs := range plans {
				if err := jobs(firstPass, do); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			return err
		}
		return b.result()
	})
	u.add(c)
	f := c.Flags()
	f.BoolVarP(&recursive, "recursive", "r", false, "copy everything whose name starts with SOURCE")
	f.BoolVarP(&u.preserve, "preserve", "a", false, "keep the mode, owner and times of files, and tags between stores")
	f.StringVar(&u.checksum, "checksum", "", "store a checksum: CRC32, CRC32C, CRC64NVME, SHA1 or SHA256")
	f.BoolVar(&u.md5, "md5", false, "send Content-MD5 with each upload")
	f.BoolVar(&u.onePart, "disable-multipart", false, "upload each object in one request")
	// Older scripts pass --continue to resume a copy. It is ignored, because copying everything again
	// has the same result.
	f.BoolP("continue", "c", false, "")
	_ = f.MarkHidden("continue") // The flag exists, so this cannot fail.
	return c
}

// target parses the destination argument of a copy. It refuses a relative path whose first element
// is neither an alias nor an existing directory, so that a mistyped alias does not become a local
// directory.
func (s *session) target(arg string) (place, error) {
	if arg == "" {
		return place{}, errors.New("the target is empty")
	}
	to, err := s.place(arg)
	if err != nil || to.store != nil {
		if err == nil && to.bucket == "" {
			err = errNoBucket
		}
		return to, unable(err, "copy to `%s`", arg)
	}
	if name, rest, _ := strings.Cut(arg, "/"); rest != "" && aliasName.MatchString(name) {
		if _, err := os.Stat(name); err != nil {
			return to, fmt.Errorf("there is neither an alias `%s` nor a folder of this name", name)
		}
	}
	return to, nil
}

// jobInto returns the job that copies an item to the name rel inside a folder.
func jobInto(from item, folder place, rel string) job {
	j := job{from: from, to: folder.below(rel)}
	if folder.store == nil {
		j.folder = folder.key
	}
	return j
}

// planOne returns the plan for copying one object or file. The copy keeps the source's base name if
// the target is a folder.
func planOne(ctx context.Context, from, to place, several bool) (plan, error) {
	one, err := from.describe(ctx)
	if err != nil {
		return nil, err
	}
	if one.mode.IsDir() {
		return nil, errors.New("It is a folder, so --recursive is required")
	}
	j := job{from: one, to: to}
	if several || to.isFolder(ctx) {
		j = jobInto(one, to, path.Base(from.key))
	}
	return func(_ bool, do func(job) error) error { return do(j) }, nil
}

// isFolder reports whether a place is an existing folder, or is written like one.
func (p place) isFolder(ctx context.Context) bool {
	if p.key == "" || strings.HasSuffix(p.key, "/") {
		return true
	}
	i, err := p.describe(ctx) // This fails for write-only credentials.
	return err == nil && i.mode.IsDir()
}

// planTree returns the plan for a recursive copy. As in MinIO's mc, the source is a prefix, even
// for local files, and each copy is named by the part of its path after the prefix's last slash. So
// "a/b" copies a/b/x to b/x and a/b2 to b2, and "a/b/" copies a/b/x to x.
func (s *session) planTree(ctx context.Context, from, to place) (plan, error) {
	walk, err := s.tree(ctx, from)
	if err != nil {
		return nil, err
	}
	return func(firstPass bool, do func(job) error) error {
		return walk(func(i item) error {
			emptyMarker := i.isMarker() && i.bytes == 0
			if !s.copyable(i, firstPass) || emptyMarker {
				return nil
			}
			return do(jobInto(i, to, i.rel))
		})
	}, nil
}

// treeWalk calls do for each item in the source of a recursive copy. The rel field of an item is
// its name in the target.
type treeWalk func(do func(item) error) error

func (s *session) tree(ctx context.Context, from place) (treeWalk, error) {
	if from.store == nil {
		return s.localTree(ctx, from)
	}
	start := strings.TrimPrefix(from.key, parent(from.key))
	if from.key == "" && !strings.HasSuffix(from.arg, "/") {
		start = from.bucket + "/"
	}
	found, err := from.hasKeys(ctx)
	// The credentials may allow access only to the object or the folder, and not to the whole prefix.
	if errorCode(err) == "AccessDenied" {
		one, err := from.describe(ctx)
		if err != nil || !one.mode.IsDir() {
			return func(do func(item) error) error { return do(one) }, err
		}
		from, start = from.asFolder(), start+"/"
	} else if err != nil {
		return nil, err
	} else if !found && from.key != "" {
		return nil, errNoObject
	}
	return func(do func(item) error) error {
		return from.walk(ctx, scope{recursive: true}, func(i item) error {
			i.rel = start + i.rel
			return do(i)
		})
	}, nil
}

func (s *session) localTree(ctx context.Context, from place) (treeWalk, error) {
	named, err := from.describe(ctx)
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(from.key, "/") {
		return func(do func(item) error) error { return from.walk(ctx, scope{recursive: true}, do) }, nil
	}
	if named.link && named.mode.IsDir() {
		return nil, fmt.Errorf("It is a symbolic link to a folder; write `%s/` to copy the folder's content", from.arg)
	}
	absolute, err := filepath.Abs(from.key)
	if err != nil {
		return nil, err
	}
	named.rel = filepath.Base(absolute)
	tops := []item{named}
	// If the parent directory cannot be read, only the named entry is copied.
	siblings, _ := os.ReadDir(filepath.Dir(absolute))
	for _, e := range siblings {
		if e.Name() != named.rel && strings.HasPrefix(e.Name(), named.rel) {
			i, err := fileItem(filepath.Join(filepath.Dir(absolute), e.Name()))
			if err != nil {
				return nil, err
			}
			s.warn("`%s` is included because its name starts with `%s`; end a folder's name with a slash to copy only its content", i.arg, named.rel)
			tops = append(tops, i)
		}
	}
	return func(do func(item) error) (err error) {
		for _, top := range tops {
			if top.mode.IsDir() && !top.link {
				err = walkDirectory(ctx, top.key, top.rel+"/", true, do)
			} else {
				err = do(top)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}, nil
}
