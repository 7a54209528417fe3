package command

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
	"minikv/internal/ops/bulk"
)

// This file counts what the replicate commands would give up; see consent.

const droppingUnsent = "dropping changes that were not sent yet"

// unsentChanges counts the changes of a bucket that some of its remotes lack.
func unsentChanges(ctx context.Context, cl *client.Client, bucket string, selects func(ops.Replication) bool) (loss, error) {
	a, err := ops.Call(ctx, cl, ops.ReplicateStatus, &ops.ReplicationScope{Bucket: bucket}, nil)
	if err != nil {
		return loss{}, err
	}
	l := loss{otherwise: "first run minikv replicate wait " + bucket}
	for _, r := range a.Replications {
		if !selects(r) {
			continue
		}
		if unsent := r.Pending + r.Parked; unsent > 0 {
			l.count += unsent
			l.text += fmt.Sprintf("%s lacks up to %s. ", r.URL, ops.CountText(unsent, "change"))
		}
		if r.Scan != nil && r.Scan.EndedMs == 0 {
			l.count++
			l.text += fmt.Sprintf("The existing objects are still being sent to %s. ", r.URL)
		}
	}
	l.text += "What is missing will never be sent."
	return l, nil
}

// unsentOfRules is unsentChanges for the remotes of the rules that q removes.
func unsentOfRules(ctx context.Context, cl *client.Client, q *ops.ReplicateRemoveRequest) (loss, error) {
	a, err := ops.Call(ctx, cl, ops.ReplicateList, &q.ReplicationScope, nil)
	if err != nil {
		return loss{}, err
	}
	return unsentChanges(ctx, cl, q.Bucket, func(r ops.Replication) bool {
		return slices.ContainsFunc(a.Rules, func(rule ops.ReplicationRule) bool {
			return rule.Remote == r.Remote && (q.ID == "" || rule.ID == q.ID)
		})
	})
}

// emptiedByResync counts the objects that q deletes at the remotes if its bucket is empty.
func emptiedByResync(ctx context.Context, cl *client.Client, q *ops.ReplicateResyncRequest) (l loss, _ error) {
	if !q.Delete {
		return l, nil
	}
	var found bulk.FindResponse
	err := callAdmin(ctx, cl, "objects/find", bulk.FindRequest{Bucket: q.Bucket, Sort: "key", Limit: 1}, &found)
	if err == nil && len(found.Objects) > 0 {
		return l, nil
	}
	// The comparison also tells a caller who may not list the bucket whether it is empty.
	verify := &ops.ReplicateVerifyRequest{ReplicationScope: q.ReplicationScope}
	a, err := ops.Call(ctx, cl, ops.ReplicateVerify, verify, func(line json.RawMessage) error {
		var event ops.ReplicaEvent
		err := json.Unmarshal(line, &event)
		if event.Difference != nil && event.Difference.Kind == "extra" {
			l.count++
		}
		return err
	})
	if err != nil || a.Keys > l.count+a.Kept {
		return loss{}, err
	}
	l.text = fmt.Sprintf("The bucket %s is empty, so --delete deletes %s at its remotes.", q.Bucket, ops.CountText(l.count, "object"))
	return l, nil
}
