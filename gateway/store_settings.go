package gateway

import (
	"context"
	"encoding/json"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/pace"
	"minikv/internal/storesettings"
)

// MinIOSettings are the stored settings that a server under the name minio gives its store.
type MinIOSettings struct {
	// IsNew gives the store MinIO's defaults unless it has settings. A takeover does so anyway.
	IsNew bool
	// UploadExpiry, if not zero, replaces MinIO's default.
	UploadExpiry time.Duration
	// OverridesExpiry stores UploadExpiry, even if it is zero, at every start of any store.
	OverridesExpiry bool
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
	old, err := storesettings.Read(ctx, g.Origins.Read, g.Origins.Layout().GetCluster())
	if err != nil {
		return storesettings.Settings{}, err
	}
	changed := change(old)
	if changed == old.OrZero() {
		return changed, nil
	}
	if !g.Objects.HasLevel(object.LevelImport) {
		return changed, errs.E(ops.StoreSet.Name, errs.Conflict, "the store's settings need format level %d: run minikv format raise", object.LevelImport)
	}
	text, err := json.Marshal(changed)
	if err != nil {
		return changed, err
	}
	return changed, metadata.SetStoreDocument(object.WithCaller(ctx, nil), g.Origins, storesettings.Document, text)
}

// storeMinIOSettings stores Options.MinIOSettings. isNew is as in that type.
func (g *Gateway) storeMinIOSettings(ctx context.Context, isNew bool) error {
	m := g.opt.MinIOSettings
	_, err := g.changeSettings(ctx, func(old *storesettings.Settings) storesettings.Settings {
		s, adoptsDefaults := old.OrZero(), isNew && old == nil
		if adoptsDefaults {
			s = storesettings.MinIO()
		}
		if m.OverridesExpiry || (adoptsDefaults && m.UploadExpiry != 0) {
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
	if !m.IsNew && !m.OverridesExpiry {
		return
	}
	apply := func(ctx context.Context) error {
		if err := g.storeMinIOSettings(ctx, m.IsNew); err != nil {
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
		for pace.Sleep(ctx, settingsRetryInterval) == nil {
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
	s, err := g.changeSettings(ctx, func(old *storesettings.Settings) storesettings.Settings {
		s := old.OrZero()
		if q.MinIOAccess != nil {
			s.MinIOAccess = *q.MinIOAccess
		}
		if q.UploadExpirySeconds != nil {
			s.UploadExpiry = time.Duration(*q.UploadExpirySeconds) * time.Second
		}
		return s
	})
	return describeSettings(s), err
}

func describeSettings(s storesettings.Settings) *ops.StoreSettings {
	return &ops.StoreSettings{MinIOAccess: s.MinIOAccess, UploadExpirySeconds: int64(s.UploadExpiry.Seconds())}
}
