package icebergapi

import (
	"cmp"
	"crypto/rand"
	"path"
	"slices"
	"strings"

	"minikv/gateway/objects"
	"minikv/internal/iceberg"
	"minikv/internal/iceberg/tablemeta"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Table properties that concern the catalog.
const (
	metadataPathProperty = "write.metadata.path"
	compressionProperty  = "write.metadata.compression-codec"
)

// pathProperties move some of a table's files out of its location.
var pathProperties = []string{metadataPathProperty, "write.data.path", "write.object-storage.path", "write.folder-storage.path"}

// directoriesOf returns the directories into which clients write the files of a table. The first is
// its location.
func (c *call) directoriesOf(m *tablemeta.Metadata) (directories []string, err error) {
	locations := []string{m.Location()}
	for _, name := range pathProperties {
		if location := m.Property(name); location != "" {
			locations = append(locations, location)
		}
	}
	for _, location := range locations {
		key, err := c.parseLocation(location)
		if err != nil {
			return nil, err
		}
		directories = append(directories, key+"/")
	}
	return directories, nil
}

func (c *call) parseLocation(location string) (string, error) {
	key, err := iceberg.ParseLocation(string(c.bucket), location)
	if err != nil {
		return "", badRequest("The location %q cannot be used: %v.", location, err)
	}
	return key, nil
}

// batch collects the operations of one attempt to change tables.
type batch struct {
	c     *call
	ops   []objects.BatchOp
	bytes int64 // of the new metadata files
	// newPaths are the keys and directories on which a table begins to depend.
	newPaths []string
}

func (b *batch) add(ops ...objects.BatchOp) { b.ops = append(b.ops, ops...) }

// putMetadata adds a new metadata file and the entry that points to it, and returns the file's key.
func (b *batch) putMetadata(t *table, m *tablemeta.Metadata) (string, error) {
	if codec := m.Property(compressionProperty); codec != "" && !strings.EqualFold(codec, "none") {
		return "", badRequest("The property %s must be none, not %q. The bucket's compression applies instead.", compressionProperty, codec)
	}
	b.bytes += int64(len(m.JSON()))
	if b.bytes > b.c.catalog.metadataMax {
		return "", b.c.errMetadataSize()
	}
	directory, err := b.c.parseLocation(cmp.Or(m.Property(metadataPathProperty), m.Location()+"/metadata"))
	if err != nil {
		return "", err
	}
	number, numbered := iceberg.MetadataNumber(t.entry.Metadata)
	if numbered {
		number++
	}
	key := iceberg.NewMetadataKey(directory+"/", number)
	if len(key) > object.KeyBytesMax {
		return "", badRequest("The location is too long: the key of a metadata file would have more than %d bytes.", object.KeyBytesMax)
	}
	next := iceberg.Entry{Metadata: key, History: t.entry.History, Directories: t.entry.Directories}
	if next.History == "" || path.Dir(t.entry.Metadata) != directory {
		next.History = iceberg.NewUUID()
	}
	file := absent(key).replace(m.JSON())
	file.Put.Attributes.UserMetadata = []*metapb.Pair{{Name: iceberg.Mark, Value: next.History}}
	b.add(file)
	return key, b.putEntry(t, m, next)
}

// putEntry adds the operations that store e under t's name. It fills in the kind and the UUID, and
// adds the directories of m to those that the table has used.
func (b *batch) putEntry(t *table, m *tablemeta.Metadata, e iceberg.Entry) error {
	directories, err := b.c.directoriesOf(m)
	if err != nil {
		return err
	}
	if moves(t.meta, m) {
		b.newPaths = slices.Concat(b.newPaths, directories, []string{e.Metadata})
	}
	used := slices.Concat(e.Directories, iceberg.TableDirectories(e.Metadata))
	for _, directory := range directories {
		used = append(used, iceberg.TableDirectories(directory)...)
	}
	slices.Sort(used)
	e.Kind, e.UUID = b.c.kind, m.UUID()
	e.Directories = slices.Compact(used)
	text := e.Encode()
	if len(text) > iceberg.EntryBytesMax {
		return badRequest("The %s %s has had too many locations.", e.Kind, t.id)
	}
	b.add(t.object.replace(text))
	if err := b.claim(t, e); err != nil {
		return err
	}
	if t.meta != nil {
		return nil
	}
	return b.addName(t.id)
}

// moves reports whether next has other directories than base, which may be nil.
func moves(base, next *tablemeta.Metadata) bool {
	differs := func(name string) bool { return base.Property(name) != next.Property(name) }
	return base == nil || base.Location() != next.Location() || slices.ContainsFunc(pathProperties, differs)
}

// addName ties the batch to the namespace of a new name.
func (b *batch) addName(id iceberg.Identifier) error {
	b.newPaths = append(b.newPaths, id.Key())
	if slices.Contains(b.newPaths, id.Namespace.Key()) {
		return nil
	}
	op, err := b.c.addToNamespace(id.Namespace)
	if err != nil {
		return err
	}
	b.add(op)
	b.newPaths = append(b.newPaths, id.Namespace.Key())
	return nil
}

// claim adds a claim on each new directory of an entry whose purge would not notice the entry (C4).
// A purge does notice the entries of the namespace that holds the directory, and namespaces in it.
func (b *batch) claim(t *table, e iceberg.Entry) error {
	n := t.id.Namespace
	for _, directory := range e.Directories {
		known := t.meta != nil && slices.Contains(t.entry.Directories, directory)
		if known || n.Owns(directory, e.UUID) || strings.HasPrefix(n.Prefix(), directory) {
			continue
		}
		claim := []objects.BatchOp{
			put(iceberg.ClaimKey(directory, t.id), []byte(t.id.Key())),
			put(iceberg.LastClaimKey(directory), []byte(rand.Text())),
		}
		if mayOmitClaim(directory, e.UUID) {
			_, err := b.c.Port.Objects.AuthorizeBatch(b.c.ctx(), b.c.scanAsk(), claim)
			if isDenied(err) {
				continue
			}
			if err != nil {
				return err
			}
		}
		b.add(claim...)
	}
	return nil
}

// mayOmitClaim reports whether a table can do without a claim that its writer may not store.
// Release 0.5.0 asks for no permission in such a directory, which may be a tenant's with a hash as
// its name.
func mayOmitClaim(directory, uuid string) bool {
	return !iceberg.IsUUIDDirectory(directory) && !iceberg.WasEmpty(directory, uuid)
}

// check refuses new paths that a lifecycle rule would expire. Only a caller who may write them
// learns of the rule, as in S3.
func (b *batch) check() error {
	if len(b.newPaths) == 0 {
		return nil
	}
	c := b.c
	bucket, err := c.Port.Objects.AuthorizeBatch(c.ctx(), c.scanAsk(), b.ops)
	if err != nil {
		return err
	}
	rules, err := c.Port.Objects.LifecycleOf(c.ctx(), bucket)
	if err != nil {
		return err
	}
	if id, found := iceberg.ExpiringRule(rules, b.newPaths...); found {
		return badRequest("The lifecycle rule %q of the bucket would expire the objects of the %s. Limit the rule to another prefix.", id, c.kind)
	}
	return nil
}

func (b *batch) write() error {
	if err := b.check(); err != nil {
		return err
	}
	return b.c.write(b.ops...)
}
