package event

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

func put() *metapb.ChangeRow {
	version := []byte{0, 0, 0, 0, 0, 0, 0, 0xAB, 0, 0, 0, 1}
	return &metapb.ChangeRow{
		Number: 7, Stamp: version, Version: version, Versioned: true, TimeMs: 1_700_000_000_120, Kind: metapb.ChangeKind_CHANGE_PUT,
		Key: "a dir/é+.txt", Etag: make([]byte, 16), By: "AK ann:1", Client: &metapb.Client{Address: "192.0.2.1", RequestId: "R", UserAgent: "U"},
		Attributes: &metapb.Attributes{ContentType: "text/plain", UserMetadata: []*metapb.Pair{{Name: "my-name", Value: "v"}}},
	}
}

var source = Source{Region: "eu-west-1", Bucket: "b", Owner: "o", ConfigurationID: "rule"}

func TestAWSMessage(t *testing.T) {
	require.JSONEq(t, `{"Records":[{
		"eventVersion":"2.1","eventSource":"aws:s3","awsRegion":"eu-west-1","eventTime":"2023-11-14T22:13:20.120Z",
		"eventName":"ObjectCreated:Put","userIdentity":{"principalId":"AK"},"requestParameters":{"sourceIPAddress":"192.0.2.1"},
		"responseElements":{"x-amz-request-id":"R","x-amz-id-2":"R"},
		"s3":{"s3SchemaVersion":"1.0","configurationId":"rule","bucket":{"name":"b","ownerIdentity":{"principalId":"o"},"arn":"arn:aws:s3:::b"},
		"object":{"key":"a+dir/%C3%A9%2B.txt","size":0,"eTag":"00000000000000000000000000000000","versionId":"00000000000000ab00000001",
		"sequencer":"00000000000000AB000000010000000000000007"}}}]}`, string(AWSMessage(put(), source)))

	c := put()
	c.Kind, c.Lifecycle = metapb.ChangeKind_CHANGE_DELETE_VERSION, true
	r := AWS(c, source)
	require.Equal(t, "2.3 LifecycleExpiration:Delete s3.amazonaws.com", r.EventVersion+" "+r.EventName+" "+r.UserIdentity.PrincipalID)
	require.Nil(t, r.S3.Object.Size)
	require.Equal(t, "s3:ObjectRemoved:Delete", MinIOName(c))
}

func TestMinIOMessage(t *testing.T) {
	c := put()
	require.Contains(t, string(MinIOMessage(c, source)), `{"EventName":"s3:ObjectCreated:Put","Key":"b/a dir/é+.txt","Records":[{"eventVersion":"2.0"`)
	o := MinIO(c, source).S3.Object
	require.Equal(t, "a+dir%2F%C3%A9%2B.txt", o.Key)
	require.Equal(t, map[string]string{"content-type": "text/plain", "X-Amz-Meta-My-Name": "v"}, o.UserMetadata)
	require.Equal(t, "ann", MinIO(c, source).UserIdentity.PrincipalID)
	c.SealKind = object.SealedByMaster
	require.Equal(t, o, MinIO(c, source).S3.Object)
	c.SealKind = object.SealedByCustomer
	require.Empty(t, MinIO(c, source).S3.Object.UserMetadata, "reading it takes a key")
}

func TestNames(t *testing.T) {
	for number := range metapb.ChangeKind_name {
		c := &metapb.ChangeRow{Kind: metapb.ChangeKind(number)}
		silent := c.Kind == metapb.ChangeKind_CHANGE_UNKNOWN || c.Kind == metapb.ChangeKind_CHANGE_REVEAL ||
			c.Kind == metapb.ChangeKind_CHANGE_NEVER_ARRIVED
		require.Equal(t, !silent, Known(MinIOName(c)), c.Kind)
		c.Replica = true
		require.Empty(t, Name(c)+MinIOName(c))
	}
	for pattern, known := range map[string]bool{
		"s3:ObjectCreated:*": true, "s3:LifecycleExpiration:*": true, "s3:LifecycleTransition": true, "s3:ObjectTagging:Delete": true,
		"": false, "*": false, "s3:*": false, "s3:ObjectCreated:P*": false, "s3:ObjectCreated:": false, "s3:ObjectAccessed:*": false,
	} {
		require.Equal(t, known, Known(pattern), pattern)
	}
}
