// Package kms manages the keys for server-side encryption of objects. There are three layers of
// keys:
//
//	master key   a key of the store's key ring (gateway/keyring), or of an external Vault
//	data key     random, stored in the metadata, encrypted by its master; used for 30 days
//	body key     derived from the data key for each request body (gateway/payload/sse)
//
// Rotating a master key therefore re-encrypts only a few data keys, and no objects.
//
// The named KMS keys of SSE-KMS are identity rows of an account. Policies control their use
// (kms:GenerateDataKey and kms:Decrypt), and a disabled key can neither encrypt nor decrypt. Their
// data keys are also encrypted by the key ring.
//
// The main type is Keys; begin with Keys.Newest and Keys.ByID. Vault is the client for an external
// Vault.
package kms

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"minikv/gateway/auth/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/metadata"
	"minikv/gateway/payload/sse"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Lifetimes and limits.
const (
	// dataKeyLifetime is how long a data key is used for new objects. It limits how much data a leaked
	// key exposes.
	dataKeyLifetime = 30 * 24 * time.Hour
	// secretCacheTTL is how long a decrypted data key is cached. If a Vault key is disabled or the
	// Vault is unreachable, that takes effect only after this time.
	secretCacheTTL = 5 * time.Minute
	// newestCacheTTL is how long a gateway may keep using a data key after another gateway has created
	// a newer one. That is harmless, because the older key still decrypts.
	newestCacheTTL = time.Minute
	// lookupTimeout limits the time to find or create a data key.
	lookupTimeout = time.Minute

	idLen    = 16
	triesMax = 10
)

// Options configures Keys.
type Options struct {
	Accounts *iam.Directory
	Region   string // appears in the ARNs of keys
	Vault    *Vault // nil if no Vault is configured
	// RootAccount is the id of the account whose keys have no prefix in the Vault. If it is empty,
	// all accounts share the Vault's keys.
	RootAccount string
	// MinIOKey is the name in MINIO_KMS_SECRET_KEY, if any. The first write with it creates that key
	// in RootAccount, unless the name already has a meaning there or in the Vault.
	MinIOKey string
	// First, if not nil, is called when the store creates its first data key. From then on, losing the
	// master keys means losing objects.
	First func()
}

// Keys creates, decrypts and caches data keys. It implements objects.Keys, and is safe for
// concurrent use.
type Keys struct {
	meta metadata.Store
	ring *keyring.Ring
	opt  Options

	mu     sync.Mutex
	opened map[string]openedKey // decrypted data keys, by id
	newest map[string]newestKey // the current data key of each master key

	lookups singleflight.Group
}

type openedKey struct {
	secret []byte
	until  time.Time
}

type newestKey struct {
	key   sse.Key
	until time.Time
}

// New returns a Keys that stores data keys in meta, and encrypts them with ring or opt.Vault.
func New(meta metadata.Store, ring *keyring.Ring, opt Options) *Keys {
	k := &Keys{meta: meta, ring: ring, opt: opt}
	k.Forget()
	return k
}

// Forget implements objects.Keys.
func (k *Keys) Forget() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.opened, k.newest = map[string]openedKey{}, map[string]newestKey{}
}

// Newest implements objects.Keys.
func (k *Keys) Newest(ctx context.Context, master string) (sse.Key, error) {
	if key, ok := k.cachedNewest(master); ok {
		return key, nil
	}
	key, err := k.sharedLookup(ctx, "of "+master, func(ctx context.Context) (sse.Key, error) {
		for try := 1; ; try++ {
			key, err := k.findNewest(ctx, master)
			if err == nil {
				k.mu.Lock()
				k.newest[master] = newestKey{key, time.Now().Add(newestCacheTTL)}
				k.mu.Unlock()
			}
			if !errs.Is(err, errs.Conflict) || try == triesMax { // a conflict means that another gateway created a key first
				return key, err
			}
		}
	})
	return key, errs.Wrap("kms.Newest", err)
}

// sharedLookup runs find once for all concurrent requests for the same key. Requests for other keys
// do not wait for it, because a Vault may be slow or unreachable.
func (k *Keys) sharedLookup(ctx context.Context, which string, find func(context.Context) (sse.Key, error)) (sse.Key, error) {
	found := k.lookups.DoChan(which, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
		defer cancel()
		return find(ctx)
	})
	select {
	case a := <-found:
		return a.Val.(sse.Key), a.Err
	case <-ctx.Done():
		return sse.Key{}, ctx.Err()
	}
}

func (k *Keys) cachedNewest(master string) (sse.Key, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	n, ok := k.newest[master]
	return n.key, ok && time.Now().Before(n.until)
}

// findNewest reads the newest data key of a master key. It creates a new one if there is none, if
// the newest is older than dataKeyLifetime, or if the key ring has been rotated since it was
// created.
func (k *Keys) findNewest(ctx context.Context, master string) (sse.Key, error) {
	master, inVault, err := k.resolveMaster(ctx, master)
	if err != nil {
		return sse.Key{}, err
	}
	rows, err := k.read(ctx, &metapb.DataKeysQuery{Newest: true, Master: master})
	if err != nil {
		return sse.Key{}, err
	}
	since, err := k.ring.Since(ctx) // this also drops cached ring keys that a restore has removed
	if err != nil {
		return sse.Key{}, err
	}
	var last []byte
	if len(rows) > 0 {
		row := rows[0]
		last = row.Id
		made := time.UnixMilli(row.CreatedMs)
		if time.Since(made) < dataKeyLifetime && !made.Before(since) {
			secret, known := k.cachedSecret(row.Id)
			if !known {
				secret, err = k.decryptDataKey(ctx, row)
			}
			// If the Vault no longer decrypts this data key, create a new one for new objects.
			if !errors.Is(err, errRetired) {
				return sse.Key{ID: row.Id, Secret: secret}, err
			}
		}
	}
	return k.create(ctx, master, inVault, last)
}

func (k *Keys) create(ctx context.Context, master string, inVault bool, previousID []byte) (sse.Key, error) {
	key := sse.Key{ID: make([]byte, idLen), Secret: make([]byte, sse.KeyLen)}
	rand.Read(key.ID) // never fails
	rand.Read(key.Secret)
	cmd := &metapb.PutDataKey{Id: key.ID, Master: master, Instead: previousID}
	var err error
	if inVault {
		cmd.Sealed, err = k.opt.Vault.Encrypt(ctx, KeyName(master), key.Secret)
	} else if cmd.Sealed, err = k.ring.Seal(ctx, keyring.DataKeyPurpose(key.ID, master), key.Secret); err == nil {
		cmd.Ring = binary.BigEndian.Uint32(cmd.Sealed[1:])
	}
	if err != nil {
		return key, err
	}
	first := false
	if len(previousID) == 0 {
		all, err := k.read(ctx, &metapb.DataKeysQuery{Limit: 1})
		if err != nil {
			return key, err
		}
		first = len(all) == 0
	}
	_, err = k.meta.Do(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_PutDataKey{PutDataKey: cmd}})
	if err == nil && first && k.opt.First != nil {
		k.opt.First()
	}
	return key, err
}

// ByID implements objects.Keys.
func (k *Keys) ByID(ctx context.Context, id []byte) ([]byte, error) {
	if secret, ok := k.cachedSecret(id); ok {
		return secret, nil
	}
	key, err := k.sharedLookup(ctx, "id "+string(id), func(ctx context.Context) (key sse.Key, err error) {
		rows, err := k.read(ctx, &metapb.DataKeysQuery{Ids: [][]byte{id}})
		if err != nil {
			return key, err
		}
		if len(rows) == 0 {
			return key, errs.E("", errs.Corrupt, "the key %x that encrypted the object is missing", id)
		}
		key.Secret, err = k.decryptDataKey(ctx, rows[0])
		return key, err
	})
	return key.Secret, errs.Wrap("kms.ByID", err)
}

// cachedSecret returns the secret of a data key that was decrypted within secretCacheTTL.
func (k *Keys) cachedSecret(id []byte) (secret []byte, ok bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	o, ok := k.opened[string(id)]
	return o.secret, ok && time.Now().Before(o.until)
}

func (k *Keys) decryptDataKey(ctx context.Context, row *metapb.DataKeyRow) (secret []byte, err error) {
	if row.Ring == 0 {
		if k.opt.Vault == nil {
			return nil, errs.E("", errs.Locked, "the object is encrypted with a Vault key, but this gateway has no vault.address")
		}
		secret, err = k.opt.Vault.Decrypt(ctx, KeyName(row.Master), row.Sealed)
	} else {
		secret, err = k.ring.Open(ctx, keyring.DataKeyPurpose(row.Id, row.Master), row.Sealed)
	}
	if err != nil {
		return nil, err
	}
	k.mu.Lock()
	k.opened[string(row.Id)] = openedKey{secret, time.Now().Add(secretCacheTTL)}
	k.mu.Unlock()
	return secret, nil
}

func (k *Keys) read(ctx context.Context, q *metapb.DataKeysQuery) ([]*metapb.DataKeyRow, error) {
	a, err := k.meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_DataKeys{DataKeys: q}})
	return a.GetDataKeys().GetKeys(), err
}
