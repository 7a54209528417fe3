package transfer

// The files drives*.go import the data folder of a stopped MinIO deployment. Settings and
// identities take the same way as those of a server. Keys do not, because S3 cannot set version IDs
// and times: each goes to minikv in one admin call, with all its versions.

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// drives is the source of a run that reads the drives of a MinIO deployment.
type drives struct {
	// Store is nil. A run calls its methods for single objects only for other sources.
	Store
	folder   *miniofolder.Deployment
	root     string                       // the name of MinIO's root user
	settings map[string]map[string]string // by bucket and property; see loadSettings
}

// NewFromMinIO returns a Transfer from the drives of a MinIO deployment to a minikv server. root is
// the name of MinIO's root user, whose access keys become those of the target's root.
func NewFromMinIO(ctx context.Context, folder *miniofolder.Deployment, root string, to *S3, o Options) (*Transfer, error) {
	if o.Follow || o.Delete || o.Overwrite {
		return nil, errors.New("an import from MinIO's data folder cannot follow, delete or overwrite")
	}
	o.Versions = false // All versions are copied anyway, and need no interim versioning.
	d := &drives{folder: folder, root: root, settings: map[string]map[string]string{}}
	names, err := folder.Buckets()
	if err != nil {
		return nil, err
	}
	for _, p := range o.Buckets {
		if !slices.Contains(names, p.From) {
			return nil, fmt.Errorf("%s has no bucket %s", d, p.From)
		}
		if _, err := object.ParseBucket(p.To); err != nil {
			return nil, fmt.Errorf("minikv does not allow the bucket name %q; rename it with --bucket %s=NEWNAME", p.To, p.From)
		}
	}
	t, err := New(ctx, d, to, o)
	if err != nil {
		return nil, err
	}
	t.r.pairs = slices.DeleteFunc(t.r.pairs, func(p *pair) bool {
		_, err := object.ParseBucket(p.to)
		if err != nil {
			const reason = "minikv does not allow the bucket's name; copy it with minikv import --bucket NAME=NEWNAME"
			t.r.storeLosses.add(miniofolder.LostUnsupported, p.from, reason)
			t.r.emit(Event{Kind: "not taken", Text: "bucket " + p.from + ": " + reason})
		}
		return err != nil
	})
	return t, nil
}

func isDrives(s Store) bool {
	_, ok := s.(*drives)
	return ok
}

func (d *drives) String() string { return strings.Join(d.folder.Paths(), " ") }

// Buckets implements Store.
func (d *drives) Buckets(context.Context) ([]string, error) { return d.folder.Buckets() }

// List yields the sizes of all versions, for Transfer.Count.
func (d *drives) List(ctx context.Context, bucket, prefix string, _ bool) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for k, err := range d.folder.List(bucket, miniofolder.ListOptions{Prefix: prefix, Versions: true}) {
			if err = errors.Join(err, ctx.Err()); err != nil {
				yield(Entry{}, err)
				return
			}
			for _, e := range entriesOf(k) {
				if !yield(e, nil) {
					return
				}
			}
		}
	}
}

func entriesOf(k *miniofolder.Key) (all []Entry) {
	for _, v := range k.Versions {
		all = append(all, Entry{Key: k.Name, Size: v.Size, Marker: v.DeleteMarker})
	}
	return all
}

// importDrives takes the place of copyAndConfirm. It needs only one pass, because the server
// compares each key as soon as it has stored it.
func (r *run) importDrives(ctx context.Context, d *drives) error {
	if err := r.to.(*S3).checkImportsKeys(ctx); err != nil {
		return err
	}
	lastWrite, _ := d.folder.LastWrite()
	if err := r.syncUsers(ctx); errors.Is(err, errIdentities) {
		r.userLosses.add(propertyUsers, "", err.Error())
	} else if err != nil {
		return err
	}
	if err := r.prepareDrives(ctx, d); err != nil {
		return err
	}
	var needed int64
	for _, p := range r.buckets() {
		if err := r.passDrives(ctx, d, p); err != nil {
			return fmt.Errorf("bucket %s: %w", p.from, err)
		}
		if err := r.syncSettings(ctx, p, afterObjects); err != nil {
			return fmt.Errorf("bucket %s: %w", p.from, err)
		}
		needed += p.sums.MissingBytes
	}
	if r.DryRun {
		r.note("the copy needs %s of space, before the target's compression and redundancy", ops.BytesText(uint64(needed)))
	}
	return r.checkStopped(ctx, d, lastWrite)
}

// prepareDrives creates the buckets with the settings that precede the objects, and reports what
// else the deployment has.
func (r *run) prepareDrives(ctx context.Context, d *drives) error {
	r.reportDeployment(d)
	for _, p := range r.buckets() {
		if err := r.prepareDrivesBucket(ctx, d, p); err != nil {
			return fmt.Errorf("bucket %s: %w", p.to, err)
		}
	}
	return nil
}

// reportDeployment reports missing drives, and what the deployment has beside its identities and
// buckets.
func (r *run) reportDeployment(d *drives) {
	for _, text := range d.folder.Notes() {
		r.note("%s", text)
	}
	if len(r.Buckets) > 0 {
		return // The rest concerns the whole server.
	}
	switch sections, err := d.folder.CustomizedSections(); {
	case err != nil:
		r.storeLosses.add(propertyServerConfig, "", "cannot read MinIO's server configuration: "+errs.Plain(err))
	case len(sections) > 0:
		r.storeLosses.add(propertyServerConfig, "", "minikv has its own settings, and does not use these sections of MinIO's server configuration: "+strings.Join(sections, ", "))
	}
	switch n, err := d.folder.IncompleteUploads(); {
	case err != nil:
		r.note("incomplete multipart uploads are not copied, and cannot be counted: %s", errs.Plain(err))
	case n > 0:
		r.note("%d incomplete multipart uploads are not copied", n)
	}
}

// quietMin is how long the folder must have been unchanged at the end of a run. Without it, a short
// run could fall between two writes of a running MinIO.
const quietMin = time.Second

// checkStopped reports a loss if MinIO has written to the folder since the given time.
func (r *run) checkStopped(ctx context.Context, d *drives, lastWrite time.Time) error {
	if age := max(time.Since(lastWrite), 0); age < quietMin {
		if err := throttle.Sleep(ctx, quietMin-age); err != nil {
			return err
		}
	}
	if now, _ := d.folder.LastWrite(); !now.Equal(lastWrite) {
		r.storeLosses.add(propertyChanges, "", "MinIO has written to the folder during this run: stop it, and repeat the command")
	}
	return nil
}

// errIdentities marks the error of a deployment whose identities cannot all be read. None is
// imported then, because the unreadable file may be the one that restricts the others.
var errIdentities = errors.New("cannot read MinIO's users, groups and policies, so none is imported")

// drivesUsers is like transferUsers, for the identities in a folder.
func (r *run) drivesUsers(ctx context.Context, d *drives, to *S3) ([]Identity, error) {
	found, err := d.folder.Identities()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", errIdentities, errs.Plain(err))
	}
	archive, err := found.All.Archive()
	if err != nil {
		return nil, err
	}
	if found.TemporaryCredentials > 0 {
		r.note("%d temporary credentials are not copied: their users must sign in again", found.TemporaryCredentials)
	}
	taken, err := to.takeUsers(ctx, archive, d.root, sourceID(d, ""), r.readOnly())
	return withOmissions(taken, found.Skipped), err
}
