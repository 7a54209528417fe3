package gateway

import "testing"

// Deleting a bucket configuration that is not set succeeds, listing one returns nothing, and
// setting one to its default value succeeds. None of these requests writes to the metadata.
func TestUnsetConfigurationRequestsWriteNothing(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	f.expect(200, "", "PUT", "/bkt/k", nil)
	before := f.store.index
	acl := func(grantee, permission string) string {
		return `<AccessControlPolicy xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Owner><ID>alice-id</ID></Owner><AccessControlList><Grant>` +
			`<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="x">` + grantee + `</Grantee><Permission>` + permission +
			`</Permission></Grant></AccessControlList></AccessControlPolicy>`
	}
	for _, c := range []struct {
		status               int
		code, method, target string
		body                 string
		header               []string
	}{
		{204, "", "DELETE", "/bkt?policy", "", nil},
		{204, "", "DELETE", "/bkt?cors", "", nil},
		{204, "", "DELETE", "/bkt?publicAccessBlock", "", nil},
		{404, "NoSuchBucket", "DELETE", "/no-such-bucket?policy", "", nil},
		{404, "NoSuchConfiguration", "DELETE", "/bkt?inventory&id=x", "", nil},
		{404, "NoSuchConfiguration", "GET", "/bkt?metrics&id=x", "", nil},
		{200, "", "GET", "/bkt?analytics", "", nil},
		{200, "", "GET", "/bkt?intelligent-tiering", "", nil},
		{200, "", "GET", "/bkt?abac", "", nil},
		{200, "", "PUT", "/bkt?abac", "<AbacStatus><Status>Disabled</Status></AbacStatus>", nil},
		{501, "NotImplemented", "PUT", "/bkt?abac", "<AbacStatus><Status>Enabled</Status></AbacStatus>", nil},
		{404, "MetadataConfigurationNotFound", "GET", "/bkt?metadataConfiguration", "", nil},
		{204, "", "DELETE", "/bkt?metadataTable", "", nil},
		{403, "InvalidObjectState", "POST", "/bkt/k?restore", "<RestoreRequest><Days>1</Days></RestoreRequest>", nil},
		{404, "NoSuchKey", "POST", "/bkt/none?restore", "", nil},

		{200, "", "PUT", "/bkt?acl", "", []string{"x-amz-acl", "private"}},
		{200, "", "PUT", "/bkt/k?acl", "", []string{"x-amz-acl", "bucket-owner-full-control"}},
		{200, "", "PUT", "/bkt?acl", acl("<ID>alice-id</ID><DisplayName>a</DisplayName>", "FULL_CONTROL"), nil},
		{200, "", "PUT", "/bkt/k?acl", acl("<ID>alice-id</ID>", "FULL_CONTROL"), nil},
		{400, "MissingSecurityHeader", "PUT", "/bkt?acl", "", nil},
		{400, "UnexpectedContent", "PUT", "/bkt?acl", acl("<ID>alice-id</ID>", "FULL_CONTROL"), []string{"x-amz-acl", "private"}},
		{404, "NoSuchKey", "PUT", "/bkt/none?acl", "", []string{"x-amz-acl", "private"}},

		{400, "MissingRequestBodyError", "PUT", "/bkt?notification", "", nil},
		{400, "MissingRequestBodyError", "PUT", "/bkt?cors", "", nil},
		{400, "MalformedPolicy", "PUT", "/bkt?policy", "", nil},
		{200, "", "PUT", "/bkt?notification", "<NotificationConfiguration/>", nil},
		{501, "NotImplemented", "PUT", "/bkt?notification", "<NotificationConfiguration><EventBridgeConfiguration/></NotificationConfiguration>", nil},
		{200, "", "PUT", "/bkt?logging", "<BucketLoggingStatus/>", nil},
		{200, "", "PUT", "/bkt?requestPayment", "<RequestPaymentConfiguration><Payer>BucketOwner</Payer></RequestPaymentConfiguration>", nil},
		{400, "MalformedXML", "PUT", "/bkt?requestPayment", "<RequestPaymentConfiguration><Payer>Nobody</Payer></RequestPaymentConfiguration>", nil},
		{204, "", "PUT", "/bkt?tagging", "<Tagging><TagSet/></Tagging>", nil},
	} {
		t.Run(c.method+c.target+c.code, func(t *testing.T) {
			f.t = t
			f.expect(c.status, c.code, c.method, c.target, []byte(c.body), c.header...)
		})
	}
	if f.store.index != before {
		t.Error("something was written")
	}
}
