package transfer

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/sync/errgroup"

	"minikv/internal/client/httpclient"
	"minikv/internal/client/s3client"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/minio/setupimport"
	"minikv/internal/ops"
)

// These limits keep the losses of a takeover within one document of the store.
const (
	notTakenMax       = 100
	notTakenLengthMax = 300
	reasonLengthMax   = 1000
)

// concurrentBucketsMax lets buckets share the syncs of the log. It is also the number of buckets
// that a start repeats after a kill.
const concurrentBucketsMax = 8

var errNoRoom = errors.New("the volume has no room for minikv's store, and MinIO's files are unchanged: enlarge it, " +
	"set MINIKV_VOLUME_RESERVE=1MiB and MINIKV_BALLAST_SIZE=1MiB, or move .minikv to another volume and name it in MINIKV_DATA")

// PrepareTakeover returns a function for takeover.Folder.Prepare. It imports everything of a
// folder but the objects. root is the name of MinIO's root user.
func PrepareTakeover(root string) setupimport.Prepare {
	return func(ctx context.Context, folder *miniofolder.Deployment, store setupimport.Store) (*setupimport.Result, error) {
		keys := Keys{AccessKey: store.AccessKey, SecretKey: store.SecretKey}
		web := httpclient.New(httpclient.Options{Transport: store})
		to, err := openS3(ctx, S3Config{URL: setupimport.URL, Credentials: keys.Provider()}, web)
		if err != nil {
			return nil, err
		}
		if store.Update != nil {
			return repeatTakeover(ctx, folder, root, to, store)
		}
		var notTaken []string
		t, err := NewFromMinIO(ctx, folder, root, to, Options{Users: true, Tell: func(e Event) {
			store.Log(e.Kind + ": " + e.Text)
			if e.Kind == "not taken" && len(notTaken) < notTakenMax {
				notTaken = append(notTaken, fmt.Sprintf("%.*s", notTakenLengthMax, e.Text))
			}
		}})
		if err != nil {
			return nil, err
		}
		r := t.r
		if !store.HasIdentities {
			if err := r.takeOverIdentities(ctx); err != nil {
				return nil, err
			}
			if err := store.FinishIdentities(ctx, ops.TakeoverLosses{NotTaken: notTaken, Losses: originLosses(r.lossesOfStore())}); err != nil {
				return nil, err
			}
		}
		err = r.takeOverBuckets(ctx, store)
		if s3client.Status(err) == http.StatusInsufficientStorage {
			err = errNoRoom
		}
		return &setupimport.Result{Buckets: len(r.buckets())}, err
	}
}

// repeatTakeover updates the identities, and takes over the buckets that the store lacks.
func repeatTakeover(ctx context.Context, folder *miniofolder.Deployment, root string, to *S3, store setupimport.Store) (*setupimport.Result, error) {
	tell := func(e Event) { store.Log(e.Kind + ": " + e.Text) }
	t, err := NewFromMinIO(ctx, folder, root, to, Options{Users: true, DryRun: store.Update.DryRun, Tell: tell})
	if err != nil {
		return nil, err
	}
	identities, err := t.r.sendUsers(ctx)
	if err != nil {
		return nil, err
	}
	for _, i := range identities {
		if f := findingOf(i); f.Kind != "" {
			store.Update.Report(f)
		}
	}
	return &setupimport.Result{Buckets: len(t.r.buckets())}, t.r.takeOverBuckets(ctx, store)
}

// findingOf returns a finding without a kind if the identity is the same on both sides.
func findingOf(i Identity) ops.OriginFinding {
	f := ops.OriginFinding{Name: i.Kind + " " + i.Name}
	switch {
	case i.Why == setupimport.WouldMake, i.Why == "" && i.Made:
		f.Kind = ops.FoundNew
	case i.Why == setupimport.WouldUpdate, i.Why == "" && i.Updated:
		f.Kind = ops.FoundChanged
	case i.Why == setupimport.WouldRemove, i.Why == "" && i.Removed:
		f.Kind, f.Text = ops.FoundChanged, "removed, as on MinIO"
	case i.Why != "":
		f.Kind, f.Text = ops.FoundKept, i.Why
	}
	return f
}

// takeOverIdentities imports the identities, and reports what else belongs to no bucket.
func (r *run) takeOverIdentities(ctx context.Context) error {
	err := r.syncUsers(ctx)
	if errors.Is(err, errIdentities) {
		return fmt.Errorf("%w. Start with the drives and variables that MinIO had, or copy the buckets into another store with minikv import", err)
	}
	if err != nil {
		return err
	}
	r.reportDeployment(r.from.(*drives))
	return nil
}

// takeOverBuckets gives each missing bucket a run of its own, so that they share no state.
func (r *run) takeOverBuckets(ctx context.Context, store setupimport.Store) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentBucketsMax)
	for _, p := range r.buckets() {
		if store.HasBucket[p.to] {
			continue
		}
		from := &drives{folder: r.from.(*drives).folder, settings: map[string]map[string]string{}}
		own := &run{from: from, to: r.to, pairs: []*pair{p}, noted: map[string]bool{}, takingOver: true}
		own.Tell = r.emitOnce
		group.Go(func() error {
			if err := own.takeOverBucket(ctx, p, store); err != nil {
				return fmt.Errorf("bucket %s: %w", p.to, err)
			}
			return nil
		})
	}
	return group.Wait()
}

func (r *run) takeOverBucket(ctx context.Context, p *pair, store setupimport.Store) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := r.prepareDrivesBucket(ctx, r.from.(*drives), p); err != nil {
		return err
	}
	// Clients write before the objects are copied, so all settings are needed at once.
	if err := r.takeNotifications(ctx, p); err != nil {
		return err
	}
	if err := r.syncSettings(ctx, p, afterObjects); err != nil {
		return err
	}
	return store.FinishBucket(ctx, p.to, originLosses(r.lossesOfBucket(p)))
}

// skipsSetting reports whether a takeover can leave out the requests for a setting, because neither
// MinIO's bucket nor the new one has it. Only the encryption has a default that MinIO can replace.
func (r *run) skipsSetting(p *pair, prop *property) bool {
	return r.takingOver && prop.name != propertyDefaultEncryption && r.from.(*drives).settings[p.from][prop.name] == ""
}

func originLosses(all []Loss) (lost []ops.OriginLoss) {
	for _, l := range all {
		lost = append(lost, ops.OriginLoss{Property: l.Property, Reason: fmt.Sprintf("%.*s", reasonLengthMax, l.Event().Text)})
	}
	return lost
}

// takeNotifications copies a bucket's notification rules. Only a takeover can do that, because the
// server has MinIO's variables, so that the ARNs name the same targets.
func (r *run) takeNotifications(ctx context.Context, p *pair) error {
	settings, prop := r.from.(*drives).settings[p.from], propertyNamed(propertyNotification)
	rules := settings[prop.name]
	if rules == "" {
		return nil
	}
	delete(settings, prop.name) // syncSettings would report them as lost.
	err := r.to.(*S3).configure(ctx, p.to, prop, rules)
	if isRefusal(err) {
		p.sourceLosses.add(prop.name, "", refusedReason(prop, err))
		return nil
	}
	return err
}
