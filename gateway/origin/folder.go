package origin

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// FolderOptions give a single process access to the data folder of a stopped MinIO. The paths come
// from the command line, so no request can make the server read other files.
type FolderOptions struct {
	// Open opens the folder. It is called again until it succeeds.
	Open func() (*miniofolder.Deployment, error)
	// Admin reports the free space of the store.
	Admin ops.Caller
	Log   *zap.Logger
	// Move removes each key from the folder once the store no longer needs it.
	Move bool
	// StoreLosses, if set, returns the properties of the unaccepted losses that belong to no bucket.
	StoreLosses func(context.Context) ([]string, error)
	// ShareElsewhere is the fraction of MinIO's drives that share no file system with the store, so
	// that removing their files makes no room.
	ShareElsewhere float64
	// CodedBytesMin is objects.Options.CodedBytesMin.
	CodedBytesMin int
}

// folder is the state of the copy from a MinIO folder. It is not stored, so after a restart the
// worker surveys the uncopied keys again.
type folder struct {
	FolderOptions
	space space
	mover *mover // nil unless Move is set

	opening throttle.Mutex
	opened  *miniofolder.Deployment

	turn      chan struct{} // a lock that allows one pass at a time
	mu        sync.Mutex
	interrupt context.CancelFunc         // ends the worker's turn, so that an operator need not wait for it
	states    map[string]*ops.FolderCopy // by bucket ID
}

// UseFolder lets buckets have a MinIO folder as their origin. Call it before the Store is used.
func (s *Store) UseFolder(o FolderOptions) {
	s.folder = &folder{
		FolderOptions: o,
		space:         space{admin: o.Admin, codedBytesMin: o.CodedBytesMin},
		turn:          make(chan struct{}, 1),
		interrupt:     func() {},
		states:        map[string]*ops.FolderCopy{},
	}
	if o.Move {
		s.folder.mover = newMover()
	}
}

// deployment opens the folder. f is nil if the server was started without one.
func (f *folder) deployment() (*miniofolder.Deployment, error) {
	if f == nil {
		return nil, errs.E("origin", errs.Unavailable, "the server was not started on MinIO's folder with minio server")
	}
	f.opening.Lock()
	defer f.opening.Unlock()
	if f.opened == nil {
		d, err := f.Open()
		if err != nil {
			return nil, errs.WrapKind("origin", errs.Unavailable, err)
		}
		f.opened = d
	}
	return f.opened, nil
}

func (f *folder) close() {
	f.opening.Lock()
	defer f.opening.Unlock()
	if f.opened != nil {
		_ = f.opened.Close() // nothing was written
	}
}

// SetFolder makes the bucket of the same name in MinIO's folder the origin of a bucket.
func (s *Store) SetFolder(ctx context.Context, bucket string) error {
	from, err := s.folder.deployment()
	if err != nil {
		return err
	}
	d := &document{Origin: Origin{Bucket: bucket, Deployment: from.ID(), SinceMs: time.Now().UnixMilli()}}
	return errs.RetryIfStale(func() error {
		_, row, err := s.document(ctx, bucket)
		if err != nil {
			return err
		}
		return s.storeDocument(ctx, row, d)
	})
}

// A folderBucket is the source of a bucket whose origin is a MinIO folder.
type folderBucket struct {
	s   *Store
	row *metapb.BucketRow
	doc *document
}

func (f *folderBucket) deployment() (*miniofolder.Deployment, error) {
	d, err := f.s.folder.deployment()
	if err == nil && d.ID() != f.doc.Deployment {
		return nil, errs.E("origin", errs.Unavailable, "the folder belongs to the MinIO deployment %s instead of %s", d.ID(), f.doc.Deployment)
	}
	return d, err
}

func (f *folderBucket) log() *zap.Logger {
	return f.s.folder.Log.With(zap.String("bucket", f.row.Name))
}

// update changes what the status reports about the bucket, and returns a copy of the result.
func (f *folderBucket) update(change func(*ops.FolderCopy)) ops.FolderCopy {
	all, id := f.s.folder, string(f.row.Id)
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.states[id] == nil {
		all.states[id] = &ops.FolderCopy{Bucket: f.row.Name, State: ops.FolderScanning, Move: all.Move}
	}
	change(all.states[id])
	return *all.states[id]
}

func (f *folderBucket) state() ops.FolderCopy { return f.update(func(*ops.FolderCopy) {}) }

func (f *folderBucket) setState(state string) { f.update(func(c *ops.FolderCopy) { c.State = state }) }

// folderNamed reads a bucket's origin. It returns nil unless that is a MinIO folder.
func (s *Store) folderNamed(ctx context.Context, bucket string) (*folderBucket, error) {
	d, row, err := s.document(ctx, bucket)
	if err != nil || d == nil || d.Deployment == "" {
		return nil, err
	}
	return &folderBucket{s, row, d}, nil
}

// folderBuckets returns the buckets whose origin is a MinIO folder.
func (s *Store) folderBuckets(ctx context.Context) (all []*folderBucket, err error) {
	withOrigin, err := s.Buckets(ctx)
	if err != nil {
		return nil, err
	}
	for _, named := range withOrigin {
		f, err := s.folderNamed(ctx, named.Name)
		if err != nil {
			return nil, err
		}
		if f != nil {
			all = append(all, f)
		}
	}
	return all, nil
}

// counterpart pairs a bucket with the folder's bucket of the same name, also after its origin has
// ended. It returns nil if the store has no such bucket, or if that has another origin.
func (s *Store) counterpart(ctx context.Context, bucket string) (*folderBucket, error) {
	from, err := s.folder.deployment()
	if err != nil {
		return nil, err
	}
	d, row, err := s.document(ctx, bucket)
	switch {
	case errs.Is(err, errs.NoSuchBucket):
		return nil, nil
	case err != nil:
		return nil, err
	case d == nil:
		d = &document{Origin: Origin{Bucket: bucket, Deployment: from.ID()}}
	case d.Deployment == "":
		return nil, nil
	}
	return &folderBucket{s, row, d}, nil
}

// FolderCopy returns the state of a bucket's copy, or nil unless its origin is a MinIO folder.
func (s *Store) FolderCopy(ctx context.Context, bucket string) (*ops.FolderCopy, error) {
	f, err := s.folderNamed(ctx, bucket)
	if f == nil {
		return nil, err
	}
	if err := f.checkReadable(bucket); err != nil {
		return &ops.FolderCopy{Bucket: bucket, State: ops.FolderUnreadable, Error: errs.Message(err)}, nil
	}
	c := f.state()
	if c.State == ops.FolderMovedSinceBackup {
		c.Losses = nil // Accepting them is not the remedy.
		return &c, nil
	}
	c.Error = ""
	c.MovePending = s.isMovePending()
	if s.CheckFolderUnchanged(ctx) == ErrFolderChanged {
		c.State = ops.FolderChanged
	}
	recorded, _, err := s.recordedLosses(ctx, bucket)
	if err != nil {
		return nil, err
	}
	c.Losses = append(unaccepted(recorded), c.Losses...)
	if !c.Move || (c.State == ops.FolderHeld && !c.MovePending) {
		return &c, nil
	}
	// The move reports a loss that has outgrown its acceptance, or holds the bucket for it.
	accepted, _, err := s.acceptedLosses(ctx, bucket)
	c.Losses = slices.DeleteFunc(c.Losses, func(property string) bool { return accepted.covers(property, 0) })
	return &c, err
}

// checkReadable returns an error if MinIO's folder, or the bucket's directory in it, is unreadable.
func (f *folderBucket) checkReadable(bucket string) error {
	d, err := f.deployment()
	if err != nil {
		return err
	}
	_, err = d.Lookup(bucket, "-") // any lookup checks that the bucket's directory is there
	return err
}

// unaccepted returns the properties of the losses that are not accepted.
func unaccepted(lost []Loss) (properties []string) {
	for _, l := range lost {
		if !l.Accepted {
			properties = append(properties, l.Property)
		}
	}
	return properties
}
