package backuprepo

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"minikv/internal/errs"
	"minikv/internal/storage/backuprepo/target"
)

// InitOptions configure a new repository.
type InitOptions struct {
	Passphrase string
	Owner      Position
	Now        time.Time
	// SingleWriter accepts a target that cannot create a file exclusively.
	SingleWriter bool
	// Lock is that of WriteOptions. Unless it is zero, the target must have object lock.
	Lock time.Duration
	// KeyMemory is the memory in KiB that the derivation of the key needs. Only tests set it.
	KeyMemory uint32
}

// Init creates a repository in t, which must be empty, or finishes an interrupted Init.
func Init(ctx context.Context, t target.Target, o InitOptions) error {
	if utf8.RuneCountInString(o.Passphrase) < passphraseMin {
		return errs.E("", errs.Invalid, "the passphrase must have at least %d characters", passphraseMin)
	}
	r, err := Open(ctx, t, o.Passphrase)
	if errors.Is(err, ErrNoRepository) {
		r, err = createKey(ctx, t, o)
	}
	if err != nil {
		return err
	}
	defer r.decoder.Close()
	files, err := t.List(ctx, "")
	if err != nil {
		return err
	}
	for name := range files {
		if numberOf(name) > 0 && !isLeftByInit(name) {
			return errs.E("", errs.Conflict, "%s is a repository already", t)
		}
	}
	if err := r.repairKeyFiles(ctx, files); err != nil {
		return err
	}
	return r.writeHead(ctx, 1, &head{Position: o.Owner, Since: o.Now})
}

// isLeftByInit reports whether an Init that has failed may have left a file.
func isLeftByInit(name string) bool {
	temporary := strings.HasSuffix(name, ".tmp") && (strings.HasPrefix(name, keysFolder+"/") || strings.HasPrefix(name, headName(1)))
	probe := strings.HasPrefix(name, probesFolder+"/") && numberOf(name) > 0
	return temporary || probe
}

// createKey tests the target, and writes the first key file.
func createKey(ctx context.Context, t target.Target, o InitOptions) (*Repository, error) {
	if err := Probe(ctx, t, func(name string) error { return checkFeatures(ctx, t, name, o) }); err != nil {
		return nil, err
	}
	var flags byte
	if o.SingleWriter {
		flags = flagSingleWriter
	}
	key := make([]byte, keyLen)
	rand.Read(key) // never fails
	r, err := newRepository(t, key, newKeyFile(key, o.Passphrase, flags, cmp.Or(o.KeyMemory, keyMemory)))
	if err != nil {
		return nil, err
	}
	if err = r.createOnce(ctx, keyNames[0], r.keyFile); errors.Is(err, target.ErrExists) {
		// The request was repeated after a lost response, or another Init has come first.
		r.decoder.Close()
		return Open(ctx, t, o.Passphrase)
	}
	return r, err
}

// Probe creates a small file with a random name, calls f, and deletes the file.
func Probe(ctx context.Context, t target.Target, f func(name string) error) error {
	name := newName(probesFolder, 1)
	if err := t.Create(ctx, name, []byte(name)); err != nil {
		return err
	}
	defer t.Delete(ctx, name) // if this fails, a later backup deletes the file
	return f(name)
}

// checkFeatures uses an existing file to test exclusive creation and object lock.
func checkFeatures(ctx context.Context, t target.Target, name string, o InitOptions) error {
	if !o.SingleWriter {
		other := newName(probesFolder, 1)
		defer t.Delete(ctx, other) // as in Probe
		err := createNewThenExisting(ctx, t, other, name)
		if err == nil || errs.Is(err, errs.Unsupported) {
			return errs.E("", errs.InvalidRequest, "%s supports neither If-None-Match nor hard links, so two servers that write to it at once "+
				"could destroy backups. If that cannot happen, run minikv repo init --single-writer", t)
		}
		if !errors.Is(err, target.ErrExists) {
			return err
		}
	}
	if o.Lock == 0 {
		return nil
	}
	// The period exceeds the 15 minutes by which S3 lets the clocks differ.
	err := t.Lock(ctx, name, o.Now.Add(20*time.Minute))
	if errors.Is(err, target.ErrGovernance) { // the period of the backups may be long enough
		err = t.Lock(ctx, name, o.Now.Add(2*o.Lock))
	}
	if errors.Is(err, target.ErrGovernance) {
		return err
	}
	if err == nil {
		if err = t.Delete(ctx, name); errors.Is(err, target.ErrLocked) {
			return nil
		}
	}
	if errs.Is(err, errs.Unavailable) || errors.Is(err, context.Canceled) {
		return err // says nothing about the bucket
	}
	err = cmp.Or(err, errors.New("the server has deleted a locked file"))
	return errs.E("", errs.InvalidRequest, "backup.lock needs a bucket with object lock: %s", errs.Plain(err))
}

// createNewThenExisting creates two files exclusively. The new one shows that the target can create
// a file in this way at all, and the existing one should fail with target.ErrExists.
func createNewThenExisting(ctx context.Context, t target.Target, fresh, existing string) error {
	err := t.CreateExclusive(ctx, fresh, []byte(fresh))
	// Either the request was repeated after a lost response, or the target refuses every name.
	if errors.Is(err, target.ErrExists) {
		err = t.ReadAt(ctx, fresh, make([]byte, len(fresh)), 0)
		if errs.Is(err, errs.Corrupt) {
			return errs.E("", errs.Unsupported, "a new file is refused as existing")
		}
	}
	if err != nil {
		return err
	}
	return t.CreateExclusive(ctx, existing, []byte(existing))
}

// createOnce creates a file whose name another writer may choose too.
func (r *Repository) createOnce(ctx context.Context, name string, data []byte) error {
	if r.keyFile.singleWriter() {
		return r.target.Create(ctx, name, data)
	}
	return r.target.CreateExclusive(ctx, name, data)
}

// repairKeyFiles writes the key files that are missing or damaged. One that is intact stays, even
// if it differs, because it may be the last key of other data.
func (r *Repository) repairKeyFiles(ctx context.Context, sizes map[string]int64) error {
	for _, name := range keyNames {
		if err := r.repairKeyFile(ctx, name, sizes); err != nil {
			return errs.E("", errs.KindOf(err), "cannot write the key file %s: %s", name, errs.Plain(err))
		}
	}
	return nil
}

func (r *Repository) repairKeyFile(ctx context.Context, name string, sizes map[string]int64) error {
	if _, err := readKeyFile(ctx, r.target, name, sizes); !errs.Is(err, errs.Corrupt) {
		return err
	}
	if _, exists := sizes[name]; exists {
		if err := r.target.Delete(ctx, name); err != nil {
			return err
		}
	}
	return r.target.Create(ctx, name, r.keyFile)
}
