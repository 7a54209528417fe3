package gateway

import (
	"context"
	"net/http"

	"minikv/gateway/takeover"
	"minikv/internal/errs"
)

func (g *Gateway) takeover() *takeover.Takeover {
	return &takeover.Takeover{
		Folder: g.opt.MinIOFolder, Origins: g.Origins, Objects: g.Objects, Identities: g.Identities,
		Root: g.opt.Accounts.Root, RESTBucket: g.opt.RESTBucket, Log: g.log,
		NewServer: g.newTakeoverServer, StoreSettings: g.storeMinIOSettings,
	}
}

// newTakeoverServer returns a server with none of the port's rate limits, logs and domains.
func (g *Gateway) newTakeoverServer() (server http.Handler, accessKey, secretKey string) {
	server = New(Config{
		Objects: g.Objects, Directory: g.opt.Accounts.directory, Callers: g.Callers, Identity: g.Identities,
		Region: g.opt.RequiredRegion, Audit: g.opt.Audit, replication: g.replication, notify: g.notify,
	})
	root := g.opt.Accounts.configured()[0]
	return server, root.AccessKey, root.SecretKey
}

// openMinIOFolder takes the folder over unless that is done, and starts to copy its objects.
func (g *Gateway) openMinIOFolder(ctx context.Context, ready func(context.Context) error) error {
	if g.opt.MinIOFolder == nil {
		return nil
	}
	if err := g.finishTakeover(ctx, ready); err != nil {
		return errs.Wrap("taking over MinIO's folder", err)
	}
	g.startWorker(g.Origins.RunFolderCopy)
	return nil
}

func (g *Gateway) finishTakeover(ctx context.Context, ready func(context.Context) error) error {
	var r takeover.Record
	err := g.retryUntilLeader(ctx, func() (err error) {
		r, err = g.takeover().ReadRecord(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if !r.Finished {
		if err := g.serveS3WhileStarting(ctx, ready); err != nil {
			return err
		}
	}
	return g.takeover().Finish(ctx, r)
}
