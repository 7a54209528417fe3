package backuprepo

import (
	"context"
	"crypto/hkdf"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
	"github.com/minio/sha256-simd"

	"minikv/internal/errs"
	"minikv/internal/storage/backuprepo/target"
	"minikv/internal/throttle"
)

// fileBytesMax limits a file, stored and decompressed. The largest is the manifest, which takes
// about 10 MB for each TB of blobs.
const fileBytesMax = 1<<31 - 1

// workers is the number of files or batches of blobs that are processed at once.
const workers = 4

// ErrNoRepository is wrapped by the error of Open for a location that has no files.
var ErrNoRepository = errors.New("there is no repository")

// Repository is an open repository. It is safe for concurrent use.
type Repository struct {
	target  target.Target
	key     []byte
	keyFile keyFile
	encoder *zstd.Encoder
	decoder *zstd.Decoder

	// unreadable names a file that counts as damaged only because the target answers with errors.
	unreadable atomic.Pointer[string]

	copiesMu throttle.Mutex
	copies   *copies // nil until a blob was found damaged
}

// Open opens the repository in t, and changes nothing. It returns errs.AccessDenied if the
// passphrase is wrong. If it succeeds, the Repository owns t.
func Open(ctx context.Context, t target.Target, passphrase string) (*Repository, error) {
	sizes, err := t.List(ctx, keysFolder)
	if err != nil {
		return nil, err
	}
	var refusal error
	var tried keyFile
	for _, name := range keyNames {
		k, err := readKeyFile(ctx, t, name, sizes)
		switch {
		case errs.Is(err, errs.Corrupt), err == nil && slices.Equal(k, tried):
		case err != nil:
			refusal = err
		default:
			if key, ok := k.unwrap(passphrase); ok {
				return newRepository(t, key, k)
			}
			tried, refusal = k, errs.E("", errs.AccessDenied, "the passphrase does not open the repository %s", t)
		}
	}
	if refusal != nil {
		return nil, refusal
	}
	return nil, explainMissingKey(ctx, t)
}

func readKeyFile(ctx context.Context, t target.Target, name string, sizes map[string]int64) (keyFile, error) {
	size, exists := sizes[name]
	if !exists {
		return nil, errs.E("", errs.Corrupt, "%s is missing", name)
	}
	k := make(keyFile, min(size, keyFileMax))
	if err := t.ReadAt(ctx, name, k, 0); err != nil {
		return nil, err
	}
	return k, checkKeyFile(name, k)
}

// explainMissingKey returns the error for a location without an intact key file.
func explainMissingKey(ctx context.Context, t target.Target) error {
	files, err := t.List(ctx, "")
	if err != nil {
		return err
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(files)), isLeftByInit)
	switch {
	case len(names) == 0:
		return errs.WrapKind("", errs.InvalidRequest, noRepository{t.String()})
	case slices.ContainsFunc(names, func(name string) bool { return numberOf(name) > 0 }):
		return errs.E("", errs.Corrupt, "both key files of the repository %s are missing or damaged: put back a copy of %s", t, keyNames[0])
	}
	return errs.E("", errs.InvalidRequest, "%s is neither a minikv repository nor empty: it contains %q. "+
		"Check the location; a new repository needs an empty directory or an unused prefix", t, names[0])
}

type noRepository struct{ location string }

func (noRepository) Unwrap() error { return ErrNoRepository }

func (e noRepository) Error() string {
	return "there is no repository at " + e.location + ": check the location and that its disk is mounted, or create one with minikv repo init"
}

func newRepository(t target.Target, key []byte, k keyFile) (_ *Repository, err error) {
	r := &Repository{target: t, key: key, keyFile: k}
	r.encoder, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(atOnce(workers)),
		zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false))
	if err != nil {
		return nil, err
	}
	r.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(atOnce(workers)), zstd.WithDecoderMaxMemory(fileBytesMax))
	return r, err
}

// Close releases the repository's connections.
func (r *Repository) Close() {
	r.decoder.Close()
	r.target.Close()
}

// Target returns the place of the repository's files.
func (r *Repository) Target() target.Target { return r.target }

// String returns the repository's location.
func (r *Repository) String() string { return r.target.String() }

// sealerOf returns the cipher of a file. Its key depends on the name, so files cannot be swapped.
func (r *Repository) sealerOf(name string) sealer {
	key, err := hkdf.Expand(sha256.New, r.key, "minikv repository "+name, keyLen)
	if err != nil {
		panic(err) // only for a wrong length
	}
	return newSealer(key)
}

// encode compresses and encrypts the content of a file.
func (r *Repository) encode(name string, plain []byte) []byte {
	return r.sealerOf(name).seal(nil, r.encoder.EncodeAll(plain, nil), nil)
}

// decode is the inverse of encode. It overwrites stored.
func (r *Repository) decode(name string, stored []byte) ([]byte, error) {
	if compressed, ok := r.sealerOf(name).open(stored, nil); ok {
		if plain, err := r.decoder.DecodeAll(compressed, nil); err == nil {
			return plain, nil
		}
	}
	return nil, errDamaged(name)
}

func (r *Repository) readAt(ctx context.Context, name string, dst []byte, offset int64) error {
	err := r.target.ReadAt(ctx, name, dst, offset)
	if errors.Is(err, target.ErrUnreadable) {
		r.unreadable.Store(&name)
	}
	return err
}

// readStored returns size bytes of a file as they are stored.
func (r *Repository) readStored(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	if offset < 0 || size < 0 || size > fileBytesMax || numberOf(name) == 0 {
		return nil, errDamaged(name)
	}
	stored := make([]byte, size)
	if err := r.readAt(ctx, name, stored, offset); err != nil {
		return nil, err
	}
	return stored, nil
}

// read returns the content of any file but a pack, or errs.Corrupt if it is missing or damaged.
func (r *Repository) read(ctx context.Context, f File) ([]byte, error) {
	stored, err := r.readStored(ctx, f.Name, 0, f.Size)
	if err != nil {
		return nil, err
	}
	return r.decode(f.Name, stored)
}

func (r *Repository) readJSON(ctx context.Context, f File, into any) error {
	plain, err := r.read(ctx, f)
	if err == nil && json.Unmarshal(plain, into) != nil {
		return errDamaged(f.Name)
	}
	return err
}

// Manifest reads a manifest. It returns errs.Corrupt if that is missing or damaged.
func (r *Repository) Manifest(ctx context.Context, f File) (*Manifest, error) {
	m := new(Manifest)
	if err := r.readJSON(ctx, f, m); err != nil {
		return nil, err
	}
	m.Manifest = f
	return m, nil
}
