package metadata

import (
	"context"

	"minikv/internal/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// StoreDocument returns the named document of the whole store, or nil if there is none. It returns
// errs.Unsupported if the leader runs a release without such documents.
func StoreDocument(ctx context.Context, s Store, name string) ([]byte, error) {
	return metaquery.StoreDocument(ctx, s.Read, name)
}

// SetStoreDocument stores a document of the whole store, or removes it if it is empty. The limits
// are those of a bucket's documents. It raises the format level to object.LevelImport.
func SetStoreDocument(ctx context.Context, s Store, name string, document []byte) error {
	if err := RaiseLevel(ctx, s, object.LevelImport); err != nil {
		return err
	}
	op := &metapb.SetStoreDocument{Name: name, Document: document}
	_, err := s.Do(ctx, &metapb.Command{Op: &metapb.Command_SetStoreDocument{SetStoreDocument: op}})
	return err
}
