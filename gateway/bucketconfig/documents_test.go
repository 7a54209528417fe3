package bucketconfig

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/s3"
	"minikv/internal/meta/lifecycle"
)

// FuzzDocuments checks that every parser either rejects its input or returns a document that
// survives encoding and parsing unchanged.
func FuzzDocuments(f *testing.F) {
	f.Add([]byte("<Tagging><TagSet><Tag><Key>a</Key><Value>b c</Value></Tag></TagSet></Tagging>"))
	f.Add([]byte("<Tagging><TagSet><Tag><Key>&#x2028;</Key><Value> </Value></Tag></TagSet></Tagging>"))
	f.Add([]byte("<Tagging><TagSet/></Tagging>"))
	f.Add([]byte("<CORSConfiguration><CORSRule><ID>a</ID><AllowedOrigin>http://*.x</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>" +
		"<AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>0</MaxAgeSeconds></CORSRule></CORSConfiguration>"))
	f.Add([]byte("<OwnershipControls><Rule><ObjectOwnership> ObjectWriter </ObjectOwnership></Rule></OwnershipControls>"))
	f.Add([]byte("<PublicAccessBlockConfiguration><BlockPublicAcls>T</BlockPublicAcls></PublicAccessBlockConfiguration>"))
	f.Add([]byte("<AccelerateConfiguration><Status>Enabled</Status></AccelerateConfiguration>"))
	f.Add([]byte("<WebsiteConfiguration><IndexDocument><Suffix>i</Suffix></IndexDocument><RoutingRules><RoutingRule>" +
		"<Condition><KeyPrefixEquals>a</KeyPrefixEquals></Condition><Redirect><ReplaceKeyPrefixWith/></Redirect></RoutingRule></RoutingRules></WebsiteConfiguration>"))
	f.Add([]byte(`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}}`))
	f.Add([]byte("<AccessControlPolicy><AccessControlList><Grant><Grantee><ID>a b</ID></Grantee><Permission>READ</Permission></Grant>" +
		"</AccessControlList></AccessControlPolicy>"))
	f.Add([]byte("<AccessControlPolicy><Owner/><AccessControlList/></AccessControlPolicy>"))
	f.Add([]byte("<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>a</Prefix><Tag><Key>k</Key><Value>&#13;v</Value></Tag></Filter>" +
		"<Expiration><Date>2030-01-01T01:00:00+01:00</Date></Expiration></Rule><Rule><Status>Disabled</Status><Prefix/><NoncurrentVersionExpiration>" +
		"<NoncurrentDays>3</NoncurrentDays><NewerNoncurrentVersions>1</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"))
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, kind := range types {
			d, err := kind.Parse(body)
			if d == nil {
				if err != nil && s3.ErrorOf(err).Status == 500 {
					t.Errorf("%s: %v", kind.Name, err)
				}
				continue
			}
			kept := Set{}
			if err := kept.Stored(kind.Name, d.AppendXML(nil)); err != nil || !reflect.DeepEqual(kept[kind.Name], d) {
				t.Errorf("%s: %#v became %#v, %v", kind.Name, d, kept[kind.Name], err)
			}
			if l, ok := d.(Lifecycle); ok { // the leader parses the stored XML with lifecycle.Parse
				if r, err := lifecycle.Parse(l.AppendXML(nil)); err != nil || !reflect.DeepEqual(r, l.Rules) {
					t.Errorf("%#v became %#v, %v", l.Rules, r, err)
				}
			}
		}
	})
}

func TestStoredSkipsUnknownDocumentTypes(t *testing.T) {
	kept := Set{}
	if err := kept.Stored("of tomorrow", []byte("?")); err != nil || len(kept) > 0 {
		t.Fatal(kept, err)
	}
	if err := kept.Stored("tagging", []byte("<Tagging")); err == nil {
		t.Fatal("a damaged document was taken")
	}
}

// A MalformedXML error names the path of the offending element, which AWS's message does not.
func TestMalformedXMLErrorNamesElement(t *testing.T) {
	for body, where := range map[string]string{
		"<Tagging/>": ": see Tagging",
		"<LifecycleConfiguration><Rule><Statuss>Enabled</Statuss></Rule></LifecycleConfiguration>":         ": see LifecycleConfiguration/Rule/Statuss",
		"<LifecycleConfiguration><Rule><ID>a</ID><Status>enabled</Status></Rule></LifecycleConfiguration>": ": see LifecycleConfiguration/Rule/Status",
		"<LifecycleConfiguration><Rule><Filter/></Rule></LifecycleConfiguration>":                          ": see LifecycleConfiguration/Rule",
		"<LifecycleConfiguration><Rule></LifecycleConfiguration>":                                          ": see LifecycleConfiguration/Rule",
		"<LifecycleConfiguration><" + strings.Repeat("x", 300) + "/></LifecycleConfiguration>":             "",
	} {
		_, err := TypeOf("lifecycle").Parse([]byte(body))
		require.ErrorContains(t, err, "our published schema"+where, body)
		require.True(t, strings.HasSuffix(err.Error(), "schema"+where), err)
	}
}
