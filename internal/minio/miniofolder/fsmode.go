package miniofolder

import (
	"cmp"
	"encoding/json"
	"io"
	"io/fs"
	"mime"
	"path"
	"strings"
	"time"
)

const (
	plainMetaName     = "fs.json"
	plainMetaBytesMax = 4 << 20 // enough for 10,000 parts

	unknownETag = "00000000000000000000000000000000-1"
	emptyETag   = "d41d8cd98f00b204e9800998ecf8427e"
)

// plainKey reads a key in FS mode, where an object is a plain file or an empty directory. It
// returns nil if n is neither.
func (d *Deployment) plainKey(bucket, name string, n node) (*Key, error) {
	if loss := d.hidden(n); loss != nil {
		return &Key{Name: name, Loss: loss}, nil
	}
	var v *Version
	var err error
	if slash := strings.HasSuffix(name, "/"); slash && n.kinds.has(isDirectory) {
		v, err = d.emptyDirectory(bucket, name, n.path)
	} else if !slash && n.kinds.has(isFile) {
		v, err = d.plainVersion(bucket, name, n.path)
	}
	switch {
	case isTransient(err):
		return nil, unavailable(err)
	case err != nil && !isAbsent(err):
		return &Key{Name: name, Loss: lost(LostDamaged, "it cannot be read").because(err)}, nil
	case v == nil:
		return nil, nil
	}
	return &Key{Name: name, Versions: []*Version{v}}, nil
}

func plainMetaDir(path string) string { return systemBucket + "/buckets/" + path }

func plainRecord(info fs.FileInfo) *record {
	r := newRecord()
	r.kind, r.modified = typeObject, info.ModTime().UnixNano()
	return r
}

func (d *Deployment) emptyDirectory(bucket, name, path string) (*Version, error) {
	fsys, empty := d.drives[0].FS, true
	if _, err := readEntries(fsys, path, 1, func(fs.DirEntry) { empty = false }); err != nil || !empty {
		return nil, err
	}
	// A directory does not become an object when the user deletes the copied keys in it. Their
	// metadata is then still there.
	_, err := readEntries(fsys, plainMetaDir(path), 2, func(e fs.DirEntry) { empty = empty && !e.IsDir() })
	unreadable := err != nil && !isAbsent(err)
	if unreadable || !empty {
		return nil, err
	}
	info, err := fs.Lstat(fsys, path)
	if err != nil {
		return nil, err
	}
	r := plainRecord(info)
	r.user["etag"], r.user["content-type"] = emptyETag, "application/octet-stream"
	return d.describe(bucket, name, r), nil
}

func (d *Deployment) plainVersion(bucket, name, file string) (*Version, error) {
	fsys := d.drives[0].FS
	info, err := fs.Lstat(fsys, file)
	if err != nil {
		return nil, err
	}
	r, edited := plainRecord(info), false
	text, meta, err := readFile(fsys, plainMetaDir(file)+"/"+plainMetaName, plainMetaBytesMax)
	if err == nil {
		if err := r.parsePlainMeta(text); err != nil {
			return nil, err
		}
		// Users may edit the files of FS mode, and MinIO then serves them with their old ETag.
		edited = info.ModTime().Sub(meta.ModTime()) > time.Minute
	} else if !isAbsent(err) {
		return nil, err
	}
	hasParts := len(r.numbers) > 0
	resized := hasParts && r.storedBytes() != info.Size()
	if !hasParts || resized {
		// The whole file is read as one part.
		r.numbers = []int64{1}
		r.storedSizes = []int64{info.Size()}
		r.plainSizes = nil
	}
	r.user["etag"] = cmp.Or(r.user["etag"], unknownETag)
	if r.user["content-type"] == "" {
		guess, _, _ := strings.Cut(mime.TypeByExtension(path.Ext(name)), ";")
		r.user["content-type"] = cmp.Or(guess, "application/octet-stream")
	}
	v := d.describe(bucket, name, r)
	v.source = plainFile{fsys, file, info, r.storedSizes}
	v.ETagIsMD5 = v.ETagIsMD5 && !edited
	if !hasParts || resized {
		v.Parts = nil
	}
	if resized && !edited {
		v.Loss = lost(LostDamaged, "its file does not have the size of its parts")
	}
	return v, nil
}

func (r *record) parsePlainMeta(text []byte) error {
	var file struct {
		Meta  map[string]string
		Parts []struct{ Number, Size, ActualSize int64 }
	}
	if json.Unmarshal(text, &file) != nil || len(file.Meta) > fieldsMax || len(file.Parts) > partsMax {
		return errMalformed
	}
	for name, value := range file.Meta {
		r.setMetadata(name, value, false)
	}
	for _, p := range file.Parts {
		r.numbers = append(r.numbers, p.Number)
		r.storedSizes = append(r.storedSizes, p.Size)
		r.plainSizes = append(r.plainSizes, p.ActualSize)
	}
	if !r.hasValidParts() {
		return errMalformed
	}
	return nil
}

// plainFile is the source of a version in FS mode. The file is the concatenation of the parts.
type plainFile struct {
	fsys  fs.FS
	path  string
	info  fs.FileInfo
	sizes []int64
}

func (p plainFile) open(i int, offset int64) (io.ReadCloser, error) {
	f, err := reopenFile(p.fsys, p.path, p.info)
	if err != nil {
		return nil, err
	}
	start := offset
	for _, size := range p.sizes[:i] {
		start += size
	}
	return section{io.NewSectionReader(f, start, p.sizes[i]-offset), f}, nil
}
