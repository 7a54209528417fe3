package minio

import (
	"os"
	"path/filepath"
	"slices"

	"minikv/internal/meta/storesettings"
)

const (
	uploadExpiryVariable = "MINIO_API_STALE_UPLOADS_EXPIRY"
	// newStoreFile marks a store from its creation until it has MinIO's settings, so that an
	// interrupted first start does not leave it without them.
	newStoreFile = "MINIO-NEW"
)

// planStoreSettings reads the expiry of abandoned uploads. The variable is a declaration for any
// store. The value on MinIO's drives applies only to a new one.
func (p *plan) planStoreSettings() {
	var err error
	p.storeSettings.OnStored = p.unmarkNewStore
	if text := p.vars[uploadExpiryVariable]; text != "" {
		if p.storeSettings.UploadExpiry, err = storesettings.ParseUploadExpiry(text); err != nil {
			p.note("ignoring %s: %v", uploadExpiryVariable, err) // MinIO starts with values such as 0.
		}
		p.storeSettings.DeclaresExpiry = err == nil
		return
	}
	if text, source := p.minioSetting(uploadExpiryVariable); text != "" {
		if p.storeSettings.UploadExpiry, err = storesettings.ParseUploadExpiry(text); err != nil {
			p.note("ignoring %s: %v", source, err)
		}
	}
}

// isNewStore reports whether this start, or an interrupted one, creates the store. A takeover gets
// the settings at its end instead, because it may still refuse the store.
func (p *plan) isNewStore() bool {
	has := func(name string) bool {
		return slices.ContainsFunc(p.dataDirs(), func(dir string) bool { return exists(filepath.Join(dir, name)) })
	}
	return p.takeover == nil && (has(newStoreFile) || (!has("coordinator") && !has("FOUNDED")))
}

func (p *plan) unmarkNewStore() {
	if !p.storeSettings.IsNew {
		return
	}
	for _, dir := range p.dataDirs() {
		_ = os.Remove(filepath.Join(dir, newStoreFile)) // A leftover changes nothing in a store with settings.
	}
}
