package backups

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/object"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// View serves a backup through the S3 API, read-only. It is a gateway without workers, whose
// metadata is a private copy of the backup's, and whose only volume is the repository.
type View struct {
	// AccessKey and SecretKey are random, and are the only credentials that the View accepts.
	AccessKey, SecretKey string

	gateway *gateway.Gateway
	reader  *iam.Account // may read everything
	db      *kv.DB
}

// ViewOptions configure OpenView.
type ViewOptions struct {
	FS         vfs.FS
	Scratch    string      // a directory in FS for the metadata, which the caller removes
	Root       iam.Account // the ids of the store's root
	Vault      *kms.Vault
	BodyBudget int64
}

// OpenView returns a View of a backup.
func OpenView(ctx context.Context, r *backuprepo.Repository, m *backuprepo.Manifest, o ViewOptions) (_ *View, err error) {
	v := &View{AccessKey: rand.Text()[:20], SecretKey: rand.Text() + rand.Text()[:14]}
	if v.db, err = extract(ctx, r, m, o.FS, o.Scratch); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			v.db.Close()
		}
	}()
	if err := completeRingKeys(ctx, r, m, databaseOf(v.db)); err != nil {
		return nil, err
	}
	ringKey := make([]byte, 32)
	rand.Read(ringKey) // never fails
	slot := keyring.File{Read: func() ([]byte, error) { return ringKey, nil }}
	metadata, err := newReadOnlyMetadata(ctx, v.db, m, keyring.New(nil, slot))
	if err != nil {
		return nil, err
	}
	o.Root.AccessKey = v.AccessKey
	o.Root.ReadsEverything = true
	v.reader = &o.Root
	v.gateway, err = gateway.Open(ctx, gateway.Options{
		Accounts: gateway.NewAccounts([]iam.User{{Account: o.Root, SecretKey: v.SecretKey}}, nil),
		Connect:  gateway.Connected(metadata, newRepositoryVolume(r, m)),
		Region:   m.Settings["region"], RingSlots: []keyring.Slot{slot}, Vault: o.Vault, CustomerKeysPlain: true,
		BodyBudgetBytes: o.BodyBudget,
	})
	if err != nil {
		return nil, err
	}
	return v, nil
}

// ServeHTTP implements http.Handler. The backup's access keys may have been revoked since, and its
// public buckets closed, so only requests in the name of AccessKey reach the gateway, which then
// checks their signature.
func (v *View) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	refusal := ""
	switch {
	case !strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential="+v.AccessKey+"/"):
		refusal = "Use the access key that minikv repo serve has printed."
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		refusal = "A backup is read-only."
	default:
		v.gateway.S3().ServeHTTP(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(http.StatusForbidden)
	w.Write([]byte("<Error><Code>AccessDenied</Code><Message>" + refusal + "</Message></Error>"))
}

// Close releases the View. All requests must have ended.
func (v *View) Close() error {
	v.gateway.Close()
	return v.db.Close()
}

var errReadOnly = errs.E("", errs.AccessDenied, "a backup is read-only")

// readOnlyMetadata implements objects.Metadata.
type readOnlyMetadata struct {
	machine *meta.Machine
	layout  *metapb.Layout
}

func newReadOnlyMetadata(ctx context.Context, db *kv.DB, m *backuprepo.Manifest, ring *keyring.Ring) (*readOnlyMetadata, error) {
	outer, err := meta.OuterOf(db)
	if err != nil {
		return nil, err
	}
	if err := ring.ImportKeys(outer.Ring, m.RingKeys); err != nil {
		return nil, err
	}
	oneVolume := &metapb.Layout{
		Cluster: &metapb.ClusterRow{Level: object.LevelFloor}, Pools: []*metapb.PoolRow{{Shards: 1, Replication: 1, BlobSize: 4 << 20}},
		Volumes: []*metapb.VolumeRow{{Number: 1}}, Shards: []*metapb.ShardRow{{Members: []uint32{1}}},
	}
	if err := meta.Transplant(ctx, db, meta.Destination{Layout: oneVolume, Ring: outer.Ring}); err != nil {
		return nil, err
	}
	if err := meta.DropOrigins(db); err != nil {
		return nil, err
	}
	machine, err := meta.New(db)
	if err != nil {
		return nil, err
	}
	a, err := machine.Read(&metapb.Query{Q: &metapb.Query_Layout{Layout: new(metapb.LayoutQuery)}})
	if err != nil {
		return nil, err
	}
	a.GetLayout().Cluster.Isolated = true
	return &readOnlyMetadata{machine, a.GetLayout()}, nil
}

func (m *readOnlyMetadata) Read(_ context.Context, q *metapb.Query) (*metapb.Answer, error) {
	if list := q.GetListBuckets(); list != nil {
		list.Owner = "" // the buckets of all accounts
	}
	if usage := q.GetUsage(); usage != nil {
		usage.Account = "" // and their quotas
	}
	return m.machine.Read(&metapb.Query{Q: q.Q, Asker: &metapb.Asker{Level: meta.Level}})
}

func (*readOnlyMetadata) Do(context.Context, *metapb.Command) (*metapb.Result, error) {
	return nil, errReadOnly
}

func (m *readOnlyMetadata) Layout() *metapb.Layout            { return m.layout }
func (*readOnlyMetadata) RefreshLayout(context.Context) error { return nil }

// cachedBlobs is the most blobs that a repositoryVolume keeps. A gateway reads a blob in
// parts, but it can only be decrypted as a whole. minikv import reads 32 objects at once.
const cachedBlobs = 64

// repositoryVolume implements objects.Volumes, and its only volume.
type repositoryVolume struct {
	repository *backuprepo.Repository
	reads      chan struct{} // limits the running reads to the size of the cache, since each holds a blob

	mu    throttle.Mutex
	index *backuprepo.Index
	cache []*cachedBlob // oldest first
}

func newRepositoryVolume(r *backuprepo.Repository, m *backuprepo.Manifest) *repositoryVolume {
	blobs := max(memlimit.Cap(cachedBlobs, 32<<20), 2)
	return &repositoryVolume{repository: r, index: r.Index(m), reads: make(chan struct{}, blobs)}
}

type cachedBlob struct {
	entry backuprepo.Entry
	mu    throttle.Mutex
	data  []byte
}

func (v *repositoryVolume) Volume(uint32) (objects.Volume, bool) { return v, true }

func (v *repositoryVolume) find(ctx context.Context, key backuprepo.Key) (*cachedBlob, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if i := slices.IndexFunc(v.cache, func(b *cachedBlob) bool { return b.entry.Key == key }); i >= 0 {
		return v.cache[i], nil
	}
	entry, found, err := v.index.Find(ctx, key)
	if err != nil {
		return nil, err
	}
	if !found { // another backup may have it
		entry.Key = key
	}
	b := &cachedBlob{entry: entry}
	v.cache = append(slices.Delete(v.cache, 0, len(v.cache)/cap(v.reads)), b)
	return b, nil
}

func (v *repositoryVolume) ReadAt(ctx context.Context, id object.BlobID, dst []byte, offset int64) (int, error) {
	select {
	case v.reads <- struct{}{}:
		defer func() { <-v.reads }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	b, err := v.find(ctx, backuprepo.KeyOf(id))
	if err != nil {
		return 0, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.data == nil {
		blobs, err := v.repository.ReadAnyCopies(ctx, []backuprepo.Entry{b.entry}, new([]byte))
		if err != nil || blobs[0] == nil {
			return 0, cmp.Or(err, errs.E("", errs.Corrupt, "no backup has an intact copy of this data"))
		}
		b.data = blobs[0]
	}
	return copy(dst, b.data[min(offset, int64(len(b.data))):]), nil
}

func (*repositoryVolume) Prepare(context.Context, object.BlobID, object.Epochs, [][]byte) (bool, error) {
	return false, errReadOnly
}

func (*repositoryVolume) Commit(context.Context, ...object.BlobID) error { return errReadOnly }
func (*repositoryVolume) Abort(context.Context, ...object.BlobID) error  { return errReadOnly }
