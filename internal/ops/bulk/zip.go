package bulk

import (
	"fmt"
	"path"
	"strings"
	"unicode"
)

// ZipRequest selects the objects of an archive.
type ZipRequest struct {
	Bucket   string   `json:"bucket"`
	Keys     []string `json:"keys,omitempty"`
	Prefixes []string `json:"prefixes,omitempty"` // an empty prefix selects the whole bucket
	Base     string   `json:"base,omitempty"`     // prefix that is removed from the names in the archive
	Name     string   `json:"name,omitempty"`     // file name of the download; the default is BUCKET.zip
}

// Entry is a member of an archive.
type Entry struct {
	Key   string
	Empty bool // whether the object has a size of zero
	// Name is the entry's path in the archive, which NameEntries sets. A directory's name ends with a
	// slash. Name is empty if the entry is left out, which happens to the marker of the base directory
	// and to a second marker of the same directory.
	Name string
}

// NameEntries sets the Name of each entry to its key without the prefix base. It changes a name
// where necessary, so that names are unique, no file has the name of a directory, and no entry
// escapes the directory into which the archive is extracted.
func NameEntries(entries []Entry, base string) {
	taken := make(map[string]bool, len(entries)) // names of files, and of directories without their final slash
	var renamed []*Entry
	for i := range entries {
		e := &entries[i]
		rest := strings.TrimPrefix(e.Key, base)
		isDir := e.Empty && strings.HasSuffix(e.Key, "/")
		switch {
		case isDir && rest == "":
			continue
		case isDir:
			e.Name = safePath(strings.TrimSuffix(rest, "/")) + "/"
		case rest == "":
			e.Name = safePath(path.Base(e.Key))
		default:
			e.Name = safePath(rest)
		}
		for dir := e.Name; strings.Contains(dir, "/"); {
			dir = dir[:strings.LastIndexByte(dir, '/')]
			taken[dir] = true
		}
	}
	for i := range entries {
		switch e := &entries[i]; {
		case e.Name == "":
		case taken[e.Name] || e.Name != strings.TrimPrefix(e.Key, base):
			renamed = append(renamed, e)
		default:
			taken[e.Name] = true
		}
	}
	copies := map[string]int{}
	for _, e := range renamed {
		if strings.HasSuffix(e.Name, "/") && taken[e.Name] {
			e.Name = ""
			continue
		}
		for name, ext := e.Name, path.Ext(e.Name); taken[e.Name]; {
			copies[name]++
			e.Name = fmt.Sprintf("%s (%d)%s", strings.TrimSuffix(name, ext), copies[name]+1, ext)
		}
		taken[e.Name] = true
	}
}

// safePath replaces with underscores anything that an extractor on some system could interpret as a
// parent directory, a root, a drive or a separator.
func safePath(name string) string {
	if len(name) > 1 && name[1] == ':' {
		name = name[:1] + "_" + name[2:]
	}
	segments := strings.Split(strings.Map(func(r rune) rune {
		if r == '\\' || unicode.IsControl(r) {
			return '_'
		}
		return r
	}, name), "/")
	for i, s := range segments {
		if strings.Trim(s, ". ") == "" { // Windows drops trailing dots and spaces
			segments[i] = strings.Repeat("_", max(len(s), 1))
		}
	}
	return strings.Join(segments, "/")
}
