package setup

import (
	"context"
	"fmt"
	"time"

	"minikv/internal/ops"
)

const (
	kindSetting = "setting"

	softDeleteSetting   = "soft-delete.period"
	uploadExpirySetting = "MINIO_API_STALE_UPLOADS_EXPIRY"
)

// Settings changes the settings that belong to the whole store. With dryRun, a method changes
// nothing. It returns the number of objects or uploads that the period erases at once.
type Settings interface {
	SetSoftDeletePeriod(ctx context.Context, period time.Duration, dryRun bool) (erased uint64, err error)
	SetUploadExpiry(ctx context.Context, period time.Duration, dryRun bool) (erased uint64, err error)
}

// period is a setting of the store whose reduction erases data.
type period struct {
	name     string
	declared *time.Duration
	command  string // with a verb for the value
	erases   string
	read     func(context.Context) (time.Duration, error)
	set      func(ctx context.Context, period time.Duration, dryRun bool) (uint64, error)
}

func (w *Worker) settings() (all []*resource) {
	for _, p := range []period{
		{softDeleteSetting, w.plan.SoftDeletePeriod, "minikv undo set --default %s --yes", "kept object",
			w.softDeletePeriod, w.Settings.SetSoftDeletePeriod},
		{uploadExpirySetting, w.plan.UploadExpiry, "minikv store --upload-expiry %s --yes", "incomplete upload",
			w.uploadExpiry, w.Settings.SetUploadExpiry},
	} {
		if p.declared != nil {
			all = append(all, &resource{source: p.name, items: []*item{w.setting(p)}})
		}
	}
	return all
}

func (w *Worker) softDeletePeriod(ctx context.Context) (time.Duration, error) {
	err := w.Metadata.RefreshLayout(ctx)
	return time.Duration(w.Metadata.Layout().GetCluster().GetKeepS()) * time.Second, err
}

func (w *Worker) uploadExpiry(ctx context.Context) (time.Duration, error) {
	s, err := w.Objects.StoreSettings(ctx)
	return s.UploadExpiry, err
}

func periodText(d time.Duration) string { return ops.PeriodText(uint32(d / time.Second)) }

func (w *Worker) setting(p period) *item {
	it := &item{itemID: itemID{Kind: kindSetting, Name: p.name}, value: periodText(*p.declared)}
	it.remedy = fmt.Sprintf(p.command, it.value)
	it.compare = func(ctx context.Context) (state, error) {
		stored, err := p.read(ctx)
		return compareValues(true, periodText(stored), it.value), err
	}
	it.apply = unlessEqual(it, func(ctx context.Context) error {
		erased, err := p.set(ctx, *p.declared, true)
		if err != nil {
			return err
		}
		if erased > 0 {
			return notApplied(it.remedy, "it would erase %s", ops.CountText(erased, p.erases))
		}
		if _, err := p.set(ctx, *p.declared, false); err != nil {
			return err
		}
		w.Log.Info("setup: " + p.name + " set to " + it.value)
		return nil
	})
	return it
}
