package notify

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/event"
	"minikv/gateway/events/notify/sender"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// testTimeout is how long a request waits for the targets to accept their test events.
const testTimeout = 10 * time.Second

// notValidated is the prefix of the error messages about destinations, with the same text as on
// AWS.
const notValidated = "Unable to validate the following destination configurations: "

// minioOnlyEvent matches the names of events that exist only in MinIO's message format.
var minioOnlyEvent = regexp.MustCompile(`^s3:(ObjectTransition:|ObjectCreated:(PutTagging|DeleteTagging|PutRetention|PutLegalHold))`)

// Request describes the PutBucketNotificationConfiguration request that Prepare checks.
type Request struct {
	Bucket     *metapb.BucketRow
	SkipTest   bool // if true, no test events are sent
	ID, HostID string
	// Documents reads the bucket's currently stored documents.
	Documents func(context.Context, objects.Ask) (bucketconfig.Set, error)
}

// Prepare checks the events and targets of a notification configuration, sets n.Targets, and sends
// the test events. It returns an S3 error if it refuses the configuration.
func (s *Service) Prepare(ctx context.Context, n *bucketconfig.Notification, q Request) error {
	for i := range n.Rules {
		if err := s.checkEvents(&n.Rules[i], q.Bucket.Name); err != nil {
			return err
		}
	}
	if err := authorizeNewRules(ctx, n, q); err != nil {
		return err
	}
	for i := range n.Rules {
		id, err := s.resolve(ctx, &n.Rules[i], q.Bucket)
		if err != nil {
			return err
		}
		t, events := s.target(id), n.Rules[i].Events
		if at := slices.IndexFunc(events, minioOnlyEvent.MatchString); at >= 0 && t != nil && t.Format != notifyconfig.FormatMinIO {
			return s3.InvalidArgument("Event", events[at], fmt.Sprintf("The event %s exists only for targets with the format minio, and %s has the format %s. "+
				"Use the events of AWS, such as s3:ObjectTagging:*.", events[at], id, t.Format))
		}
		if !slices.Contains(n.Targets, id) {
			n.Targets = append(n.Targets, id)
		}
	}
	if q.SkipTest || s.isolated() {
		return nil
	}
	return s.testTargets(ctx, n, q)
}

// testTargets sends a test event to each target of n that has the AWS format, and that the bucket's
// account may use.
func (s *Service) testTargets(ctx context.Context, n *bucketconfig.Notification, q Request) error {
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	var tests errgroup.Group
	for _, id := range n.Targets {
		if t := s.target(id); t != nil && t.Format == notifyconfig.FormatAWS && s.mayUse(q.Bucket.Owner, t) {
			tests.Go(func() error { return s.sendTestEvent(ctx, n, t, q) })
		}
	}
	return tests.Wait()
}

// authorizeNewRules refuses a new or changed rule if a policy denies the caller permission to list
// the rule's keys, because the events would reveal those keys. As on AWS, no additional Allow is
// required.
func authorizeNewRules(ctx context.Context, n *bucketconfig.Notification, q Request) error {
	caller := iam.RequesterOf(ctx)
	if caller == nil || caller.Who.CanonicalID != q.Bucket.Owner || len(n.Rules) == 0 {
		return nil
	}
	set, err := q.Documents(ctx, objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: object.Bucket(q.Bucket.Name)})
	if err != nil {
		return err
	}
	stored, _ := set[bucketconfig.NotificationName].(*bucketconfig.Notification)
	for _, r := range n.Rules {
		if stored != nil && slices.ContainsFunc(stored.Rules, func(old bucketconfig.NotificationRule) bool {
			return old.ARN == r.ARN && slices.Equal(old.Events, r.Events) && slices.Equal(old.Filters, r.Filters)
		}) {
			continue
		}
		bucket := &iam.Bucket{Name: q.Bucket.Name, Owner: q.Bucket.Owner, Rules: bucketconfig.RulesOf(set)}
		listing := iam.Work{Bucket: bucket, Keys: iam.Keys{Prefix: r.Prefix()}, Effects: []iam.Action{iam.ListBucket}}
		if err := caller.Authorize(listing); err != nil {
			return err
		}
	}
	return nil
}

// checkEvents checks the event names of a rule. Events that minikv never sends are accepted only
// together with events that it does send, and only in two cases. Read events are accepted because
// mc adds them by default. A rule with a MinIO ARN may have any of them, because init scripts
// subscribe to whole groups.
func (s *Service) checkEvents(r *bucketconfig.NotificationRule, bucket string) error {
	others := slices.ContainsFunc(r.Events, event.Known)
	for _, e := range r.Events {
		switch {
		case event.Known(e), others && strings.HasPrefix(e, event.Reads):
		case others && event.Absent(e) && r.IsMinIO() && s != nil:
			s.Log.Warn("a notification rule asks for an event that minikv never sends", zap.String("bucket", bucket), zap.String("event", e))
		case event.Absent(e):
			return s3.Errorf(s3.CodeNotImplemented, "The event %s is not implemented. Events exist for changes of objects, such as s3:ObjectCreated:* and s3:ObjectRemoved:*.", e)
		default:
			return s3.InvalidArgument("Event", e, fmt.Sprintf("The event is not supported for notifications: %q. Examples are s3:ObjectCreated:* and s3:ObjectRemoved:Delete.", e))
		}
	}
	return nil
}

// resolve returns the id (NAME:TYPE) of a rule's target. It accepts a target that the bucket
// already uses even if this gateway lacks it, so that other rules can be changed without losing
// that target's pending events.
func (s *Service) resolve(ctx context.Context, r *bucketconfig.NotificationRule, bucket *metapb.BucketRow) (string, error) {
	found := slices.DeleteFunc(s.targetsNamed(r.TargetName, r.TargetType), func(t *sender.Sender) bool { return !s.mayUse(bucket.Owner, t) })
	if len(found) == 1 {
		return found[0].ID(), nil
	}
	if len(found) > 1 {
		return "", s3.InvalidArgument(r.ARN, "The ARN is ambiguous", fmt.Sprintf("%s%s names %d targets. Use an ARN with a type, such as %s.",
			notValidated, r.ARN, len(found), minioARN(&found[0].Target)))
	}
	if s != nil && bucket.Feed {
		a, err := s.Meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{BucketId: bucket.Id}}})
		if err != nil {
			return "", errs.Wrap("notify.Prepare", err)
		}
		for _, w := range a.GetWorkers().GetWorkers() {
			id, ours := strings.CutPrefix(w.Name, bucketconfig.NotificationWorkers+"/")
			if name, targetType, _ := strings.Cut(id, ":"); ours && r.Names(name, targetType) {
				return id, nil
			}
		}
	}
	how := "the setting notify.targets"
	if notifyconfig.IsMinIOType(r.TargetType) && notifyconfig.ValidName(r.TargetName) {
		how += ", or with " + notifyconfig.MinIOVariable(r.TargetType, "ENABLE", r.TargetName) + " and its related variables"
	}
	return "", s3.InvalidArgument(r.ARN, "The destination does not exist", fmt.Sprintf(
		"%s%s is not a target of this gateway that the bucket's account may use. Define it with %s; `minikv notify status` lists the targets.", notValidated, r.ARN, how))
}

func (s *Service) sendTestEvent(ctx context.Context, n *bucketconfig.Notification, t *sender.Sender, q Request) error {
	err := t.Send(ctx, testEvent(q.Bucket.Name, q.ID, q.HostID))
	if err == nil {
		return nil
	}
	// Only root sees the real error, because it may contain internal addresses.
	why := "the operator can see why with `minikv notify test`"
	if a := s.Accounts.ByID(q.Bucket.Owner); a != nil && a.Root {
		why = errs.Message(err)
	}
	arn := n.Rules[slices.IndexFunc(n.Rules, func(r bucketconfig.NotificationRule) bool { return r.Names(t.Name, t.Type) })].ARN
	return s3.InvalidArgument(arn, "The destination did not accept the test event", fmt.Sprintf(
		"%s%s did not accept the test event: %s. To skip this test, set x-amz-skip-destination-validation: true.", notValidated, arn, why))
}
