package rest

import (
	"archive/zip"
	"bufio"
	"cmp"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/server/authzlog"
	"minikv/gateway/server/httpserver"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops/bulk"
	"minikv/proto/metapb"
)

// The central directory of a zip archive stays in memory until the archive ends. Each entry is
// charged zipEntryBytes plus twice the length of its key, so zipMemoryMax allows about 200,000
// objects in one archive. All archives together may use twice zipMemoryMax.
const (
	zipMemoryMax   = 128 << 20
	zipEntryBytes  = 512
	zipWriterBytes = 1 << 20 // the compressor and the buffers of one archive
)

// zipNameBytesMax limits the file name of an archive, which may be derived from a key.
const zipNameBytesMax = 2 * object.KeyBytesMax

// archive is the state of one zip download.
type archive struct {
	*call
	store   *objects.Objects
	entries []bulk.Entry
	memory  int64           // bytes acquired from Server.archives
	named   map[string]bool // the keys that the request lists explicitly
}

// zipObjects streams the selected objects as a zip archive. It selects and authorizes all objects
// before it sends the first byte, so that the usual failures get an error response. A later failure
// aborts the connection.
func zipObjects(c *call) error {
	var q bulk.ZipRequest
	store, err := c.bulkRequest(&q, &q.Bucket)
	if err != nil {
		return err
	}
	if len(q.Keys)+len(q.Prefixes) == 0 {
		return badRequest(`keys and prefixes are both empty; the prefix "" selects the whole bucket.`)
	}
	if len(q.Name) > zipNameBytesMax {
		return badRequest("name has %d bytes; at most %d are allowed.", len(q.Name), zipNameBytesMax)
	}
	a := &archive{call: c, store: store, named: map[string]bool{}}
	defer func() { c.s.memory.archives.Release(a.memory) }()
	c.Trail.Names = true
	if err := a.addKeys(q.Keys); err != nil {
		return err
	}
	if err := a.addPrefixes(q.Prefixes); err != nil {
		return err
	}
	if len(a.entries) == 0 {
		return newError(http.StatusNotFound, "NoSuchKey", "There is nothing to download: the folder is empty, or its objects are deleted.")
	}
	slices.SortFunc(a.entries, func(x, y bulk.Entry) int { return strings.Compare(x.Key, y.Key) })
	bulk.NameEntries(a.entries, q.Base)

	if !c.s.memory.archives.TryAcquire(zipWriterBytes) {
		return errArchivesBusy()
	}
	a.memory += zipWriterBytes
	name := cmp.Or(q.Name, q.Bucket+".zip")
	q = bulk.ZipRequest{} // the download may take hours, and needs only the entries
	c.ReleaseMemory()

	h := c.w.Header()
	h.Set("Content-Type", "application/zip")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	h.Set("Cache-Control", "private, no-store")
	h.Set("X-Accel-Buffering", "no")
	return a.write()
}

func errArchivesBusy() error {
	return newError(http.StatusServiceUnavailable, "SlowDown", "Other large archives are being downloaded; try again later.")
}

func (a *archive) add(key string, size uint64) error {
	n := int64(zipEntryBytes + 2*len(key))
	if a.memory+n > a.s.memory.zipMemoryMax {
		return newError(http.StatusRequestEntityTooLarge, "EntityTooLarge",
			fmt.Sprintf("The selection has more than %d objects, which is too many for one archive. Download it in parts, or with an S3 client.", len(a.entries)))
	}
	if !a.s.memory.archives.TryAcquire(n) {
		return errArchivesBusy()
	}
	a.memory += n
	a.entries = append(a.entries, bulk.Entry{Key: strings.Clone(key), Empty: size == 0})
	return nil
}

// check returns an error that names the object if the caller cannot read it.
func (a *archive) check(bucket *metapb.BucketRow, e objects.ListEntry) error {
	err := a.store.MayRead(a.ctx(), a.ask(iam.GetObject, ""), bucket, e)
	if why := omissionReason(err); why != "" && !errs.Is(err, errs.AccessDenied) {
		message := fmt.Sprintf("The object %q cannot be archived: %s.", e.Key, why)
		return errors.Join(newError(http.StatusBadRequest, "InvalidRequest", message), err)
	}
	return describeDenial(err, iam.GetObject, a.bucket, e.Key)
}

func (a *archive) addKeys(keys []string) error {
	for _, name := range keys {
		key, err := object.ParseKey(name)
		if err != nil {
			return keyError(name, err)
		}
		if key, err = a.store.ResolveKey(a.ctx(), a.bucket, key); err != nil {
			return err
		}
		name = string(key)
		if a.named[name] {
			continue
		}
		obj, err := a.store.Stat(a.ctx(), a.ask(iam.GetObject, key), objects.GetRequest{})
		if err != nil {
			return describeDenial(err, iam.GetObject, a.bucket, name)
		}
		if obj.Row == nil || obj.Row.DeleteMarker {
			return newError(http.StatusNotFound, "NoSuchKey", fmt.Sprintf("The key %q does not exist.", name))
		}
		a.named[name] = true
		if err := a.check(obj.Bucket, objects.ListEntry{Key: name, Row: obj.Row}); err != nil {
			return err
		}
		if err := a.add(name, obj.Size); err != nil {
			return err
		}
	}
	return nil
}

func (a *archive) addPrefixes(prefixes []string) error {
	slices.Sort(prefixes)
	outer := ""
	for i, prefix := range prefixes {
		if len(prefix) > object.KeyBytesMax {
			return badRequest("A prefix has %d bytes; at most %d are allowed.", len(prefix), object.KeyBytesMax)
		}
		if i > 0 && strings.HasPrefix(prefix, outer) {
			continue
		}
		outer = prefix
		query := &metapb.ListObjectsQuery{Prefix: prefix, Limit: listPage}
		for more := true; more; {
			ask := a.askList(query)
			// A listing also checks other actions on each key, and those decisions do not belong in the
			// audit log.
			ask.Heard = nil
			page, err := a.store.List(a.ctx(), ask, query)
			if err != nil {
				return describeDenial(err, iam.ListBucket, a.bucket, prefix)
			}
			for _, e := range page.Entries {
				query.After = e.Key
				if a.named[e.Key] {
					continue
				}
				if err := a.check(page.Bucket, e); err != nil {
					return err
				}
				if err := a.add(e.Key, e.Row.GetSize()); err != nil {
					return err
				}
			}
			more = page.Truncated
		}
	}
	return nil
}

func (a *archive) write() error {
	buffered := bufio.NewWriterSize(a.w, 64<<10)
	out := zip.NewWriter(buffered)
	// Deflate without compression costs no CPU time, and unlike Store it lets readers that do not
	// seek find the end of an entry.
	deflate, err := flate.NewWriter(nil, flate.NoCompression)
	if err != nil {
		return err
	}
	out.RegisterCompressor(zip.Deflate, func(w io.Writer) (io.WriteCloser, error) {
		deflate.Reset(w)
		return deflate, nil
	})
	for _, e := range a.entries {
		if e.Name == "" {
			continue
		}
		// An object that was selected by a prefix and has since been deleted is skipped, as a later
		// listing would skip it.
		if err := a.writeEntry(out, e); err != nil && (a.named[e.Key] || !errs.Is(err, errs.NoSuchKey)) {
			return err
		}
	}
	if err := out.Close(); err != nil {
		return err
	}
	return buffered.Flush()
}

func (a *archive) writeEntry(out *zip.Writer, e bulk.Entry) error {
	req := objects.GetRequest{WantBody: true, ReadOptions: payload.ReadOptions{Account: a.Account.ID(), Interrupt: a.w.interrupt}}
	req.Unsent = func() int64 { return httpserver.Unsent(a.ctx()) }
	wholeObject := func(obj *objects.Object) (off, n uint64, err error) {
		if obj.Row == nil || obj.Row.DeleteMarker {
			return 0, 0, errs.E("rest.zip", errs.NoSuchKey, "%s", e.Key)
		}
		return 0, obj.Size, obj.Unlock(nil)
	}
	obj, body, err := a.store.Open(a.ctx(), a.ask(iam.GetObject, object.Key(e.Key)), req, wholeObject)
	if err != nil {
		return err
	}
	defer body.Close()
	a.Trail.Done(authzlog.Key{Name: object.Key(e.Key)})
	w, err := out.CreateHeader(&zip.FileHeader{Name: e.Name, Method: zip.Deflate, Modified: time.UnixMilli(obj.Row.ModifiedMs).UTC()})
	if err != nil {
		return err
	}
	_, err = body.WriteTo(w)
	return err
}
