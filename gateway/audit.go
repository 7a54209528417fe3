package gateway

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/server/audit"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// AuditOwnAction writes an audit record for a change that the gateway made on its own, without a
// request. The change is to bucket, or to the user, group or policy with the given ARN.
func (g *Gateway) AuditOwnAction(action iam.Action, bucket, arn string) {
	_, operation, _ := strings.Cut(string(action), ":")
	g.opt.Audit.Write(true, audit.Record{Time: time.Now(), Port: "service", Operation: operation, Action: string(action),
		Bucket: bucket, Resource: arn, Allowed: true, By: string(iam.ByService)})
}

// deliverAuditLog starts storing the audit log in Options.AuditBucket, if that is set.
func (g *Gateway) deliverAuditLog() (stop func()) {
	if g.opt.Audit == nil || g.opt.AuditBucket == "" {
		return func() {}
	}
	return g.opt.Audit.Deliver(g.opt.LogInterval, g.log, g.putAuditLines)
}

func (g *Gateway) putAuditLines(ctx context.Context, lines []byte) error {
	name, prefix, _ := strings.Cut(g.opt.AuditBucket, "/")
	var unique [8]byte
	rand.Read(unique[:]) // never fails
	key := object.Key(fmt.Sprintf("%s%s-%x.jsonl", prefix, time.Now().UTC().Format("2006/01/02/150405"), unique))
	key, err := g.Objects.ResolveKey(ctx, object.Bucket(name), key)
	if err != nil {
		return err
	}
	permit, err := g.Objects.Allow(ctx, objects.Ask{Who: g.opt.Accounts.Root(), Action: iam.PutObject, Bucket: object.Bucket(name), Key: key})
	if err != nil {
		return err
	}
	_, err = g.Objects.Put(ctx, objects.PutRequest{
		Permit: permit, Body: objects.Body{Reader: bytes.NewReader(lines), Size: int64(len(lines))},
		Attributes: &metapb.Attributes{ContentType: "application/x-ndjson"},
	})
	return err
}
