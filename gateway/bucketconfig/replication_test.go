package bucketconfig

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/s3"
)

const (
	toBucket = "<Destination><Bucket>arn:aws:s3:::copy</Bucket></Destination>"
	enabled  = "<Status>Enabled</Status>"
)

func replicationOf(rules ...string) []byte {
	return []byte("<ReplicationConfiguration><Role/><Rule>" + strings.Join(rules, "</Rule><Rule>") + "</Rule></ReplicationConfiguration>")
}

func destinationWith(element string) string {
	return enabled + "<Destination><Bucket>arn:aws:s3:::copy</Bucket>" + element + "</Destination>"
}

func TestReplicationRefusals(t *testing.T) {
	for rules, want := range map[string]s3.Code{
		toBucket:                          s3.CodeMalformedXML,
		enabled:                           s3.CodeMalformedXML,
		enabled + enabled + toBucket:      s3.CodeMalformedXML,
		enabled + toBucket + "<Unknown/>": s3.CodeMalformedXML,
		enabled + toBucket + "<Prefix/><Filter/>":                                                                  s3.CodeMalformedXML,
		enabled + toBucket + "<Priority>-1</Priority>":                                                             s3.CodeInvalidArgument,
		enabled + toBucket + "<Filter/></Rule><Rule><Filter/>" + enabled + toBucket:                                s3.CodeInvalidRequest,
		enabled + toBucket + "<ID>a</ID></Rule><Rule><ID>a</ID>" + enabled + toBucket:                              s3.CodeInvalidArgument,
		destinationWith("<StorageClass>COLD</StorageClass>"):                                                       s3.CodeInvalidStorageClass,
		destinationWith("<Account>123456789012</Account>"):                                                         s3.CodeNotImplemented,
		destinationWith("<AccessControlTranslation/>"):                                                             s3.CodeNotImplemented,
		destinationWith("<ReplicationTime/>"):                                                                      s3.CodeNotImplemented,
		destinationWith("<Metrics>" + enabled + "<EventThreshold/></Metrics>"):                                     s3.CodeNotImplemented,
		destinationWith("<EncryptionConfiguration><ReplicaKmsKeyID>k</ReplicaKmsKeyID></EncryptionConfiguration>"): s3.CodeInvalidRequest,
	} {
		_, err := ParseReplication(replicationOf(rules))
		require.Error(t, err, rules)
		require.Equal(t, want, s3.ErrorOf(err).Code, rules)
	}
}

// FuzzReplication checks that the stored form of an accepted configuration parses again and has the
// same encoding.
func FuzzReplication(f *testing.F) {
	f.Add(replicationOf(enabled+toBucket+"<Prefix>a</Prefix>", enabled+toBucket+"<Prefix>b</Prefix><ID>rule-1</ID>"))
	f.Add(replicationOf(enabled + toBucket + "<Priority>2</Priority><Filter><Prefix/><And><Prefix>p</Prefix><Tag><Key>k</Key><Value/></Tag></And><Tag/></Filter>" +
		"<DeleteMarkerReplication>" + enabled + "</DeleteMarkerReplication><DeleteReplication><Status/></DeleteReplication>"))
	f.Add(replicationOf(destinationWith("<StorageClass>GLACIER</StorageClass><Metrics>"+enabled+"</Metrics>") +
		"<SourceSelectionCriteria><SseKmsEncryptedObjects>" + enabled + "</SseKmsEncryptedObjects></SourceSelectionCriteria>"))
	f.Fuzz(func(t *testing.T, body []byte) {
		first, err := ParseReplication(body)
		if err != nil {
			return
		}
		stored := first.AppendXML(nil)
		second, err := ParseReplication(stored)
		require.NoError(t, err, "%s", stored)
		require.Equal(t, string(stored), string(second.AppendXML(nil)))
	})
}
