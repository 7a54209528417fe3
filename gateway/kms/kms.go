// Package kms is the key management for server-side encryption of objects. Three layers:
//
//	master key   a key of the store's ring (gateway/keyring), or one in a Vault outside
//	data key     random, in the metadata, sealed by its master; it seals the objects of some weeks
//	body's key   made of the data key for each body (gateway/seal)
//
// So changing a master key seals few data keys anew, and no object. Masters that have names, for
// SSE-KMS, are identities of an account: who may use them, policies say (kms:GenerateDataKey,
// kms:Decrypt), and one that is disabled opens nothing. Their data keys are sealed by the ring,
// too.
package kms

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"minikv/gateway/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/metadata"
	"minikv/gateway/seal"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Times.
const (
	// dataKeyLifetime is how long a data key seals new objects: so much one that was betrayed tells.
	dataKeyLifetime = 30 * 24 * time.Hour
	// secretCacheTTL is how long an opened one is kept here. A master outside that was disabled or is
	// away counts after that.
	secretCacheTTL = 5 * time.Minute
	// newestCacheTTL is how long another gateway's newer key may go unnoticed: it only seals.
	newestCacheTTL = time.Minute
	// lookupTimeout bounds the search for a key.
	lookupTimeout = time.Minute

	idLen    = 16
	triesMax = 10
)

// Options of Keys.
type Options struct {
	Accounts *iam.Directory
	Region   string // in the ARNs of keys
	Vault    *Vault // nil: there is none
	// RootAccount is the id of the account whose keys have no prefix in the Vault. If it is empty,
	// all accounts share the Vault's keys.
	RootAccount string
	// First is called when the store gets its first data key: from then on objects are lost with the
	// master keys. May be nil.
	First func()
}

// Keys finds keys. It implements objects.Keys. Safe for concurrent use.
type Keys struct {
	meta metadata.Store
	ring *keyring.Ring
	opt  Options

	mu     sync.Mutex
	opened map[string]openedKey // by id
	newest map[string]newestKey // by master

	lookups singleflight.Group
}

type openedKey struct {
	secret []byte
	until  time.Time
}

type newestKey struct {
	key   seal.Key
	until time.Time
}

// New makes Keys whose masters the ring has.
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
func (k *Keys) Newest(ctx context.Context, master string) (seal.Key, error) {
	if key, ok := k.cachedNewest(master); ok {
		return key, nil
	}
	key, err := k.sharedLookup(ctx, "of "+master, func(ctx context.Context) (seal.Key, error) {
		for try := 1; ; try++ {
			key, err := k.findNewest(ctx, master)
			if err == nil {
				k.mu.Lock()
				k.newest[master] = newestKey{key, time.Now().Add(newestCacheTTL)}
				k.mu.Unlock()
			}
			if !errs.Is(err, errs.Conflict) || try == triesMax { // else another gateway was first
				return key, err
			}
		}
	})
	return key, errs.Wrap("kms.Newest", err)
}

// sharedLookup looks for a key for all requests that want it meanwhile. Those that want another key
// don't wait: a Vault may be slow or away.
func (k *Keys) sharedLookup(ctx context.Context, which string, find func(context.Context) (seal.Key, error)) (seal.Key, error) {
	found := k.lookups.DoChan(which, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
		defer cancel()
		return find(ctx)
	})
	select {
	case a := <-found:
		return a.Val.(seal.Key), a.Err
	case <-ctx.Done():
		return seal.Key{}, ctx.Err()
	}
}

func (k *Keys) cachedNewest(master string) (seal.Key, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	n, ok := k.newest[master]
	return n.key, ok && time.Now().Before(n.until)
}

// findNewest reads the newest data key of a master, or makes one where that has sealed for long
// enough, or the ring has a newer key since.
func (k *Keys) findNewest(ctx context.Context, master string) (seal.Key, error) {
	master, inVault, err := k.resolveMaster(ctx, master)
	if err != nil {
		return seal.Key{}, err
	}
	rows, err := k.read(ctx, &metapb.DataKeysQuery{Newest: true, Master: master})
	if err != nil {
		return seal.Key{}, err
	}
	since, err := k.ring.Since(ctx) // which also forgets the ring of a store from before a restore
	if err != nil {
		return seal.Key{}, err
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
			if !errors.Is(err, errRetired) { // else new objects get a key that the Vault decrypts
				return seal.Key{ID: row.Id, Secret: secret}, err
			}
		}
	}
	return k.create(ctx, master, inVault, last)
}

func (k *Keys) create(ctx context.Context, master string, inVault bool, previousID []byte) (seal.Key, error) {
	key := seal.Key{ID: make([]byte, idLen), Secret: make([]byte, seal.KeyLen)}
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
	if err := metadata.RaiseLevel(ctx, k.meta, object.LevelSealed); err != nil {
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
	key, err := k.sharedLookup(ctx, "id "+string(id), func(ctx context.Context) (key seal.Key, err error) {
		rows, err := k.read(ctx, &metapb.DataKeysQuery{Ids: [][]byte{id}})
		if err == nil && len(rows) == 0 {
			err = errs.E("", errs.Corrupt, "the key %x that encrypted the object is missing", id)
		}
		if err == nil {
			key.Secret, err = k.decryptDataKey(ctx, rows[0])
		}
		return key, err
	})
	return key.Secret, errs.Wrap("kms.ByID", err)
}

// cachedSecret is the secret of a key that was opened not long ago.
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
