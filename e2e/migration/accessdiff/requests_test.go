//go:build e2e

package accessdiff

import "strings"

// request is a request whose authorization is compared. In its texts, $B is the scenario's bucket
// and $U its user. No request changes what decides another.
type request struct {
	name, method, target, body string
	header                     []string
	// shows, if not empty, is a text that the response must contain to count as allowed.
	shows string
}

const (
	tagging    = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
	versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
)

// existingKeys are stored before versioning is turned on, so that their version is null everywhere.
var existingKeys = strings.Fields("pub/x private/x home/$U/x pub/tagged")

var requests = []request{
	{name: "get", method: "GET", target: "/$B/pub/x"},
	{name: "get private", method: "GET", target: "/$B/private/x"},
	{name: "get home", method: "GET", target: "/$B/home/$U/x"},
	{name: "get with referer", method: "GET", target: "/$B/pub/x", header: []string{"Referer", "https://app.test/page"}},
	{name: "get missing", method: "GET", target: "/$B/pub/missing"},
	{name: "get version", method: "GET", target: "/$B/pub/x?versionId=null"},
	{name: "get attributes", method: "GET", target: "/$B/pub/x?attributes", header: []string{"X-Amz-Object-Attributes", "ETag"}},
	{name: "get tags", method: "GET", target: "/$B/pub/x?tagging"},
	{name: "get acl", method: "GET", target: "/$B/pub/x?acl"},
	{name: "put", method: "PUT", target: "/$B/pub/new", body: "data"},
	{name: "put home", method: "PUT", target: "/$B/home/$U/new", body: "data"},
	{name: "put with acl", method: "PUT", target: "/$B/pub/new", body: "data", header: []string{"X-Amz-Acl", "public-read"}},
	{name: "put with tags", method: "PUT", target: "/$B/pub/new", body: "data", header: []string{"X-Amz-Tagging", "a=b"}},
	{name: "put tags", method: "PUT", target: "/$B/pub/tagged?tagging", body: tagging},
	{name: "delete tags", method: "DELETE", target: "/$B/pub/tagged?tagging"},
	{name: "copy", method: "PUT", target: "/$B/pub/new", header: []string{"X-Amz-Copy-Source", "/$B/private/x"}},
	{name: "begin upload", method: "POST", target: "/$B/pub/new?uploads"},
	{name: "delete", method: "DELETE", target: "/$B/pub/gone"},
	{name: "delete version", method: "DELETE", target: "/$B/pub/gone?versionId=null"},
	{name: "delete many", method: "POST", target: "/$B?delete", body: "<Delete><Object><Key>pub/gone</Key></Object></Delete>", shows: "<Deleted>"},
	{name: "list", method: "GET", target: "/$B?list-type=2&prefix=&delimiter=%2F"},
	{name: "list without prefix", method: "GET", target: "/$B?list-type=2"},
	{name: "list pub", method: "GET", target: "/$B?list-type=2&prefix=pub%2F"},
	{name: "list home", method: "GET", target: "/$B?list-type=2&prefix=home%2F$U%2F"},
	{name: "list versions", method: "GET", target: "/$B?versions&prefix=pub%2F"},
	{name: "list uploads", method: "GET", target: "/$B?uploads"},
	{name: "list buckets", method: "GET", target: "/", shows: "<Name>$B</Name>"},
	{name: "head bucket", method: "HEAD", target: "/$B"},
	{name: "get location", method: "GET", target: "/$B?location"},
	{name: "get policy", method: "GET", target: "/$B?policy"},
	{name: "put policy", method: "PUT", target: "/$B?policy", body: "not a policy"},
	{name: "get versioning", method: "GET", target: "/$B?versioning"},
	{name: "put versioning", method: "PUT", target: "/$B?versioning", body: versioning},
	{name: "get lifecycle", method: "GET", target: "/$B?lifecycle"},
	{name: "delete bucket", method: "DELETE", target: "/$B"}, // It is not empty.
}
