package replication_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/replication"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// failingSaves wraps the metadata client, and fails the commands that save versions.
type failingSaves struct{ *metaclient.Client }

func (c failingSaves) Do(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	if cmd.GetSaveVersions() != nil {
		return nil, errs.E("failingSaves", errs.NotProposed, "refused by the test")
	}
	return c.Client.Do(ctx, cmd)
}

func TestARejoinThatCannotSaveVersionsStoresNoReport(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		pair(t, a, b)
		a.put("key", "shared")
		a.sync()
		a.fail(down)
		b.fail(down)
		a.put("key", "lost")
		_, err := b.Promote(t.Context(), &ops.PromoteRequest{Bucket: bucket})
		require.NoError(t, err)
		a.fail(nil)
		b.fail(nil)
		advanceTime(10 * time.Second)

		request := &ops.RejoinRequest{Bucket: bucket, SaveIn: "saved"}
		reports := func() []*metapb.VersionEntry {
			q := &metapb.ListVersionsQuery{Bucket: request.SaveIn, Prefix: ".minikv-rejoin/000001.jsonl", Limit: 10}
			answer, err := a.meta.Read(t.Context(), &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: q}})
			require.NoError(t, err)
			return answer.GetListVersions().GetEntries()
		}
		config := a.config
		config.Meta = failingSaves{a.meta}
		failing := replication.New(config)
		defer failing.Close()
		_, err = failing.Rejoin(t.Context(), request, noProgress)
		require.ErrorContains(t, err, "refused by the test")
		require.Empty(t, reports())

		_, err = a.Rejoin(t.Context(), request, noProgress)
		require.NoError(t, err)
		require.Len(t, reports(), 1)
	})
}
