// Package storesettings defines [Settings], which apply to a whole store and are kept in its
// metadata, so that all nodes agree on them. [Read] returns them.
package storesettings

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/units"
)

// Document is the name of the store document that holds the settings as JSON.
const Document = "settings"

// Settings are the stored settings. The zero value is the behavior of AWS.
type Settings struct {
	// MinIOAccess admits some requests that MinIO admits and AWS refuses.
	MinIOAccess bool `json:"minio_access,omitempty"`
	// UploadExpiry is how long a multipart upload is kept after its last part. Zero means forever.
	UploadExpiry time.Duration `json:"upload_expiry_ns,omitempty"`
}

// MinIO returns the settings that correspond to MinIO's defaults.
func MinIO() Settings { return Settings{MinIOAccess: true, UploadExpiry: 24 * time.Hour} }

// ParseUploadExpiry parses a value of UploadExpiry: off, or a duration of whole seconds.
func ParseUploadExpiry(text string) (time.Duration, error) {
	if units.IsOff(text) {
		return 0, nil
	}
	d, err := units.ParseDuration(text)
	if err != nil {
		return 0, err
	}
	if d < time.Second || d%time.Second != 0 {
		return 0, fmt.Errorf("%q is not allowed; allowed: off, or a duration of whole seconds from 1s, such as 24h", text)
	}
	return d, nil
}

// Read returns the settings of a store, or nil if it has never had any.
func Read(ctx context.Context, read metaquery.ReadFunc) (*Settings, error) {
	const op = "storesettings.Read"
	text, err := metaquery.StoreDocument(object.WithCaller(ctx, nil), read, Document)
	if err != nil || len(text) == 0 {
		return nil, errs.Wrap(op, err)
	}
	s := new(Settings)
	if err := json.Unmarshal(text, s); err != nil {
		return nil, errs.WrapKind(op, errs.Corrupt, err)
	}
	return s, nil
}

// OrZero returns *s, or the zero Settings if s is nil.
func (s *Settings) OrZero() Settings {
	if s == nil {
		return Settings{}
	}
	return *s
}

// TranslatedPolicies is the name of the store document that lists the digests of those bucket
// policies that a takeover has translated, separated by spaces.
const TranslatedPolicies = "minio-policies"
