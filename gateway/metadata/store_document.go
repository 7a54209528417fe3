package metadata

import (
	"context"

	"minikv/internal/meta/metaquery"
	"minikv/proto/metapb"
)

// StoreDocument returns the named document of the whole store, or nil if there is none.
func StoreDocument(ctx context.Context, s Store, name string) ([]byte, error) {
	return metaquery.StoreDocument(ctx, s.Read, name)
}

// SetStoreDocument stores a document of the whole store, or removes it if it is empty. The limits
// are those of a bucket's documents.
func SetStoreDocument(ctx context.Context, s Store, name string, document []byte) error {
	op := &metapb.SetStoreDocument{Name: name, Document: document}
	_, err := s.Do(ctx, &metapb.Command{Op: &metapb.Command_SetStoreDocument{SetStoreDocument: op}})
	return err
}
