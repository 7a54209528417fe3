package gateway

import (
	"context"

	"minikv/gateway/api/rest"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// noGateway is the rest.Store of a node without the gateway role. All object operations fail with
// errs.Unavailable, so the REST port serves only health checks, metrics and the admin API.
type noGateway struct{}

var (
	_            rest.Store = noGateway{}
	errNoGateway            = errs.E("node", errs.Unavailable, "this node is not a gateway")
)

func (noGateway) Allow(context.Context, objects.Ask) (objects.Permit, error) {
	return objects.Permit{}, errNoGateway
}

func (noGateway) Put(context.Context, objects.PutRequest) (*metapb.PutResult, error) {
	return nil, errNoGateway
}

func (noGateway) Stat(context.Context, objects.Ask, objects.GetRequest) (*objects.Object, error) {
	return nil, errNoGateway
}

func (noGateway) Open(context.Context, objects.Ask, objects.GetRequest, func(*objects.Object) (uint64, uint64, error)) (*objects.Object, rest.Body, error) {
	return nil, nil, errNoGateway
}

func (noGateway) OpenRow(context.Context, objects.Ask, *metapb.BucketRow, objects.ListEntry) (rest.Body, error) {
	return nil, errNoGateway
}

func (noGateway) Delete(context.Context, objects.Permit, []*metapb.DeleteKey) (*metapb.DeleteResults, error) {
	return nil, errNoGateway
}

func (noGateway) List(context.Context, objects.Ask, *metapb.ListObjectsQuery) (*objects.ListPage, error) {
	return nil, errNoGateway
}

func (noGateway) ListVersions(context.Context, objects.Ask, *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, error) {
	return nil, errNoGateway
}

func (noGateway) Batch(context.Context, objects.Ask, []objects.BatchOp) (*objects.BatchResult, error) {
	return nil, errNoGateway
}

func (noGateway) Reading() func() { return func() {} }

func (noGateway) Hold(context.Context, string, func(), int64) (rest.Held, error) {
	return nil, errNoGateway
}
