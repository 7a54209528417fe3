package tablecmd

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"minikv/internal/client/s3client"
	"minikv/internal/iceberg"
)

// Problem is the reason why a table or a namespace is damaged or was skipped.
type Problem struct {
	Name string
	Err  error
}

// entry is an entry of the catalog as it was read.
type entry struct {
	iceberg.Entry
	id       iceberg.Identifier
	etag     string
	modified time.Time
}

// nameOf separates the levels with slashes, because they may contain periods.
func nameOf(id iceberg.Identifier) string { return id.Namespace.Prefix() + id.Name }

// scan holds what a namespace and those below it contain.
type scan struct {
	Warehouse
	namespaces  []iceberg.Namespace
	entries     []entry
	directories []string // those that are named like a table's
	problems    []Problem
	namesake    string // a table that is left out, although it has the name of the scope
	only        string // the key of the entry, if the scope is one table
}

// Scope selects tables and views.
type Scope struct {
	// Path has the levels of a namespace, and may end with the name of a table or view. If it is
	// empty, the scope is the whole bucket.
	Path iceberg.Namespace
	// IsTable selects the table or view even if a namespace has the same name.
	IsTable bool
}

// notFound is the error for a Scope that names nothing.
type notFound string

func (n notFound) Error() string {
	return fmt.Sprintf("there is no %s; separate the levels of a name with slashes", string(n))
}

func (notFound) Unwrap() error { return fs.ErrNotExist }

// scan reads all entries in a scope, without listing the files of any table. A name that can be
// both means the namespace.
func (w Warehouse) scan(ctx context.Context, scope Scope) (*scan, error) {
	s, top := &scan{Warehouse: w}, scope.Path
	if len(top) == 0 {
		return s, s.visitChildren(ctx, top)
	}
	if !scope.IsTable {
		if err := s.visit(ctx, top); err != nil {
			return nil, err
		}
	}
	switch {
	case len(s.namespaces) > 0:
		s.noteNamesake(ctx, top)
		return s, nil
	case len(top) == 1:
		return nil, notFound(fmt.Sprintf("namespace %q", top[0]))
	}
	return w.scanTable(ctx, asTable(top))
}

func asTable(path iceberg.Namespace) iceberg.Identifier {
	return iceberg.Identifier{Namespace: path.Parent(), Name: path[len(path)-1]}
}

// noteNamesake looks for a table with the name of the namespace. It ignores errors, because the
// caller may have no rights outside the namespace.
func (s *scan) noteNamesake(ctx context.Context, n iceberg.Namespace) {
	if len(n) == 1 {
		return
	}
	if o, err := s.Bucket.Stat(ctx, asTable(n).Key(), "", 0); err == nil && o != nil && o.Size > 0 {
		s.namesake = nameOf(asTable(n))
	}
}

// scanTable selects one table. It reads the other entries of the namespace only to find a second
// name.
func (w Warehouse) scanTable(ctx context.Context, id iceberg.Identifier) (*scan, error) {
	s := &scan{Warehouse: w, only: id.Key()}
	if _, err := s.readEntries(ctx, id.Namespace); err != nil {
		return nil, err
	}
	s.problems = slices.DeleteFunc(s.problems, func(p Problem) bool { return p.Name != nameOf(id) })
	if len(s.problems) == 0 && len(s.selected()) == 0 {
		return nil, notFound(fmt.Sprintf("namespace, table or view %q", nameOf(id)))
	}
	return s, nil
}

// selected returns the entries in the scope.
func (s *scan) selected() []entry {
	return slices.DeleteFunc(slices.Clone(s.entries), func(e entry) bool { return s.only != "" && e.id.Key() != s.only })
}

// readEntries reads the entries of a directory, and reports whether that is a namespace.
func (s *scan) readEntries(ctx context.Context, n iceberg.Namespace) (isNamespace bool, _ error) {
	for o, err := range s.Bucket.List(s3client.ListOptions{Prefix: n.Prefix() + iceberg.Reserved + "/"}).All(ctx) {
		if err != nil {
			return false, err
		}
		isNamespace = isNamespace || o.Key == n.Key()
		if id, ok := iceberg.ParseEntryKey(o.Key); ok && o.Size > 0 {
			isNamespace = true
			s.report(nameOf(id), s.addEntry(ctx, id))
		}
	}
	return isNamespace, nil
}

// visit scans a directory that may be a namespace.
func (s *scan) visit(ctx context.Context, n iceberg.Namespace) error {
	isNamespace, err := s.readEntries(ctx, n)
	if err != nil {
		return err
	}
	if !isNamespace {
		if iceberg.IsTableDirectory(n.Prefix()) {
			s.directories = append(s.directories, n.Prefix())
		}
		return nil
	}
	s.namespaces = append(s.namespaces, n)
	s.report(n.Prefix(), s.checkRecord(ctx, n))
	return s.visitChildren(ctx, n)
}

func (s *scan) visitChildren(ctx context.Context, n iceberg.Namespace) error {
	for o, err := range s.Bucket.List(s3client.ListOptions{Prefix: n.Prefix(), Delimiter: "/"}).All(ctx) {
		if err != nil {
			return err
		}
		name := strings.TrimSuffix(o.Key[len(n.Prefix()):], "/")
		if !o.Prefix || iceberg.CheckName(name) != nil {
			continue
		}
		err := s.visit(ctx, n.Child(name))
		if err != nil && s3client.Status(err) != http.StatusForbidden {
			return err
		}
		s.report(o.Key, err)
	}
	return nil
}

// report records err, unless it is nil.
func (s *scan) report(name string, err error) {
	if err != nil {
		s.problems = append(s.problems, Problem{name, err})
	}
}

func (s *scan) addEntry(ctx context.Context, id iceberg.Identifier) error {
	body, h, err := s.read(ctx, id.Key(), iceberg.EntryBytesMax)
	if err != nil {
		return err
	}
	e := entry{id: id, etag: h.Get("Etag")}
	if e.Entry, err = iceberg.ParseEntry(body); err != nil {
		return fmt.Errorf("%s is damaged: %w", id.Key(), err)
	}
	if e.modified, err = http.ParseTime(h.Get("Last-Modified")); err != nil {
		return fmt.Errorf("reading the time of %s: %w", id.Key(), err)
	}
	s.entries = append(s.entries, e)
	return nil
}

func (s *scan) checkRecord(ctx context.Context, n iceberg.Namespace) error {
	body, _, err := s.read(ctx, n.Key(), iceberg.NamespaceBytesMax)
	if err != nil {
		return err
	}
	if _, err := iceberg.ParseNamespaceRecord(body); err != nil {
		return fmt.Errorf("%s is damaged: %w", n.Key(), err)
	}
	return nil
}

// directory returns the directory of the current metadata file.
func (e entry) directory() string {
	directory, _ := path.Split(e.Metadata)
	return directory
}

// checkOneName returns an error if another entry writes its files among those of e, as after half
// of a rename. Their histories cannot be told apart.
func (s *scan) checkOneName(e entry) error {
	i := slices.IndexFunc(s.entries, func(other entry) bool {
		return other.UUID == e.UUID && other.directory() == e.directory() && other.id.Key() != e.id.Key()
	})
	if i < 0 {
		return nil
	}
	return fmt.Errorf("it is also named %s; drop one of the two, without a purge", nameOf(s.entries[i].id))
}

// notes names a namesake, and the table directories to which no entry refers.
func (s *scan) notes() (notes []string) {
	if s.namesake != "" {
		notes = append(notes, s.namesake+" is read as a namespace; --table selects the table or view of that name")
	}
	used := map[string]bool{}
	for _, e := range s.entries {
		for _, directory := range append(iceberg.TableDirectories(e.Metadata), e.Directories...) {
			used[directory] = true
		}
	}
	for _, directory := range s.directories {
		inNamespace := strings.Count(directory, "/") > 1
		if inNamespace && !used[directory] {
			notes = append(notes, directory+" has no entry here: its table may be dropped, in another namespace, or not yet committed")
		}
	}
	return notes
}
