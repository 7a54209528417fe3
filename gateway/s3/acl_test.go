package s3

import (
	"net/http"
	"reflect"
	"testing"

	"minikv/gateway/auth/iam"
)

// FuzzGrants checks that the grants in a header are either refused with a 400 or survive a round
// trip through the XML ACL.
func FuzzGrants(f *testing.F) {
	f.Add(`id="a,b", uri=http://acs.amazonaws.com/groups/global/AllUsers , emailAddress="c@example.org"`)
	f.Add(`id=a,id="`)
	f.Add(`ID = "a" ,`)
	accounts := iam.NewDirectory([]iam.User{
		{Account: iam.Account{AccessKey: "1", CanonicalID: "a,b", Email: "C@example.org"}}, {Account: iam.Account{AccessKey: "2", CanonicalID: "a"}},
	})
	f.Fuzz(func(t *testing.T, list string) {
		a, err := ACLOfHeader(http.Header{"X-Amz-Grant-Read": {list}, "X-Amz-Grant-Write-Acp": {list}}, true, "owner", accounts)
		if err != nil {
			if ErrorOf(err).Status != 400 {
				t.Error(err)
			}
			return
		}
		back, err := ParseACL(AppendACL(nil, a, "owner", func(string) string { return "" }), "owner", accounts)
		if err != nil || !reflect.DeepEqual(a, back) {
			t.Errorf("%q: %v became %v, %v", list, a, back, err)
		}
	})
}
