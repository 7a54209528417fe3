package minio

import (
	"maps"
	"slices"
	"strings"

	"minikv/gateway/auth/publicaccess"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/lazyregexp"
	"minikv/internal/minio/minioenv"
	"minikv/internal/object"
)

// usedVariables matches the MinIO variables that have an effect, including those that package
// minioenv reads.
var usedVariables = lazyregexp.New(`^MINIO_(ROOT_USER|ROOT_PASSWORD|ACCESS_KEY|SECRET_KEY)(_FILE)?$|` +
	`^MINIO_(ADDRESS|CONSOLE_ADDRESS|CERTS_DIR|VOLUMES|CONFIG_ENV_FILE|BROWSER|SCHEME|API_PORT_NUMBER|CONSOLE_PORT_NUMBER|` +
	`SERVER_URL|BROWSER_REDIRECT|BROWSER_REDIRECT_URL|BROWSER_SESSION_DURATION|REGION|REGION_NAME|SITE_REGION|DOMAIN|API_CORS_ALLOW_ORIGIN|PROMETHEUS_AUTH_TYPE|DEFAULT_BUCKETS|STORAGE_CLASS_STANDARD|KMS_AUTO_ENCRYPTION|` +
	`AUDIT_.*|DISTRIBUTED_(MODE_ENABLED|NODES)|ARGS|ENDPOINTS|DATA_DIR|CONFIG|API_ROOT_ACCESS|API_STALE_UPLOADS_EXPIRY|COMPRESS|COMPRESS(ION)?_(ENABLE|ALLOW_ENCRYPTION))$`)

// serviceLinkVariables matches the variables that Docker links and Kubernetes set for a service
// named minio.
var serviceLinkVariables = lazyregexp.New(`^MINIO_([A-Z0-9_]+_)?(SERVICE_(HOST|PORT)(_[A-Z0-9_]+)?|PORT(_[0-9]+_(TCP|UDP)(_(PROTO|PORT|ADDR))?)?|NAME)$`)

// unsupportedVariables lists the prefixes of MinIO settings whose effect users may depend on, with
// advice on what to do instead.
var unsupportedVariables = []struct{ prefix, instead string }{
	{"MINIO_KMS_", "minikv generates its own encryption keys (docs/guides/encryption.md)"},
	{"MINIO_IDENTITY_OPENID_", "for single sign-on, set MINIKV_CONSOLE_OIDC_ISSUER and create roles (docs/guides/console.md)"},
	{ldapPrefix, "minikv has no such LDAP setting, and ignores it (docs/guides/ldap.md)"},
	{"MINIO_IDENTITY_", "users and identity providers are configured with `minikv` or `aws iam` (docs/guides/temporary-credentials.md)"},
	{"MINIO_POLICY_PLUGIN_", "minikv evaluates policies itself"},
	{"MINIO_LOGGER_", "the log goes to standard error"},
	{"MINIO_COMPRESS", "minikv has no lists of extensions or MIME types: it detects data that does not compress (\"Compression\" in docs/guides/disks.md)"},
}

// ignoredVariables matches the MinIO settings for features that minikv does not have or handles
// automatically.
var ignoredVariables = lazyregexp.New(`^MINIO_(BROWSER_.*|CONSOLE_.*|PROMETHEUS_.*|LOG_.*|UPDATE|CI_CD|OPTS|SKIP_CLIENT|FORCE_NEW_KEYS|` +
	`STARTUP_TIMEOUT|UID|GID|USERNAME|GROUPNAME|HTTP_TRACE|STORAGE_CLASS_.*|ERASURE_SET_DRIVE_COUNT|API_.*|SCANNER_.*|HEAL_.*|` +
	`ILM_.*|BATCH_.*|CACHE.*|ETCD_.*|DRIVE_.*|FS_.*|SUBNET_.*|CALLHOME.*|LICENSE|DNS_.*|PUBLIC_IPS|WORM|DISTRIBUTED_.*|` +
	`APACHE_.*|VERSION|DAEMON_.*|.*_OLD|RELEASE|OPERATOR_.*|ENDPOINT|IGNORE_.*|DISABLE_.*|COMPAT.*|ACCESS_KEY_.*)$`)

// translate converts MinIO's variables to minikv settings, and adds notes about the variables that
// it ignores.
func (p *plan) translate() {
	v, set := p.vars, p.settings
	if region := v.First("MINIO_SITE_REGION", "MINIO_REGION_NAME", "MINIO_REGION"); region != "" {
		set["MINIKV_REGION"] = strings.ToLower(region)
	}
	if v["MINIO_DOMAIN"] != "" {
		set["MINIKV_DOMAIN"] = v["MINIO_DOMAIN"]
	}
	p.setDefault("MINIKV_REST_BUCKET_ON_DEMAND", "true") // MinIO starts without buckets.
	p.setDefault("MINIKV_CORS", "*")                     // MinIO allows all origins by default.
	p.translateCORS()
	if strings.EqualFold(v["MINIO_PROMETHEUS_AUTH_TYPE"], "public") {
		set["MINIKV_PUBLIC_METRICS"] = "true"
		p.note("MINIO_PROMETHEUS_AUTH_TYPE: the metrics are at /metrics on the REST port (MINIKV_REST), not at MinIO's paths (docs/guides/monitoring.md)")
	}
	if v.On("MINIO_KMS_AUTO_ENCRYPTION") {
		set["MINIKV_ENCRYPT"] = "true"
	}
	if v.On("MINIO_COMPRESSION_ENABLE") || v.On("MINIO_COMPRESS_ENABLE") || v.On("MINIO_COMPRESS") {
		set["MINIKV_COMPRESSION"] = "on"
		if v.On("MINIO_COMPRESSION_ALLOW_ENCRYPTION") || v.On("MINIO_COMPRESS_ALLOW_ENCRYPTION") {
			set["MINIKV_COMPRESSION"] = "encrypted"
		}
	}
	p.translateConsole()
	p.translateLDAP()
	p.translateAudit()
	var unused, unknown []string
	byReason := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		switch why := adviceFor(name); {
		case v[name] == "":
		// Pass minikv's own variables on, because they may come from MINIO_CONFIG_ENV_FILE.
		case minioenv.Own(name):
			set[name] = v[name]
		// The server reads MinIO's variables for notification targets itself.
		case strings.HasPrefix(name, notifyconfig.MinIOPrefix) && !serviceLinkVariables.MatchString(name):
			set[name] = v[name]
			if p.caDir != "" {
				set["MINIO_CERTS_DIR"] = p.caDir
			}
		case usedVariables.MatchString(name), isLDAPVariable(name), serviceLinkVariables.MatchString(name):
		case strings.TrimSuffix(name, "_FILE") == minioenv.KMSKey:
		case why != "":
			byReason[why] = append(byReason[why], name)
		case ignoredVariables.MatchString(name):
			unused = append(unused, name)
		default:
			unknown = append(unknown, name)
		}
	}
	for _, why := range slices.Sorted(maps.Keys(byReason)) {
		p.note("%s: %s", strings.Join(byReason[why], ", "), why)
	}
	if unused != nil {
		p.note("ignoring MinIO settings that do not apply to minikv: %s", strings.Join(unused, ", "))
	}
	if unknown != nil {
		p.note("ignoring unknown variables: %s", strings.Join(unknown, ", "))
	}
}

func (p *plan) translateCORS() {
	const name = "MINIO_API_CORS_ALLOW_ORIGIN"
	switch origins, source := p.minioSetting(name); {
	case p.vars[name] != "":
		p.settings["MINIKV_CORS"] = p.vars[name]
	case origins == "" || origins == "*":
	default:
		p.setDefault("MINIKV_CORS", origins)
		p.note("%s limits CORS; set %s=%s before you delete MinIO's files", source, name, origins)
	}
}

func adviceFor(name string) string {
	for _, m := range unsupportedVariables {
		if strings.HasPrefix(name, m.prefix) {
			return m.instead
		}
	}
	return ""
}

// defaultBuckets parses MINIO_DEFAULT_BUCKETS, a list of NAME or NAME:POLICY separated by commas,
// semicolons or spaces. It returns the bucket names, and the corresponding entries for
// MINIKV_DEFAULT_BUCKETS.
func (p *plan) defaultBuckets() (names, all []string, err error) {
	isSeparator := func(r rune) bool { return strings.ContainsRune(",; \t\n", r) }
	for _, entry := range strings.FieldsFunc(p.vars["MINIO_DEFAULT_BUCKETS"], isSeparator) {
		name, access, _ := strings.Cut(entry, ":")
		if _, err := object.ParseBucket(name); err != nil {
			return nil, nil, usagef("MINIO_DEFAULT_BUCKETS: %q: %w", name, err)
		}
		switch access {
		case "download", "upload", "public":
			entry = name + ":" + strings.Join(publicaccess.MinIOModes[access].Words(), ":")
		case "", "none", "private":
			entry = name
		default:
			p.note("MINIO_DEFAULT_BUCKETS: %q is not one of none, download, upload and public; only root can access the bucket %s", access, name)
			entry = name
		}
		names, all = append(names, name), append(all, entry)
	}
	return names, all, nil
}
