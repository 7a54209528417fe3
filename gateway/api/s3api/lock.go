package s3api

import (
	"net/http"
	"strconv"
	"time"

	"minikv/gateway/api/configcheck"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

func lockPB(l s3.ObjectLock) *metapb.Lock {
	if l == (s3.ObjectLock{}) {
		return nil
	}
	return &metapb.Lock{Mode: l.Mode, UntilMs: l.UntilMS, Hold: l.Hold}
}

func lockOf(l *metapb.Lock) s3.ObjectLock {
	return s3.ObjectLock{Mode: l.GetMode(), UntilMS: l.GetUntilMs(), Hold: l.GetHold()}
}

func (c *call) getBucketLock() error {
	row, err := c.readConfigRow()
	if err != nil {
		return err
	}
	if !row.ObjectLock {
		return s3.NewError(s3.CodeObjectLockConfigurationNotFoundError, "").With("BucketName", string(c.bucket))
	}
	c.SendXML(func(dst []byte) []byte { return s3.AppendBucketLock(dst, configcheck.LockOf(row)) })
	return nil
}

func (c *call) putBucketLock() error {
	permit, err := c.allow()
	if err != nil {
		return err
	}
	body, err := c.readXML(s3.SmallBodyMax)
	if err != nil {
		return err
	}
	d, err := s3.ParseBucketLock(body)
	if err != nil {
		return err
	}
	if err := c.s.objects.SetBucketLock(c.HTTP.Context(), permit, configcheck.LockToProto(d)); err != nil {
		return err
	}
	c.SendEmpty(http.StatusOK)
	return nil
}

func (c *call) getRetention() error {
	return c.getLock(func(l s3.ObjectLock) bool { return l.Mode != 0 }, s3.AppendRetention)
}

func (c *call) getLegalHold() error {
	return c.getLock(func(l s3.ObjectLock) bool { return l.Hold != 0 }, s3.AppendLegalHold)
}

func (c *call) getLock(set func(s3.ObjectLock) bool, write func([]byte, s3.ObjectLock) []byte) error {
	obj, err := c.stat()
	if err != nil {
		return c.authorizeBeforeError(err)
	}
	l := lockOf(obj.Row.Lock)
	switch {
	case !obj.Bucket.ObjectLock:
		return s3.NewError(s3.CodeInvalidRequest, object.NoLock)
	case !set(l):
		return s3.NewError(s3.CodeNoSuchObjectLockConfiguration, "")
	}
	c.setVersionHeader(obj.Bucket.Versioning, obj.Row)
	c.SendXML(func(dst []byte) []byte { return write(dst, l) })
	return nil
}

func (c *call) putRetention() error { return c.putLock(s3.ParseRetention) }
func (c *call) putLegalHold() error { return c.putLock(s3.ParseLegalHold) }

func (c *call) putLock(parse func([]byte) (s3.ObjectLock, error)) error {
	permit, err := c.allow()
	if err != nil {
		return err
	}
	body, err := c.readXML(s3.SmallBodyMax)
	if err != nil {
		return err
	}
	l, err := parse(body)
	if err != nil {
		return err
	}
	c.sentLock = &l
	// A policy condition needed the lock before the body was read, so authorize the request again.
	if c.lockNeeded {
		if permit, err = c.allow(); err != nil {
			return err
		}
	}
	res, err := c.s.objects.SetLock(c.HTTP.Context(), permit, c.version, lockPB(l), s3.BypassesGovernance(c.Headers))
	if err != nil {
		return err
	}
	c.setChangedVersionHeader(res)
	c.SendEmpty(http.StatusOK)
	return nil
}

// retainUntil returns the name and value of the XML element or header that holds the request's
// retain-until date.
func (c *call) retainUntil() (name, value string) {
	if c.sentLock != nil {
		return "RetainUntilDate", s3.FormatLockDate(c.sentLock.UntilMS)
	}
	return "x-amz-object-lock-retain-until-date", c.Get("X-Amz-Object-Lock-Retain-Until-Date")
}

// setLockHeaders sets the object's retention and legal hold headers, if the caller may read those
// settings.
func (c *call) setLockHeaders(obj *objects.Object) {
	l := lockOf(obj.Row.Lock)
	if l.Mode != 0 && c.mayRead(obj, iam.GetObjectRetention) {
		c.Set("x-amz-object-lock-mode", s3.LockModeName(l.Mode))
		c.Set("x-amz-object-lock-retain-until-date", s3.FormatLockDate(l.UntilMS))
	}
	if l.Hold != 0 && c.mayRead(obj, iam.GetObjectLegalHold) {
		c.Set("x-amz-object-lock-legal-hold", s3.LockHoldName(l.Hold))
	}
}

// lockConditionValues returns the request's value for the condition key s3:object-lock-NAME.
func (c *call) lockConditionValues(name string) []string {
	var l s3.ObjectLock
	switch {
	case c.continuesUpload():
		return policy.Settled
	case newObjectOperations[c.op.Name]:
		l, _ = s3.ParseLockHeaders(c.Headers) // The handler refuses invalid lock headers.
	case c.op.Name != "PutObjectRetention" && c.op.Name != "PutObjectLegalHold":
		return nil // A header that the operation ignores must not satisfy a condition.
	case c.sentLock == nil:
		c.lockNeeded = true
		return policy.Settled
	default:
		l = *c.sentLock
	}
	text := ""
	switch {
	case name == "legal-hold":
		text = s3.LockHoldName(l.Hold)
	case l.Mode == 0:
	case name == "mode":
		text = s3.LockModeName(l.Mode)
	case name == "retain-until-date":
		text = s3.FormatLockDate(l.UntilMS)
	case name == "remaining-retention-days":
		text = strconv.FormatInt(int64(time.Until(time.UnixMilli(l.UntilMS))/(24*time.Hour)), 10)
	}
	if text == "" {
		return nil
	}
	return []string{text}
}
