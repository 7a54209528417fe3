package tablecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"minikv/internal/iceberg/tablemeta"
)

// references are the fields of a table's metadata that name other files.
type references struct {
	Current   int64 `json:"current-snapshot-id"`
	Snapshots []struct {
		ID           int64  `json:"snapshot-id"`
		ManifestList string `json:"manifest-list"`
	} `json:"snapshots"`
	Log []struct {
		File   string `json:"metadata-file"`
		TimeMs int64  `json:"timestamp-ms"`
	} `json:"metadata-log"`
}

func referencesOf(m *tablemeta.Metadata) (r references, _ error) {
	if err := json.Unmarshal(m.JSON(), &r); err != nil {
		return r, fmt.Errorf("the metadata is damaged: %w", err)
	}
	return r, nil
}

// keyOf returns the key that a location names, and whether it is in this bucket.
func (w Warehouse) keyOf(location string) (string, bool) {
	_, path, _ := strings.Cut(location, "://")
	return strings.CutPrefix(path, w.Bucket.Name+"/")
}

// checkManifestList returns an error if the current snapshot's manifest list is missing. The files
// behind it are not checked, because they are named in Avro.
func (w Warehouse) checkManifestList(ctx context.Context, m *tablemeta.Metadata) error {
	r, err := referencesOf(m)
	if err != nil {
		return err
	}
	for _, s := range r.Snapshots {
		key, inBucket := w.keyOf(s.ManifestList)
		if s.ID != r.Current || !inBucket {
			continue
		}
		found, err := w.Bucket.Stat(ctx, key, "", 0)
		if err != nil {
			return fmt.Errorf("reading %s: %w", key, err)
		}
		if found == nil {
			return fmt.Errorf("the manifest list %s is missing", key)
		}
	}
	return nil
}
