package replication

import (
	"context"
	"net/http"
	"slices"

	"minikv/gateway/bucketconfig"
	"minikv/internal/client/s3client"
)

// withNewClass returns one rule for each storage class that no rule in before names.
func (rules ruleSet) withNewClass(before ruleSet) (some ruleSet) {
	for _, rule := range rules {
		sameClass := func(other *bucketconfig.ReplicationRule) bool { return other.StorageClass == rule.StorageClass }
		if rule.StorageClass != "" && !slices.ContainsFunc(before, sameClass) && !slices.ContainsFunc(some, sameClass) {
			some = append(some, rule)
		}
	}
	return some
}

// checkClasses returns an error if the remote refuses an upload with the storage class of a rule,
// and accepts one without it. Like checkWidenedRules, it tolerates an outage.
func (l *link) checkClasses(ctx context.Context, rules ruleSet) error {
	ctx, cancel := context.WithTimeout(ctx, widenCheckTimeout)
	defer cancel()
	for _, rule := range rules {
		err := l.tryUpload(ctx, testKey(rule), http.Header{headerClass: {rule.StorageClass}})
		refused := err != nil && !isTransient(err)
		if refused && l.tryUpload(ctx, testKey(rule), http.Header{}) == nil {
			return invalid("%s refuses the storage class %s: %s; choose another class, or none",
				l.remote.url(), rule.StorageClass, errorText(err))
		}
	}
	return nil
}

// tryUpload begins a multipart upload with the given headers, and aborts it.
func (l *link) tryUpload(ctx context.Context, key string, h http.Header) error {
	test := &s3client.Upload{Key: key, Header: h, Common: l.sourceHeader()}
	id, err := l.beginTest(ctx, test)
	if err != nil {
		return err
	}
	return l.remoteBucket.Abort(ctx, test, id)
}
