package bucketconfig

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Stored documents are read with Parse, also by earlier releases, so it must accept whatever
// ParseAsMinIO returns.
func FuzzMinIOFormsAreStoredInAWSForm(f *testing.F) {
	for _, rule := range []string{
		"", "<Prefix>a</Prefix><Filter/>", "<Filter><And/><Prefix/><Tag/></Filter>", "<Filter><Tag><Key>a</Key></Tag></Filter>",
		"<NoncurrentVersionExpiration><NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration>",
	} {
		f.Add("<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration>" + rule + "</Rule></LifecycleConfiguration>")
	}
	f.Add(`{"Statement":[]}`)
	f.Fuzz(func(t *testing.T, body string) {
		for _, name := range []string{"lifecycle", "policy"} {
			if d, err := TypeOf(name).ParseAsMinIO([]byte(body)); err == nil && d != nil {
				require.NoError(t, Set{}.Stored(name, d.AppendXML(nil)))
			}
		}
	})
}
