package s3api

import (
	"fmt"
	"net/http"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
)

func (c *call) renameObject() error {
	r, err := c.parseRename()
	if err != nil {
		return err
	}
	conditions, err := s3.ParseWriteConditions(c.op, c.Headers)
	if err != nil {
		return err
	}
	permit, err := c.allow()
	if err != nil {
		return err
	}
	ask := c.ask()
	ask.Action = iam.GetObject
	source, err := c.firstExistingKey(ask, r.Sources, "")
	if err != nil {
		return err
	}
	// If the source is a fallback reading of the header, the intended key may be missing only because
	// an earlier attempt renamed it. Unless the request has its own ETag condition, such a guess must
	// not overwrite the destination.
	guessed := source != r.Sources[0] && !conditions.IfMatch.Set && !conditions.IfNoneMatchAny
	conditions.IfNoneMatchAny = conditions.IfNoneMatchAny || guessed
	err = c.s.objects.Rename(c.HTTP.Context(), objects.RenameRequest{
		Permit: permit, Source: source, SourceConditions: objects.ConditionsOf(&r.Conditions), Conditions: writeConditions(&conditions),
		Token: r.Token, Request: r.Request[:],
	})
	if guessed && object.RefusalOf(err).Condition == object.IfNoneMatch {
		message := fmt.Sprintf("The specified key does not exist. The source can also mean the key %q, which replaces an object only if "+
			"the request has If-Match, or names that key without the bucket and with + as %%2B.", source)
		return s3.NewError(s3.CodeNoSuchKey, message).With("Key", string(r.Sources[0]))
	}
	if err != nil {
		return c.renameError(err, source)
	}
	c.SendEmpty(http.StatusOK)
	return nil
}

// renameError converts an error of RenameObject, so that NoSuchKey names the source key. A failed
// condition is reported without its source prefix, because AWS's own client, Mountpoint, expects
// "If-Match" for either key.
func (c *call) renameError(err error, source object.Key) error {
	switch {
	case errs.Is(err, errs.NoSuchKey) && len(c.Headers["If-Match"]) == 0:
		return s3.NewError(s3.CodeNoSuchKey, "").With("Key", string(source))
	case errs.Is(err, errs.Conflict):
		return s3.NewError(s3.CodeIdempotencyParameterMismatch, "")
	case errs.Is(err, errs.Precondition):
		return s3.PreconditionFailed(strings.TrimPrefix(c.failedCondition(err), "x-amz-copy-source-"))
	}
	return err
}
