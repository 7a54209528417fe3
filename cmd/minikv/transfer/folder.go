package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"mime"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"minikv/internal/textenc"
)

// Folder is a Store in the local file system. Its root is one of three kinds of directory: an
// export with a subdirectory for each bucket, a single exported bucket, or a plain directory, whose
// files become the objects of a bucket that the user names.
type Folder struct {
	root         string
	singleBucket bool // root itself is the directory of the bucket
	plain        bool // root is not an export, so file paths are used as keys unchanged
	buckets      []string
}

// manifest is the content of the file manifestName, which describes an exported bucket.
type manifest struct {
	Format int    `json:"format"`
	Bucket string `json:"bucket"`

	Settings map[string]string `json:"settings,omitempty"` // the document of each setting, by property name
	Record   json.RawMessage   `json:"record,omitempty"`
}

const exportFormat = 1

// sidecar is the content of the file NAME%meta, which holds the properties of the exported file
// NAME. Its ETag, parts and checksums are valid only while Size and Modified match that file.
type sidecar struct {
	Size     int64             `json:"size"`
	Modified time.Time         `json:"modified"`
	ETag     string            `json:"etag"`
	Parts    []int64           `json:"parts,omitempty"`
	Headers  Headers           `json:"headers"`
	Metadata map[string]string `json:"metadata,omitempty"`
	Tags     string            `json:"tags,omitempty"`

	Checksums  Checksums  `json:"checksums,omitzero"`
	Lock       Lock       `json:"lock,omitzero"`
	ACL        string     `json:"acl,omitempty"`
	Encryption Encryption `json:"encryption,omitzero"` // at the source; the exported file is not encrypted
}

func sidecarOf(o *Object) sidecar {
	return sidecar{
		Size: o.Size, Modified: o.Modified, ETag: o.ETag, Parts: o.Parts, Headers: o.Headers, Metadata: o.Metadata, Tags: o.Tags,
		Checksums: o.Checksums, Lock: o.Lock, ACL: o.ACL, Encryption: o.Encryption,
	}
}

// save writes the sidecar next to the given exported file.
func (d sidecar) save(file string) error {
	text, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return replaceFile(file+metaSuffix, append(text, '\n'))
}

// OpenFolder opens a directory as a source, and detects whether it is an export, a single exported
// bucket or a plain directory. It refuses the data directory of a MinIO server.
func OpenFolder(path string) (*Folder, error) {
	f := &Folder{root: path}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	a, err := f.readManifest(path)
	if a != nil || err != nil {
		f.singleBucket, f.buckets = true, []string{a.name()}
		return f, err
	}
	for _, e := range entries {
		a, err := f.readManifest(filepath.Join(path, e.Name()))
		if err != nil {
			return nil, err
		}
		if a != nil {
			f.buckets = append(f.buckets, e.Name())
		}
	}
	f.singleBucket = len(f.buckets) == 0
	if f.plain = f.singleBucket; f.plain {
		if file := f.findMinIOFile(path); file != "" {
			return nil, fmt.Errorf("%s holds the data of a MinIO server (%s), but is not one of its drives. Its files are not the objects. "+
				"Name the directories that have .minio.sys/format.json, and select objects with --bucket and --prefix", path, file)
		}
	}
	return f, nil
}

// CreateFolder returns a Folder to export buckets to. It creates the directory if necessary.
func CreateFolder(path string) (*Folder, error) {
	return &Folder{root: path}, os.MkdirAll(path, 0o700)
}

func (a *manifest) name() string {
	if a == nil {
		return ""
	}
	return a.Bucket
}

// readManifest reads the manifest of dir. It returns nil and no error if dir has no readable
// manifest.
func (*Folder) readManifest(dir string) (*manifest, error) {
	name := filepath.Join(dir, manifestName)
	b, err := os.ReadFile(name)
	if err != nil {
		return nil, nil //nolint:nilerr // the directory is not an export
	}
	if b, err = textenc.Decode(name, b); err != nil {
		return nil, err
	}
	a := &manifest{}
	if err := json.Unmarshal(b, a); err != nil || a.Format != exportFormat {
		return nil, fmt.Errorf("%s is of a format that this version does not know (%w)", name, err)
	}
	return a, nil
}

func (f *Folder) String() string { return f.root }

// Buckets returns the names of the exported buckets. It returns an error for a plain directory.
func (f *Folder) Buckets(context.Context) ([]string, error) {
	if f.plain {
		return nil, errors.New("its files are of no bucket yet")
	}
	return f.buckets, nil
}

func (f *Folder) dir(bucket string) string {
	if f.singleBucket {
		return f.root
	}
	return filepath.Join(f.root, bucket)
}

// Make creates the directory and the manifest of a bucket, unless they exist. It refuses a
// directory that has other files and no manifest.
func (f *Folder) Make(_ context.Context, bucket string, _ Bucket) error {
	dir := f.dir(bucket)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if a, err := f.readManifest(dir); a != nil || err != nil {
		return err
	}
	if has, err := os.ReadDir(dir); err != nil || len(has) > 0 {
		return errors.Join(err, fmt.Errorf("%s holds other files; name an empty folder, or one that was exported to", dir))
	}
	return errors.Join(f.updateManifest(bucket, func(*manifest) {}), syncDir(f.root))
}

// Stat returns the object that the file of a key represents.
func (f *Folder) Stat(_ context.Context, bucket, key string) (*Object, error) {
	file, err := f.pathOf(bucket, key)
	if err != nil {
		return nil, err
	}
	return f.statFile(file, key)
}

// statFile builds an Object from a file's size, modification time and sidecar. It returns
// errNotFound if the path is not a regular file.
func (f *Folder) statFile(file, key string) (*Object, error) {
	st, err := os.Stat(file)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, errNotFound
	}
	if err != nil {
		return nil, err
	}
	if !st.Mode().IsRegular() {
		return nil, errNotFound
	}
	entry := Entry{Key: key, Size: st.Size(), Modified: st.ModTime(), Latest: true}
	o := &Object{Entry: entry, First: st.Size(), Odd: true, file: file, bare: true}
	if f.plain {
		o.Headers.ContentType = mime.TypeByExtension(filepath.Ext(file))
		return o, nil
	}
	d, err := readSidecar(file)
	if errors.Is(err, fs.ErrNotExist) {
		return o, nil // Without a sidecar, the file was added by hand.
	}
	if err != nil {
		o.damage = damagedFileError(file, fmt.Sprintf("its %s file cannot be read (%v)", metaSuffix, err))
		return o, nil
	}
	o.bare = false
	o.Headers = d.Headers
	o.Metadata = d.Metadata
	o.Tags = d.Tags
	o.Lock = d.Lock
	o.ACL = d.ACL
	o.Encryption = d.Encryption
	switch {
	case !d.Modified.Equal(o.Modified): // The file was edited, so the recorded ETag does not apply.
	case d.Size != o.Size:
		o.damage = damagedFileError(file, fmt.Sprintf("it has %d bytes, and export wrote %d", o.Size, d.Size))
	default:
		o.ETag, o.Odd = d.ETag, false
		o.Parts = d.Parts
		o.Checksums = d.Checksums
	}
	return o, nil
}

// readSidecar reads the sidecar that belongs to a file.
func readSidecar(file string) (d sidecar, err error) {
	text, err := os.ReadFile(file + metaSuffix)
	if err != nil {
		return d, err
	}
	err = json.Unmarshal(text, &d)
	return d, err
}

// Open opens the file of a key.
func (f *Folder) Open(_ context.Context, bucket string, e Entry) (*Object, io.ReadCloser, error) {
	name, err := f.pathOf(bucket, e.Key)
	if err != nil {
		return nil, nil, err
	}
	o, err := f.statFile(name, e.Key)
	if err != nil {
		return nil, nil, err
	}
	if o.Size != e.Size || !o.Modified.Equal(e.Modified) {
		return nil, nil, errChanged
	}
	if o.damage != nil {
		return nil, nil, o.damage
	}
	file, err := os.Open(name)
	return o, file, err
}

// Read opens a byte range of the file of a key.
func (f *Folder) Read(_ context.Context, bucket string, e Entry, from, length int64) (io.ReadCloser, error) {
	name, err := f.pathOf(bucket, e.Key)
	if err != nil {
		return nil, err
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(file, from, length), file}, nil
}

// Layouts yields the part sizes that the export recorded or, if there are none, guesses.
func (*Folder) Layouts(_ context.Context, _ string, o *Object) iter.Seq[[]int64] {
	if len(o.Parts) == 0 {
		return guessLayouts(o.Size, o.parts())
	}
	return func(yield func([]int64) bool) { yield(o.Parts) }
}

// pathOf returns the path of the file of a key, whether or not the file exists.
func (f *Folder) pathOf(bucket, key string) (string, error) {
	path := f.dir(bucket)
	if f.plain {
		if !filepath.IsLocal(filepath.FromSlash(key)) {
			return "", errNotFound
		}
		return filepath.Join(path, filepath.FromSlash(key)), nil
	}
	parts := strings.Split(key, "/")
	for i, part := range parts {
		names := escapeName(part)
		last := i == len(parts)-1
		for j, name := range names {
			path = filepath.Join(path, name)
			if last && j == len(names)-1 {
				break
			}
			if isDir(path + dirSuffix) {
				path += dirSuffix
			}
		}
	}
	if isDir(path) {
		path += fileSuffix
	}
	return path, nil
}

func isDir(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}
