package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/sigv4"
)

// CreateBucket accepts the server's own region as the location constraint, even if that is
// us-east-1. It accepts the alias EU only in eu-west-1.
func TestLocationConstraints(t *testing.T) {
	body := func(location string) []byte {
		return []byte("<CreateBucketConfiguration><LocationConstraint>" + location + "</LocationConstraint></CreateBucketConfiguration>")
	}
	for region, takes := range map[string][]string{"us-east-1": {"", "us-east-1"}, "eu-west-1": {"", "EU", "eu-west-1"}, "eu-test-1": {"", "eu-test-1"}} {
		f := newTestGateway(t, func(c *Options) { c.RequiredRegion = region })
		for i, location := range []string{"", "us-east-1", "EU", "eu-west-1", "eu-test-1", "eu"} {
			name := fmt.Sprintf("/bkt-%d", i)
			if !slices.Contains(takes, location) {
				f.expect(400, "InvalidLocationConstraint", "PUT", name, body(location))
				continue
			}
			f.expect(200, "", "PUT", name, body(location))
			told := string(f.expect(200, "", "GET", name+"?location", nil).body)
			require.Equal(t, region != "us-east-1", strings.Contains(told, ">"+region+"<"), told)
		}
	}
}

// Unless a region is required, requests may be signed for any region, and a bucket reports the
// region that it was created for.
func TestAnyRegion(t *testing.T) {
	f := newTestGateway(t)
	for location, told := range map[string]string{
		"": "us-east-1", "us-east-1": "us-east-1", "eu-west-1": "eu-west-1", "EU": "eu-west-1", "auto": "auto", "default:hot data": "us-east-1",
	} {
		name := "/bkt-" + strings.NewReplacer(":", "", " ", "").Replace(strings.ToLower(location)) + "1"
		body := "<CreateBucketConfiguration><LocationConstraint>" + location + "</LocationConstraint></CreateBucketConfiguration>"
		f.expect(200, "", "PUT", name, []byte(body))
		req := f.request("HEAD", name, nil)
		a := f.want(f.send(signedAt(t, req, time.Now(), sigv4.Signer{Region: told})), 200, "")
		require.Equal(t, told, a.Header.Get("x-amz-bucket-region"))
	}
}

func TestOtherRegion(t *testing.T) {
	f := newTestGateway(t, func(c *Options) { c.RequiredRegion = "eu-test-1" })
	a := f.expect(200, "", "PUT", "/bkt", nil) // a signature for us-east-1 is accepted in any region
	require.Equal(t, "/bkt", a.Header.Get("Location"))
	f.expect(409, "BucketAlreadyOwnedByYou", "PUT", "/bkt", nil)
	f.expect(200, "", "PUT", "/bkt2", []byte("<CreateBucketConfiguration><LocationConstraint>eu-test-1</LocationConstraint></CreateBucketConfiguration>"))
	require.Equal(t, "eu-test-1", f.expect(200, "", "HEAD", "/bkt", nil).Header.Get("x-amz-bucket-region"))
	require.Contains(t, string(f.expect(200, "", "GET", "/bkt?location", nil).body), "eu-test-1")
	require.Equal(t, http.StatusOK, a.StatusCode)
}
