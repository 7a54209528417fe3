package transfer

import (
	"context"
	"errors"
	"fmt"

	"minikv/internal/httpclient"
	"minikv/internal/miniofolder"
	"minikv/internal/miniofolder/takeover"
	"minikv/internal/ops"
)

// These limits keep the losses of a takeover within one document of the store.
const (
	notTakenMax       = 100
	notTakenLengthMax = 300
	reasonLengthMax   = 1000
)

// PrepareTakeover returns a function for gateway.MinIOFolder.Prepare. It imports everything of a
// folder but the objects. root is the name of MinIO's root user.
func PrepareTakeover(root string) takeover.Prepare {
	return func(ctx context.Context, folder *miniofolder.Deployment, store takeover.Store) (*takeover.Result, error) {
		keys := Keys{AccessKey: store.AccessKey, SecretKey: store.SecretKey}
		web := httpclient.New(httpclient.Options{Transport: store})
		to, err := openS3(ctx, S3Config{URL: takeover.URL, Credentials: keys.Provider()}, web)
		if err != nil {
			return nil, err
		}
		result := &takeover.Result{Buckets: map[string][]ops.OriginLoss{}}
		t, err := NewFromMinIO(ctx, folder, root, to, Options{Users: true, Tell: func(e Event) {
			result.Log = append(result.Log, e.Kind+": "+e.Text)
			if e.Kind == "not taken" && len(result.NotTaken) < notTakenMax {
				result.NotTaken = append(result.NotTaken, fmt.Sprintf("%.*s", notTakenLengthMax, e.Text))
			}
		}})
		if err != nil {
			return nil, err
		}
		return result, t.r.takeOver(ctx, result)
	}
}

func (r *run) takeOver(ctx context.Context, result *takeover.Result) error {
	err := r.syncUsers(ctx)
	if errors.Is(err, errIdentities) {
		return fmt.Errorf("%w. Start with the drives and variables that MinIO had, or copy the buckets into another store with minikv import", err)
	}
	if err != nil {
		return err
	}
	if err := r.prepareDrives(ctx, r.from.(*drives)); err != nil {
		return err
	}
	for _, p := range r.buckets() {
		// Clients write before the objects are copied, so all settings are needed at once.
		if err := r.takeNotifications(ctx, p); err != nil {
			return fmt.Errorf("bucket %s: %w", p.to, err)
		}
		if err := r.syncSettings(ctx, p, afterObjects); err != nil {
			return fmt.Errorf("bucket %s: %w", p.to, err)
		}
		result.Buckets[p.to] = nil
	}
	for _, l := range r.losses() {
		loss := ops.OriginLoss{Property: l.Property, Reason: fmt.Sprintf("%.*s", reasonLengthMax, l.Event().Text)}
		if l.Bucket == "" {
			result.Losses = append(result.Losses, loss)
		} else {
			result.Buckets[l.Bucket] = append(result.Buckets[l.Bucket], loss)
		}
	}
	return nil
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
