package gateway

import (
	"context"
	"encoding/json"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/api/softdelete"
	"minikv/gateway/metadata"
	"minikv/internal/meta/metaquery"
	"minikv/internal/meta/storesettings"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

// MinIOSettings are the stored settings that a server under the name minio gives its store.
type MinIOSettings struct {
	// IsNew gives the store MinIO's defaults unless it has settings. A takeover does so anyway.
	IsNew bool
	// UploadExpiry, if not zero, replaces MinIO's default.
	UploadExpiry time.Duration
	// DeclaresExpiry says that the operator has set UploadExpiry, which then counts even if zero.
	DeclaresExpiry bool
	// OnStored, if not nil, is called once the store has the settings.
	OnStored func()
}

// changeSettings applies change to the store's settings, which are nil if it has never had any, and
// stores the result if it differs.
func (g *Gateway) changeSettings(ctx context.Context, change func(*storesettings.Settings) storesettings.Settings) (storesettings.Settings, error) {
	g.settingsMu.Lock()
	defer g.settingsMu.Unlock()
	if err := g.Origins.RefreshLayout(ctx); err != nil {
		return storesettings.Settings{}, err
	}
	old, err := storesettings.Read(ctx, g.Origins.Read)
	if err != nil {
		return storesettings.Settings{}, err
	}
	changed := change(old)
	if changed == old.OrZero() {
		return changed, nil
	}
	text, err := json.Marshal(changed)
	if err != nil {
		return changed, err
	}
	return changed, metadata.SetStoreDocument(object.WithCaller(ctx, nil), g.Origins, storesettings.Document, text)
}

// storeMinIOSettings gives a store that has no settings those of Options.MinIOSettings.
func (g *Gateway) storeMinIOSettings(ctx context.Context) error {
	m := g.opt.MinIOSettings
	_, err := g.changeSettings(ctx, func(old *storesettings.Settings) storesettings.Settings {
		if old != nil {
			return *old
		}
		s := storesettings.MinIO()
		if m.DeclaresExpiry || m.UploadExpiry != 0 {
			s.UploadExpiry = m.UploadExpiry
		}
		return s
	})
	return err
}

const settingsRetryInterval = 2 * time.Second

// applyMinIOSettings stores Options.MinIOSettings at the start. A full store must still start, so a
// worker repeats a failed attempt.
func (g *Gateway) applyMinIOSettings(ctx context.Context) {
	m := g.opt.MinIOSettings
	if !m.IsNew {
		return
	}
	apply := func(ctx context.Context) error {
		if err := g.storeMinIOSettings(ctx); err != nil {
			return err
		}
		if m.OnStored != nil {
			m.OnStored()
		}
		return nil
	}
	err := g.retryUntilLeader(ctx, func() error { return apply(ctx) })
	if err == nil {
		return
	}
	g.log.Warn("the store does not have MinIO's access rules or upload expiry yet; see minikv store", zap.Error(err))
	g.startWorker(func(ctx context.Context) {
		for throttle.Sleep(ctx, settingsRetryInterval) == nil {
			if apply(ctx) == nil {
				return
			}
		}
	})
}

func (g *Gateway) settingsOperations() []ops.Handler {
	return []ops.Handler{ops.Handle(ops.StoreShow, g.showSettings), ops.Handle(ops.StoreSet, g.setSettings)}
}

func (g *Gateway) showSettings(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.StoreSettings, error) {
	s, err := g.changeSettings(ctx, (*storesettings.Settings).OrZero)
	return describeSettings(s), err
}

func (g *Gateway) setSettings(ctx context.Context, q *ops.StoreSetRequest, _ ops.Progress) (*ops.StoreSettings, error) {
	var aborted uint64
	if q.UploadExpirySeconds != nil {
		var err error
		if aborted, err = g.countExpiredUploads(ctx, time.Duration(*q.UploadExpirySeconds)*time.Second); err != nil {
			return nil, err
		}
	}
	s, err := g.changeSettings(ctx, func(old *storesettings.Settings) storesettings.Settings {
		s := old.OrZero()
		if q.DryRun {
			return s
		}
		if q.MinIOAccess != nil {
			s.MinIOAccess = *q.MinIOAccess
		}
		if q.UploadExpirySeconds != nil {
			s.UploadExpiry = time.Duration(*q.UploadExpirySeconds) * time.Second
		}
		return s
	})
	a := describeSettings(s)
	a.AbortedUploads = aborted
	return a, err
}

// countExpiredUploads counts the uploads that a new expiry aborts, and the present one keeps.
func (g *Gateway) countExpiredUploads(ctx context.Context, expiry time.Duration) (count uint64, _ error) {
	settings, err := g.Objects.StoreSettings(ctx)
	isShorter := expiry > 0 && (settings.UploadExpiry == 0 || expiry < settings.UploadExpiry)
	if err != nil || !isShorter {
		return 0, err
	}
	for _, err := range metaquery.IdleUploads(ctx, g.Origins.Read, g.opt.Now().Add(-expiry).UnixMilli()) {
		if err != nil {
			return 0, err
		}
		count++
	}
	return count, nil
}

// SetUploadExpiry implements setup.Settings.
func (g *Gateway) SetUploadExpiry(ctx context.Context, period time.Duration, dryRun bool) (erased uint64, _ error) {
	a, err := g.setSettings(ctx, &ops.StoreSetRequest{UploadExpirySeconds: new(int64(period / time.Second)), DryRun: dryRun}, nil)
	if err != nil {
		return 0, err
	}
	return a.AbortedUploads, nil
}

// SetSoftDeletePeriod implements setup.Settings.
func (g *Gateway) SetSoftDeletePeriod(ctx context.Context, period time.Duration, dryRun bool) (erased uint64, _ error) {
	return softdelete.SetDefault(ctx, g.Origins, g.opt.Now(), period, dryRun)
}

func describeSettings(s storesettings.Settings) *ops.StoreSettings {
	return &ops.StoreSettings{MinIOAccess: s.MinIOAccess, UploadExpirySeconds: int64(s.UploadExpiry.Seconds())}
}
