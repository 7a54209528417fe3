package setup

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/internal/meta/lifecycle"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// checkExpiry refuses lifecycle rules that would delete existing objects sooner than the stored
// rules do.
func (w *Worker) checkExpiry(ctx context.Context, bucket string, stored, declared bucketconfig.Document) error {
	old := rulesOf(stored)
	for _, rule := range rulesOf(declared) {
		for _, noncurrent := range []bool{false, true} {
			isAsSoon := func(o lifecycle.Rule) bool { return covers(&o, &rule) && expiresAsSoon(&o, &rule, noncurrent) }
			if !expires(&rule, noncurrent) || slices.ContainsFunc(old, isAsSoon) {
				continue
			}
			switch has, err := w.hasObjects(ctx, bucket, rule.KeyPrefix(), noncurrent); {
			case err != nil:
				return err
			case has:
				return errExpiresSooner(bucket, &rule, noncurrent)
			}
		}
	}
	return nil
}

func errExpiresSooner(bucket string, rule *lifecycle.Rule, noncurrent bool) error {
	text := fmt.Sprintf("it would delete existing objects in %s/%s sooner", bucket, rule.KeyPrefix())
	if command := expiryCommand(bucket, rule, noncurrent); command != "" {
		return notApplied(command, "%s", text)
	}
	return fmt.Errorf("%s; undo the change in the declaration, or set the same rules with aws s3api put-bucket-lifecycle-configuration", text)
}

// rulesOf returns the enabled rules of a document, which may be nil.
func rulesOf(d bucketconfig.Document) []lifecycle.Rule {
	rules, err := lifecycle.Parse(textOf(d))
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(rules.Rules, func(r lifecycle.Rule) bool { return r.Status != "Enabled" })
}

// covers reports whether old is certain to select all objects that rule selects.
func covers(old, rule *lifecycle.Rule) bool {
	if old.IsFiltered() {
		return reflect.DeepEqual(old.Filter, rule.Filter)
	}
	return strings.HasPrefix(rule.KeyPrefix(), old.KeyPrefix())
}

func expires(r *lifecycle.Rule, noncurrent bool) bool {
	if noncurrent {
		return r.Noncurrent != nil
	}
	return r.Expiration != nil && (r.Expiration.Days > 0 || r.Expiration.Date != "")
}

func expiresAsSoon(old, rule *lifecycle.Rule, noncurrent bool) bool {
	switch {
	case !expires(old, noncurrent):
		return false
	case noncurrent:
		return old.Noncurrent.Days <= rule.Noncurrent.Days && old.Noncurrent.Newer <= rule.Noncurrent.Newer
	case rule.Expiration.Date != "":
		return old.Expiration.Date != "" && old.Expiration.Date <= rule.Expiration.Date
	}
	return old.Expiration.Date == "" && old.Expiration.Days <= rule.Expiration.Days
}

// examinedVersionsMax limits the search for a noncurrent version. Beyond it, there may be one.
const examinedVersionsMax = 1000

func (w *Worker) hasObjects(ctx context.Context, bucket, prefix string, noncurrent bool) (bool, error) {
	if !noncurrent {
		page, err := w.Objects.List(ctx, serviceAsk(bucket), &metapb.ListObjectsQuery{Prefix: prefix, Limit: 1})
		return err == nil && len(page.Entries) > 0, err
	}
	ask := w.rootAsk(iam.ListBucketVersions, bucket)
	page, err := w.Objects.ListVersions(ctx, ask, &metapb.ListVersionsQuery{Prefix: prefix, Limit: examinedVersionsMax})
	isNoncurrent := func(e *metapb.VersionEntry) bool { return !e.Latest }
	return page.GetTruncated() || slices.ContainsFunc(page.GetEntries(), isNoncurrent), err
}

// expiryCommand returns the command with which an operator consents to a rule, or "" if minikv
// bucket cannot express the rule.
func expiryCommand(bucket string, rule *lifecycle.Rule, noncurrent bool) string {
	prefix := rule.KeyPrefix()
	isFolder := strings.HasSuffix(prefix, "/") && !object.HasLeadingSlash(prefix) && !strings.ContainsAny(prefix, "*?$")
	flag, days := "--expire", 0
	if !noncurrent {
		days = rule.Expiration.Days
	} else if rule.Noncurrent.Newer == 0 {
		flag, days = "--expire-noncurrent", rule.Noncurrent.Days
	}
	switch {
	case days == 0 || rule.IsFiltered() || (prefix != "" && !isFolder):
		return ""
	case prefix != "":
		return fmt.Sprintf("minikv bucket %s --folder %s %s %dd --yes", bucket, errs.ShellWord(prefix), flag, days)
	}
	return fmt.Sprintf("minikv bucket %s %s %dd --yes", bucket, flag, days)
}
