package mc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/internal/wildcard"
)

// mirrorCommand holds the flags and the state of one mirror command.
type mirrorCommand struct {
	batch
	from, to                 place
	overwrite, remove, watch bool
	exclude                  []string
	existing                 map[string]*targetEntry // the target's entries, by their relative names
}

// targetEntry describes a file or object in the target of a mirror. It is small, because all
// entries of the target are kept in memory.
type targetEntry struct {
	bytes    int64
	modified time.Time
	inSource bool
}

func (s *session) mirror() *cobra.Command {
	m := &mirrorCommand{batch: batch{session: s, uploadFlags: new(uploadFlags)}, existing: map[string]*targetEntry{}}
	c := command("mirror SOURCE TARGET", "Bring a folder or bucket up to date", 2, 2, m.mirror)
	m.add(c)
	f := c.Flags()
	f.BoolVar(&m.overwrite, "overwrite", false, "replace what has another size or is older than the source")
	f.BoolVar(&m.overwrite, "force", false, "") // the former name of --overwrite
	_ = f.MarkHidden("force")                   // The flag exists, so this cannot fail.
	f.BoolVar(&m.remove, "remove", false, "remove what is not in the source")
	f.BoolVarP(&m.watch, "watch", "w", false, "not supported")
	f.BoolVar(&m.dry, "dry-run", false, "only print the changes")
	f.StringArrayVar(&m.exclude, "exclude", nil, "neither copy nor remove these names (* and ? also match a slash)")
	f.BoolVarP(&m.preserve, "preserve", "a", false, "keep the mode, owner and times of files, and tags between stores")
	f.BoolVar(&m.keepGoing, "skip-errors", false, "continue after an object fails")
	f.BoolVar(&m.retry, "retry", false, "try each object up to three times")
	return c
}

func (m *mirrorCommand) mirror(ctx context.Context, args []string) error {
	if err := m.prepare(ctx, args[0], args[1]); err != nil {
		return err
	}
	// Record what the target holds. A local target that does not exist yet is empty.
	if _, err := os.Stat(m.to.key); m.to.store != nil || !errors.Is(err, fs.ErrNotExist) {
		if err := m.to.walk(ctx, scope{recursive: true}, func(i item) error {
			if i.mode.IsRegular() && !m.excluded(i) {
				m.existing[i.rel] = &targetEntry{bytes: i.bytes, modified: i.modified}
			}
			return nil
		}); err != nil {
			return unable(err, "list `%s`", args[1])
		}
	}
	// The source is walked in each pass. Only the first one collects conflicts and checks the
	// removals.
	var conflicts []error
	if err := m.run(ctx, func(firstPass bool, do func(job) error) error {
		err := m.from.walk(ctx, scope{recursive: true}, func(i item) error {
			if m.excluded(i) || !m.copyable(i, firstPass) {
				return nil
			}
			j := jobInto(i, m.to, i.rel)
			needed, conflict := m.compare(j)
			if conflict != nil && firstPass {
				conflicts = append(conflicts, conflict)
			}
			if !needed {
				return nil
			}
			return do(j)
		})
		if err == nil && firstPass && m.remove {
			err = m.checkRemovals(ctx)
		}
		return err
	}); err != nil {
		return err
	}
	for _, err := range conflicts {
		m.failed.Store(true)
		m.printError(err)
	}
	if m.remove {
		if err := m.removeExtra(ctx); err != nil {
			return err
		}
	}
	return m.result()
}

// prepare validates the arguments. A source that is missing must not count as empty, or --remove
// would empty the target.
func (m *mirrorCommand) prepare(ctx context.Context, source, target string) (err error) {
	if m.watch {
		return errors.New("mc mirror --watch is not supported: use MinIO's own mc; `minikv import --follow` keeps up with another store")
	}
	if slices.Contains(m.exclude, "") { // An empty pattern would exclude everything in MinIO's mc.
		return errors.New("--exclude is empty; give a pattern or leave the flag out")
	}
	if m.from, err = m.place(source); err != nil {
		return err
	}
	if m.from.store != nil && m.from.bucket == "" {
		return errors.New("mc mirror of a whole store is not supported: `minikv import --from URL` copies it with versions and settings")
	}
	if m.to, err = m.target(target); err != nil {
		return err
	}
	m.from, m.to = m.from.asFolder(), m.to.asFolder()
	if i, err := m.from.describe(ctx); err != nil || !i.mode.IsDir() {
		return unable(cmp.Or(err, errors.New("It is not a folder")), "mirror `%s`", source)
	}
	m.sources = []place{m.from}
	m.skipUnsafe = m.keepGoing
	// As in MinIO's mc, --attr implies --preserve for a local source.
	if m.attr != "" && m.from.store == nil {
		m.preserve = true
	}
	return m.parse()
}

func (m *mirrorCommand) excluded(i item) bool {
	return slices.ContainsFunc(m.exclude, func(pattern string) bool { return wildcard.Match(pattern, strings.TrimPrefix(i.rel, "/")) })
}

// compare reports whether a job must run. It returns a conflict if the target differs and would be
// replaced with --overwrite.
func (m *mirrorCommand) compare(j job) (needed bool, conflict error) {
	rel := strings.TrimPrefix(j.from.rel, "/")
	if j.to.store == nil {
		rel = path.Clean(rel)
	}
	old := m.existing[rel]
	if old == nil {
		return j.to.store == nil || j.to.key != "", nil // The root of a bucket cannot have a folder marker.
	}
	old.inSource = true
	if m.overwrite {
		return old.bytes != j.from.bytes || j.from.modified.After(old.modified), nil
	}
	// Objects have times in whole seconds, so a file can seem newer than its own copy.
	if old.bytes != j.from.bytes || j.from.modified.Truncate(time.Second).After(old.modified) {
		conflict = fmt.Errorf("Overwrite not allowed for `%s`. Use `--overwrite` to override this behavior", j.to.arg)
	}
	return false, conflict
}

// targetPlace returns the place of the target's entry with the relative name rel.
func (m *mirrorCommand) targetPlace(rel string) place {
	if m.to.store != nil {
		return m.to.at(m.to.key + rel) // The method below would drop a leading slash.
	}
	return m.to.below(rel)
}

// checkRemovals refuses a --remove that would delete a part of its own source, which happens if
// one argument lies inside the other.
func (m *mirrorCommand) checkRemovals(ctx context.Context) error {
	source, target := m.from.prefixID(), m.to.prefixID()
	if m.from.store == nil {
		source, target = strings.TrimSuffix(source, "/")+"/", strings.TrimSuffix(target, "/")+"/"
	}
	if (m.from.store == nil) != (m.to.store == nil) || source == target {
		return nil
	}
	for _, rel := range slices.Sorted(maps.Keys(m.existing)) {
		name, inside := strings.CutPrefix(target+rel, source)
		if !inside || m.existing[rel].inSource || m.excluded(item{rel: name}) {
			continue
		}
		extra := m.targetPlace(rel)
		if m.from.store != nil {
			twin, err := m.from.at(m.from.key + name).describe(ctx)
			if err != nil || twin.mode.IsDir() {
				continue
			}
			if !sameBucket(ctx, twin, extra) {
				return nil
			}
		}
		return fmt.Errorf("--remove would delete `%s`, which is part of the source, so nothing was changed; "+
			"choose a source and a target that do not overlap, or add --exclude", extra.arg)
	}
	return nil
}

func (m *mirrorCommand) removeExtra(ctx context.Context) error {
	for _, rel := range slices.Sorted(maps.Keys(m.existing)) {
		if m.existing[rel].inSource {
			continue
		}
		extra := m.targetPlace(rel)
		var err error
		if !m.dry {
			err = unable(extra.remove(ctx), "remove `%s`", extra.arg)
		}
		switch {
		case err != nil && !m.keepGoing:
			return err
		case err != nil:
			m.failed.Store(true)
			m.printError(err)
		case m.dry || m.json || !m.quiet:
			m.printResult(fields{"key": extra.arg}, "Removed `%s`.", extra.arg)
		}
	}
	return nil
}
