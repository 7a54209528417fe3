package main

import (
	"reflect"
	"strings"

	"minikv/internal/config"
)

func settingsPage(p *page) {
	p.heading(1, "Settings")
	p.text("Each setting of `minikv serve` is a flag `--NAME`, an environment variable, and a key `NAME` in the YAML file " +
		"that `--config` or `MINIKV_CONFIG` names. Flags override variables, which override the file. " +
		"Secrets have no flag, because other users of the machine can see flags.\n\n" +
		"The server refuses to start with an unknown key, an unknown `MINIKV_*` variable or an invalid " +
		"value. An empty variable counts as unset. `SIGHUP` reloads the settings and applies changes to " +
		"`" + strings.Join(config.Reloadable, "`, `") + "`; all others need a restart.")
	p.block("yaml", `s3: 0.0.0.0:9000
default-buckets: [backups, photos]
volume:
  reserve: 2GiB   # the same as volume.reserve: 2GiB`)

	group := ""
	for _, s := range config.Settings() {
		if s.Group != group {
			group = s.Group
			p.heading(2, group[:1]+strings.ToLower(group[1:])+" settings")
			p.WriteString("\n")
		}
		p.item(settingLine(s))
	}
	usersSection(p)
	typesSection(p)
	clientSection(p)
}

func settingLine(s config.Setting) string {
	facts := []string{code(s.Env), s.Type}
	if s.Secret {
		facts = append(facts, "no flag")
	}
	if s.Default != "" {
		facts = append(facts, "default "+code(s.Default))
	}
	return code(s.Key) + " (" + strings.Join(facts, ", ") + "): " + sentence(s.Help())
}

var userKeys = map[string]string{
	"access_key":     "Access key. Required.",
	"secret_key":     "Secret key. Required.",
	"canonical_id":   "Canonical user ID in ACLs, any string. Derived from the access key by default.",
	"account_id":     "12-digit account ID in ARNs. Derived from the access key by default.",
	"display_name":   "Display name in S3 responses. The access key by default.",
	"email":          "Email address by which ACL grants can name the account.",
	"old_access_key": "Previous access key, still accepted during a credential rotation.",
	"old_secret_key": "Secret key of `old_access_key`.",
}

func usersSection(p *page) {
	p.heading(2, "Users in the configuration file")
	p.text("`users` exists only as a YAML key. Each entry of the list is the root user of a separate " +
		"account. To manage users while the store runs, use [`minikv user`](../guides/users.md) instead.")
	p.table("Key", "Description")
	for field := range reflect.TypeFor[config.User]().Fields() {
		key := field.Tag.Get("yaml")
		if userKeys[key] == "" {
			p.failf("users[].%s has no description: add it to userKeys", key)
		}
		p.row(code(key), userKeys[key])
	}
}

func typesSection(p *page) {
	p.heading(2, "Value types")
	p.table("Type", "Format", "Examples")
	p.row("size", "Bytes, or a number with a unit: `K`, `M`, `G`, `T`, `P` (powers of 1000) or `Ki`, `Mi`, `Gi`, `Ti`, `Pi` "+
		"(powers of 1024). A final `B` is optional.", "`2G`, `1.5TB`, `512MiB`")
	p.row("duration", "Numbers with the units `ms`, `s`, `m`, `h`, `d` (24 hours), `w` and `y` (365 days). "+
		"`6M` is refused, because it could mean minutes or months.", "`90s`, `7d`, `1d12h`")
	p.row("bool", "`true` or `false`. Also, in any letter case, `yes`, `no`, `on`, `off`, `1` and `0`.", "`--encrypt`, `--encrypt=false`")
	p.row("list", "Values separated by commas. The file also accepts a YAML list.", "`a,b`, `[a, b]`")
	p.row("address", "`HOST:PORT`, with brackets around an IPv6 address.", "`0.0.0.0:9000`, `[::1]:9000`")
}

// clientSettings has the flag, the key in client.yaml, the default and the description for each
// variable of the client commands.
var clientSettings = map[string][4]string{
	"MINIKV_ENDPOINT": {"--endpoint", "endpoint", "`http://127.0.0.1:5000`", "URL of the REST API."},
	"MINIKV_S3_ENDPOINT": {"--endpoint", "", "the port that the REST API names",
		"URL of the S3 API, for [the commands that use it](../guides/command-line.md#connect)."},
	"MINIKV_ACCESS_KEY":    {"--access-key", "access_key", "", "Access key."},
	"MINIKV_SECRET_KEY":    {"--secret-key", "secret_key", "", "Secret key."},
	"MINIKV_SESSION_TOKEN": {"", "", "", "Session token of temporary credentials."},
	"MINIKV_CA_CERT":       {"--ca-cert", "ca_cert", "", "CA certificate (PEM) to trust in addition to the system's."},

	"MINIKV_REMOTE_ACCESS_KEY": {"--remote-access-key", "", "", "Access key at a remote, for `minikv replicate` and `minikv remote`."},
	"MINIKV_REMOTE_SECRET_KEY": {"--remote-secret-key", "", "", "Secret key at that remote."},
}

func clientSection(p *page) {
	p.heading(2, "Client settings")
	p.text("The [client commands](cli.md#connection-flags) read these variables, which the server ignores. " +
		"Flags override variables, which override the client's YAML file: `--config`, or by default " +
		"`minikv/client.yaml` in the user's configuration directory (`~/.config` on Linux).")
	p.table("Variable", "Flag", "YAML key", "Default", "Description")
	for _, name := range config.ClientVariables() {
		s, ok := clientSettings[name]
		if !ok {
			p.failf("%s has no description: add it to clientSettings", name)
		}
		p.row(code(name), code(s[0]), code(s[1]), s[2], s[3])
	}
}
