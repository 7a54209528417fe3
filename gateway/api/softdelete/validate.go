package softdelete

import (
	"context"
	"maps"
	"net/http"

	"minikv/gateway/api/configcheck"
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/notify"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/object"
)

// This file applies the checks of the S3 calls to the configuration that a restore would leave.

// Targets gives access to the buckets and the notification targets that a configuration names.
type Targets struct {
	Objects *objects.Objects
	Notify  *notify.Service // nil outside a server, where notification rules are not checked
}

// firstRefused returns the name of the first reverted document that its S3 call would refuse in the
// resulting configuration, and the reason. The name is empty if there is none.
func (u undo) firstRefused(t target, current bucketconfig.Set, result settings) (name, reason string, err error) {
	for _, ref := range result.reverted {
		if blocked(ref.Name, current, result.documents) {
			return ref.Name, "the bucket's public access block or ownership controls do not allow the earlier one", nil
		}
		err := u.checkTargets(t, ref.Name, current, result.documents)
		if err == nil {
			continue
		}
		refusal := s3.ErrorOf(err)
		if refusal.Status >= http.StatusInternalServerError {
			return "", "", err
		}
		return ref.Name, "the earlier one is refused: " + refusal.Message, nil
	}
	return "", "", nil
}

// blocked reports whether the resulting access block or ownership controls forbid a document.
//
// A block may be newer than a public document. If a stolen key has removed the block and replaced
// the document with another public one, both return: S3 accepts them in that order, and a refusal
// would keep the thief's document.
func blocked(name string, current, result bucketconfig.Set) bool {
	rules := bucketconfig.RulesOf(result)
	if bucketconfig.Allowed(result[name], rules) == nil {
		return false
	}
	allowedFirst := bucketconfig.Allowed(result[name], bucketconfig.RulesOf(current)) == nil
	replacesBlocked := bucketconfig.Allowed(current[name], rules) != nil
	return !allowedFirst || !replacesBlocked
}

// checkTargets checks the resources of a policy, and the destinations of a logging or notification
// configuration.
func (u undo) checkTargets(t target, name string, current, result bucketconfig.Set) error {
	switch d := result[name].(type) {
	case *bucketconfig.Policy:
		if resource := object.ResourceWithLeadingSlash(d.Text()); resource != "" && t.Bucket.DropsSlashes {
			return s3.Errorf(s3.CodeInvalidArgument, "The bucket drops leading slashes, so its policy cannot have the resource %q.", resource)
		}
	case bucketconfig.Logging:
		if t.Deleted && d.Bucket == t.Bucket.Name { // the restore creates the target
			return nil
		}
		return configcheck.CheckLoggingTarget(u.ctx, u.targets.Objects, d, t.Bucket)
	case *bucketconfig.Notification:
		if u.targets.Notify == nil {
			return nil
		}
		before := maps.Clone(result) // only rules that the bucket does not have yet are authorized
		before[name] = current[name]
		ctx := u.ctx
		if u.caller() != nil {
			caller := *u.caller()
			caller.Right = ""
			ctx = iam.WithRequester(ctx, &caller)
		}
		return u.targets.Notify.Prepare(ctx, d, notify.Request{
			Bucket: t.Bucket, SkipTest: true,
			Documents: func(context.Context, objects.Ask) (bucketconfig.Set, error) { return before, nil },
		})
	}
	return nil
}
