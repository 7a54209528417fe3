package command

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/transfer"
	"minikv/gateway/origin"
	"minikv/internal/ops"
)

// readThrough implements minikv import --read-through. It makes each source bucket the origin of
// its target bucket, so that clients can switch immediately, and then copies the objects while the
// buckets are in use.
func readThrough(ctx context.Context, e *env, conn *connection, from, to *transfer.S3, o transfer.Options) error {
	cl, err := conn.openRESTFromS3()
	if err != nil {
		return err
	}
	if err := checkSameStore(ctx, cl, to); err != nil {
		return err
	}
	j := newJobPrinter(e)
	defer j.end()
	o.Tell = func(ev transfer.Event) { _ = j.transferEvent(ev) }
	t, err := transfer.New(ctx, from, to, o)
	if err != nil {
		return storeError{err}
	}
	all := t.Pairs()
	if err := e.consent(ctx, func() (loss, error) { return historyOf(ctx, cl, all) }); err != nil {
		return err
	}
	if err := t.Prepare(ctx); err != nil {
		return storeError{err}
	}
	// Print the known losses before the user switches clients to this store.
	if err := j.printLosses(t.Losses()); err != nil {
		return err
	}
	for _, p := range all {
		at, err := from.Reached(ctx, p.From)
		if err != nil {
			return storeError{err}
		}
		if at.SessionToken != "" {
			return usagef("--read-through stores the source's credentials for as long as it reads from it: use credentials without a session token")
		}
		origin := ops.Origin{Bucket: p.To, Endpoint: at.URL, From: p.From, Region: at.Region}
		q := ops.OriginRequest{Origin: origin, AccessKey: at.AccessKey, SecretKey: at.SecretKey}
		if _, err := ops.Call(ctx, cl, ops.OriginSet, &q, nil); err != nil {
			return explainUnreachableREST(err)
		}
		if err := recordLosses(ctx, cl, p.To, slices.Concat(t.Losses(), t.Postponed()), nil); err != nil {
			return err
		}
		if !e.json {
			fmt.Fprintf(e.err, "minikv: %s now serves all objects of the source: clients can switch to this server\n", p.To)
		}
	}
	var ofServer []transfer.Loss
	for _, p := range all {
		a, err := copyFromOrigin(ctx, e, cl, p.To)
		if err != nil {
			return err
		}
		for _, l := range a.Losses {
			if slices.Contains(unrepairedLosses, l.Property) {
				accepted := l.Accepted || slices.Contains(o.Accept, l.Property)
				ofServer = append(ofServer, transfer.Loss{Bucket: p.To, Property: l.Property, Reason: l.Reason, Accepted: accepted})
			}
		}
	}
	// The final transfer copies the ACLs and the remaining settings, and compares both sides.
	report, err := t.Run(ctx)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return storeError{err}
	}
	for _, l := range ofServer {
		if !slices.ContainsFunc(report.Losses, func(r transfer.Loss) bool { return r.Bucket == l.Bucket && r.Property == l.Property }) {
			report.Losses = append(report.Losses, l)
			report.Equal = report.Equal && l.Accepted
		}
	}
	repaired := slices.DeleteFunc(transfer.Properties(), func(name string) bool { return slices.Contains(unrepairedLosses, name) })
	for _, p := range all {
		if err := recordLosses(ctx, cl, p.To, report.Losses, repaired); err != nil {
			return err
		}
	}
	switch {
	case !e.json:
		err = j.printLosses(report.Losses)
		fmt.Fprintln(e.err, "minikv: when writes to the source have stopped, repeat this command, then run minikv origin end BUCKET")
	case !report.Equal || len(report.Losses) > 0:
		err = printJSON(e.out, report)
	}
	if err != nil {
		return err
	}
	return differences(report)
}

// checkSameStore refuses a REST API that belongs to another store than the target, because that
// store would get the origins and their objects.
func checkSameStore(ctx context.Context, cl *client.Client, to *transfer.S3) error {
	node, err := objectcmd.AskNode(ctx, cl.Send, cl.Endpoint())
	if err != nil {
		return err
	}
	if node.IsOtherStore(ctx, to.String()) {
		return usagef("the REST API at %s belongs to another store than %s; set MINIKV_ENDPOINT to the REST API of the target", cl.Endpoint(), to)
	}
	return nil
}

func explainUnreachableREST(err error) error {
	if client.Unreachable(err) {
		return storeError{fmt.Errorf("%w; --read-through needs the REST API: set MINIKV_ENDPOINT to its address", err)}
	}
	return err
}

// historyOf counts what soft delete keeps in the target buckets, which ends when they get an
// origin.
func historyOf(ctx context.Context, cl *client.Client, pairs []transfer.Pair) (l loss, _ error) {
	status, err := undoStatus(ctx, cl, "")
	if err != nil {
		return l, explainUnreachableREST(err)
	}
	var names []string
	for _, b := range status.Buckets {
		isTarget := b.DeletedMs == 0 && slices.ContainsFunc(pairs, func(p transfer.Pair) bool { return p.To == b.Bucket })
		if isTarget && b.Objects > 0 {
			l.count += b.Objects
			names = append(names, b.Bucket)
		}
	}
	l.text = fmt.Sprintf("A bucket with an origin has no soft delete, so this permanently erases %s of %s.",
		ops.CountText(l.count, "kept object"), strings.Join(names, ", "))
	return l, nil
}

// unrepairedLosses lists the losses in objects copied by the server that the final transfer neither
// repairs nor detects, because it cannot distinguish them from changes by clients.
var unrepairedLosses = []string{origin.LostTags, origin.LostMetadata, origin.LostChanges}

// recordLosses stores the losses in all that belong to bucket on the server, where minikv origin
// end checks them. They replace the recorded losses of the same properties and of the properties in
// repaired.
func recordLosses(ctx context.Context, cl *client.Client, bucket string, all []transfer.Loss, repaired []string) error {
	q := ops.OriginRecordRequest{Bucket: bucket, Repaired: slices.Clone(repaired)}
	for _, l := range all {
		// LostChanges is never recorded as accepted in advance, because each later change at the origin
		// is a new loss.
		if l.Bucket == bucket && l.Property != origin.LostChanges {
			q.Losses = append(q.Losses, ops.OriginLoss{Property: l.Property, Reason: l.Event().Text, Accepted: l.Accepted})
			q.Repaired = append(q.Repaired, l.Property)
		}
	}
	if len(q.Repaired) == 0 {
		return nil
	}
	_, err := ops.Call(ctx, cl, ops.OriginRecord, &q, nil)
	return err
}

// openRESTFromS3 creates a REST API client for a command whose --endpoint is the S3 API. Unless a
// REST endpoint is configured, it uses port 5000 of the S3 endpoint's host.
func (c *connection) openRESTFromS3() (*client.Client, error) {
	file, err := c.readConfig()
	if err != nil {
		return nil, usageError{err}
	}
	rest := *c
	rest.endpoint = configuredREST(file)
	if u, err := url.Parse(cmp.Or(c.endpoint, os.Getenv("MINIKV_S3_ENDPOINT"))); rest.endpoint == "" && err == nil && u.Host != "" {
		rest.endpoint = u.Scheme + "://" + net.JoinHostPort(u.Hostname(), "5000")
	}
	return rest.open()
}
