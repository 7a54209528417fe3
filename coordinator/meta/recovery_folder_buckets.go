package meta

import (
	"encoding/json"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// ListFolderBuckets returns the buckets of a restored store whose origin is MinIO's data folder.
func ListFolderBuckets(db *kv.DB) (names Names, err error) {
	err = scanTable(db, []byte{tableBuckets}, func(_, value []byte) (bool, error) {
		bucket, config := new(metapb.BucketRow), new(metapb.ConfigRow)
		if err := decodeRow(value, bucket); err != nil || bucket.Origin == 0 {
			return true, err
		}
		_, err := load(db, configKey(bucket.Id, object.OriginDocument), config)
		var origin struct{ Deployment string }
		_ = json.Unmarshal(config.Document, &origin) // Salvaged metadata may lack the document.
		names.addIf(origin.Deployment != "", bucket.Name)
		return true, err
	})
	return names, errs.Wrap("meta.ListFolderBuckets", err)
}
