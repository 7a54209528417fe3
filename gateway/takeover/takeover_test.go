package takeover

import (
	"context"
	"errors"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/objects"
	"minikv/gateway/origin"
	"minikv/internal/minio/miniofolder"
	"minikv/proto/metapb"
)

// metadataWithResult answers every command with err.
type metadataWithResult struct {
	objects.Metadata
	err error
}

func (metadataWithResult) Layout() *metapb.Layout { return new(metapb.Layout) }

func (metadataWithResult) RefreshLayout(context.Context) error { return nil }

func (m metadataWithResult) Do(context.Context, *metapb.Command) (*metapb.Result, error) {
	return new(metapb.Result), m.err
}

func TestTakeoverAcceptsTheFolderOnlyAfterStoringItsRecord(t *testing.T) {
	for _, writeErr := range []error{nil, errors.New("the write failed")} {
		g := &Takeover{Origins: &origin.Store{Metadata: metadataWithResult{err: writeErr}}}
		opened := false // accepting the folder begins with opening it
		g.Origins.UseFolder(origin.FolderOptions{Open: func() (*miniofolder.Deployment, error) {
			opened = true
			return nil, fs.ErrNotExist
		}})
		require.ErrorIs(t, g.recordTakeoverStart(t.Context(), Record{Deployment: "d"}), writeErr)
		require.Equal(t, writeErr == nil, opened)
	}
}
