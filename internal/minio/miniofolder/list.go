package miniofolder

import (
	"errors"
	"iter"
	"sort"
	"strings"
	"uuid"
)

// pathBytesMax ends the descent into directories. It is four times the length of the longest key.
const pathBytesMax = 4096

// ListOptions selects the keys of a listing.
type ListOptions struct {
	Prefix, Delimiter string
	After             string // a key or a common prefix
	Versions          bool   // include keys whose newest version is a delete marker
	Leftovers         bool   // include keys that have only leftovers
}

// List returns keys and common prefixes in byte order. It reads objects as the caller asks for
// them, and none before o.After. An error ends the sequence.
//
// An unreadable directory is a Key with Unlisted. If o.Prefix or o.After lies inside the directory,
// its name sorts before them.
func (d *Deployment) List(bucket string, o ListOptions) iter.Seq2[*Key, error] {
	if !isBucketName(bucket) {
		return func(yield func(*Key, error) bool) { yield(nil, errNoDirectory(bucket)) }
	}
	return d.list(bucket, o)
}

func (d *Deployment) list(bucket string, o ListOptions) iter.Seq2[*Key, error] {
	return func(yield func(*Key, error) bool) {
		l := &lister{ListOptions: o, d: d, bucket: bucket, yield: yield}
		l.finished = l.commonPrefix(o.After)
		if err := l.run(); err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

var errStopped = errors.New("the caller has ended the listing")

type lister struct {
	ListOptions
	d        *Deployment
	bucket   string
	yield    func(*Key, error) bool
	finished string // the latest common prefix, whose other keys are skipped
}

func (l *lister) run() error {
	n, err := l.d.bucket(l.bucket)
	if err != nil {
		return err
	}
	// The key "a/" is stored beside the directory "a", so the walk below would miss it.
	base := l.Prefix[:strings.LastIndexByte(l.Prefix, '/')+1]
	if !l.d.fsMode && base != "" && l.wants(base) {
		k, err := l.d.lookup(l.bucket, base)
		if err != nil {
			return err
		}
		if err := l.emit(k); err != nil {
			return err
		}
	}
	if base != "" {
		if n, err = l.d.resolve(n, base[:len(base)-1]); err != nil {
			return err
		}
	}
	if l.After <= base || strings.HasPrefix(l.After, base) {
		if err := l.descend(base, &directory{node: n, partial: true}, nil); err != nil {
			return err
		}
	}
	_, err = l.d.bucket(l.bucket) // A bucket that has gone in the meantime looks like its end.
	return err
}

func (l *lister) wants(key string) bool { return key > l.After && strings.HasPrefix(key, l.Prefix) }

func (l *lister) skips(key string) bool {
	return l.finished != "" && strings.HasPrefix(key, l.finished)
}

// commonPrefix returns the common prefix that stands for key, or "".
func (l *lister) commonPrefix(key string) string {
	rest, ok := strings.CutPrefix(key, l.Prefix)
	if i := strings.Index(rest, l.Delimiter); ok && l.Delimiter != "" && i >= 0 {
		return key[:len(l.Prefix)+i+len(l.Delimiter)]
	}
	return ""
}

func (l *lister) shows(k *Key) bool {
	switch {
	case k == nil:
		return false
	case k.Loss != nil:
		return true
	case len(k.Versions) == 0:
		return l.Leftovers && k.Leftovers > 0
	}
	return l.Versions || !k.Versions[0].DeleteMarker
}

// emit passes a key or its common prefix to the caller, if the options select it.
func (l *lister) emit(k *Key) error {
	if !l.shows(k) || l.skips(k.Name) {
		return nil
	}
	if prefix := l.commonPrefix(k.Name); prefix != "" {
		k, l.finished = &Key{Name: prefix, IsPrefix: true}, prefix
	}
	if !l.yield(k, nil) {
		return errStopped
	}
	return nil
}

// descend lists the keys that begin with base, which are in dir. parent may be nil.
func (l *lister) descend(base string, dir, parent *directory) (err error) {
	if dir.partial {
		// One key proves a common prefix, and the entries that have been read usually have one.
		if l.commonPrefix(base) != "" {
			if err := l.walk(base, dir, parent); err != nil || l.skips(base) {
				return err
			}
		}
		if dir, err = l.d.directory(dir.node); err != nil {
			return err
		}
	}
	loss := l.d.hidden(dir.node)
	if len(base) > pathBytesMax && len(dir.entries) > 0 {
		loss, dir = lost(LostUnsupported, "its path is longer than %d bytes", pathBytesMax), new(directory)
	}
	var k *Key
	switch {
	case loss != nil && base == "":
		return unavailable(errors.New("cannot list the directory " + l.bucket + ": " + loss.Reason))
	case loss != nil:
		if base != l.After && (parent == nil || l.d.hidden(parent.node) == nil) {
			k = &Key{Name: base, Unlisted: true, Loss: loss}
		}
	case l.d.fsMode && len(dir.entries) == 0 && l.wants(base):
		if k, err = l.d.plainKey(l.bucket, base, dir.node); err != nil {
			return err
		}
	}
	if err := l.emit(k); err != nil {
		return err
	}
	return l.walk(base, dir, parent)
}

// walk takes the steps of dir that lie within the listing.
func (l *lister) walk(base string, dir, parent *directory) error {
	steps := dir.steps
	if from, ok := strings.CutPrefix(max(l.Prefix, l.After), base); ok {
		if i := strings.IndexByte(from, '/'); i >= 0 {
			from = from[:i+1]
		}
		steps = steps[sort.Search(len(steps), func(i int) bool { return steps[i].key >= from }):]
	}
	inObject := dir.isObject() || parent.isObject()
	scanned := map[string]*directory{} // subdirectories between their two steps
	for len(steps) > 0 {
		s, key := steps[0], base+steps[0].key
		if !strings.HasPrefix(key, l.Prefix) {
			break
		}
		if l.skips(key) {
			steps = steps[sort.Search(len(steps), func(i int) bool { return !l.skips(base + steps[i].key) }):]
			clear(scanned)
			continue
		}
		steps = steps[1:]
		if !s.descend && !l.wants(key) {
			continue
		}
		n, err := l.d.entry(dir, s.name)
		if err != nil {
			return err
		}
		var k *Key
		switch {
		case l.d.fsMode && !s.descend:
			k, err = l.d.plainKey(l.bucket, key, n)
		case n.kinds.has(isDirectory) || n.kinds.has(isLink):
			sub := scanned[s.name]
			delete(scanned, s.name)
			if sub == nil {
				if sub, err = l.d.scan(n, fewEntries); err != nil {
					return err
				}
			}
			if s.descend {
				err = l.descend(key, sub, dir)
			} else {
				k, err = l.d.erasureKey(l.bucket, key, sub)
				scanned[s.name] = sub.withoutFilesOf(k)
			}
		case n.kinds.has(isFile) && !inObject && !dir.partial:
			k = &Key{Name: key, Leftovers: 1, Stray: lost(LostStrayFiles, "the file belongs to no object, so MinIO did not serve it either")}
		}
		if err != nil {
			return err
		}
		if err := l.emit(k); err != nil {
			return err
		}
	}
	return nil
}

// entry returns a child of dir. It asks the drives only if dir is partial.
func (d *Deployment) entry(dir *directory, name string) (node, error) {
	if dir.partial {
		return d.child(dir.node, name)
	}
	return dir.child(name), nil
}

// isObject reports whether dir, which may be nil, may be the directory of an object.
func (dir *directory) isObject() bool {
	return dir != nil && (dir.partial || dir.entries[metaName].has(isFile) || dir.entries[legacyName].has(isFile))
}

// withoutFilesOf returns dir without the steps for the data directories of k, which hold no keys.
func (dir *directory) withoutFilesOf(k *Key) *directory {
	if k == nil || dir.partial || len(dir.steps) == 1 {
		return dir
	}
	data := map[string]bool{}
	for _, v := range k.Versions {
		data[uuid.UUID(v.record.dataDir).String()] = true
	}
	rest := &directory{node: dir.node, entries: dir.entries}
	for _, s := range dir.steps {
		if !data[s.name] {
			rest.steps = append(rest.steps, s)
		}
	}
	return rest
}
