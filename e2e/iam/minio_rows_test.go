package iam

import "minikv/e2e/internal/inproc"

// minioRow is a request for MinIO's admin API. It must succeed for the account's root and for a
// user with admin:*. The field others is the error code for the root of another account, who cannot
// see this account's resources. An empty code means success.
type minioRow struct{ method, path, body, others string }

const (
	noMinIOUser   = "XMinioAdminNoSuchUser"
	noMinIOGroup  = "XMinioAdminNoSuchGroup"
	noMinIOPolicy = "XMinioAdminNoSuchPolicy"
	noMinIOKey    = "XMinioInvalidIAMCredentials"
)

var minioRows = map[string]minioRow{
	"accountinfo":                 {"GET", "", "", ""},
	"storageinfo":                 {"GET", "", "", noAccess},
	"add-canned-policy":           {"PUT", "?name=NEW", inproc.Allows("s3:*", "*"), ""},
	"add-service-account":         {"PUT", "", `{"targetUser":"uma","accessKey":"NEW","secretKey":"long-secret"}`, noMinIOUser},
	"add-user":                    {"PUT", "?accessKey=NEW", `{"secretKey":"long-secret"}`, ""},
	"datausageinfo":               {"GET", "", "", ""},
	"delete-service-account":      {"DELETE", "?accessKey=key-of-uma", "", noMinIOKey},
	"get-bucket-quota":            {"GET", "?bucket=bucket", "", "NoSuchBucket"},
	"group":                       {"GET", "?group=team", "", noMinIOGroup},
	"groups":                      {"GET", "", "", ""},
	"idp/builtin/policy-entities": {"GET", "", "", ""},
	"idp/builtin/policy/attach":   {"POST", "", `{"policies":["spare"],"user":"uma"}`, noMinIOUser},
	"idp/builtin/policy/detach":   {"POST", "", `{"policies":["used"],"user":"uma"}`, noMinIOUser},
	"info":                        {"GET", "", "", noAccess},
	"info-access-key":             {"GET", "?accessKey=key-of-uma", "", noMinIOKey},
	"info-canned-policy":          {"GET", "?name=used", "", noMinIOPolicy},
	"info-service-account":        {"GET", "?accessKey=key-of-uma", "", noMinIOKey},
	"list-access-keys-bulk":       {"GET", "?all=true", "", ""},
	"list-canned-policies":        {"GET", "", "", ""},
	"list-service-accounts":       {"GET", "?user=uma", "", noMinIOUser},
	"list-users":                  {"GET", "", "", ""},
	"remove-canned-policy":        {"DELETE", "?name=spare", "", noMinIOPolicy},
	"remove-user":                 {"DELETE", "?accessKey=tom", "", noMinIOUser},
	"set-bucket-quota":            {"PUT", "?bucket=bucket", `{"quota":1000000000,"quotatype":"hard"}`, noAccess},
	"set-group-status":            {"PUT", "?group=team&status=enabled", "", noMinIOGroup},
	"set-user-or-group-policy":    {"PUT", "?policyName=used&userOrGroup=uma&isGroup=false", "", noMinIOUser},
	"set-user-status":             {"PUT", "?accessKey=uma&status=enabled", "", noMinIOUser},
	"update-group-members":        {"PUT", "", `{"group":"team","members":["uma"]}`, noMinIOUser},
	"update-service-account":      {"POST", "?accessKey=key-of-uma", `{"newStatus":"on"}`, noMinIOKey},
	"user-info":                   {"GET", "?accessKey=uma", "", noMinIOUser},

	"idp/ldap/policy/attach":         {"POST", "", `{"policies":["readwrite"],"user":"uma"}`, noMinIOUser},
	"idp/ldap/policy/detach":         {"POST", "", `{"policies":["used"],"user":"uma"}`, noMinIOUser},
	"idp/ldap/policy-entities":       {"GET", "", "", ""},
	"idp/ldap/add-service-account":   {"PUT", "", `{"targetUser":"uma","accessKey":"NEW","secretKey":"long-secret"}`, noMinIOUser},
	"idp/ldap/list-access-keys-bulk": {"GET", "?all=true", "", ""},
}
