package runcmd

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"minikv/internal/lazyregexp"
)

// otherStores matches the variables that can lead a client to another store. It covers whole
// prefixes, because SDKs keep adding sources of endpoints and credentials. Some settings
// libraries ignore letter case.
var otherStores = lazyregexp.New(`(?i)^(AWS_|MINIKV_|MINIO_|BOTO_|FSSPEC_S3|MC_(HOST|CONFIG)|RCLONE_(S3_|CONFIG)|` +
	`(AMAZON|S3)_(ENDPOINT|URL|HOST|ACCESS_KEY|SECRET|SESSION_TOKEN))`)

// forTests matches the variables with minikv's prefix that minikv does not read.
var forTests = lazyregexp.New(`^MINIKV_(BIN$|TEST_)`)

func isDropped(name string) bool { return otherStores.MatchString(name) && !forTests.MatchString(name) }

// ofClients matches the dropped variables that lead to a store or sign in to it. Users expect those
// to go.
var ofClients = lazyregexp.New(`(?i)KEY|SECRET|TOKEN|CREDENTIAL|PASSWORD|USER|PROFILE|ROLE|ENDPOINT|URL|HOST|REGION|CONFIG|` +
	`CA_|METADATA|CONTAINER|EXECUTION_ENV|PAGER|OUTPUT|RETRY|ATTEMPTS|CHECKSUM`)

// DroppedSettings returns the names of the inherited variables that a command does not get,
// although they may be settings of the application, such as AWS_S3_BUCKET.
func DroppedSettings() (names []string) {
	for _, entry := range os.Environ() {
		if name := nameOf(entry); isDropped(name) && !ofClients.MatchString(name) && shellName.MatchString(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// clientFiles maps the variables that name configuration files of clients to their empty
// replacements. Each has its own file, because a test may write to it.
var clientFiles = map[string]string{
	"AWS_CONFIG_FILE":             "aws-config",
	"AWS_SHARED_CREDENTIALS_FILE": "aws-credentials",
	"BOTO_CONFIG":                 "boto.cfg",
	"RCLONE_CONFIG":               "rclone.conf",
	"S3CMD_CONFIG":                "s3cfg",
}

func (s *Store) createClientFiles() error {
	for _, file := range clientFiles {
		if err := os.WriteFile(s.dir.join(file), nil, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Variables returns the environment variables that point clients at the store.
func (s *Store) Variables() map[string]string {
	s3 := urlOf(s.node.S3Addr())
	vars := map[string]string{
		"AWS_ENDPOINT_URL":          s3,
		"AWS_ENDPOINT_URL_S3":       s3,
		"AWS_ACCESS_KEY_ID":         s.cfg.RootUser,
		"AWS_SECRET_ACCESS_KEY":     s.cfg.RootPassword,
		"AWS_REGION":                s.cfg.Region,
		"AWS_DEFAULT_REGION":        s.cfg.Region,
		"AWS_EC2_METADATA_DISABLED": "true",
		"MINIKV_ENDPOINT":           urlOf(s.node.RESTAddr()),
		"MINIKV_S3_ENDPOINT":        s3,
		"MINIKV_ACCESS_KEY":         s.cfg.RootUser,
		"MINIKV_SECRET_KEY":         s.cfg.RootPassword,
		"MC_CONFIG_DIR":             s.dir.join("mc"),
		"NO_PROXY":                  s.noProxy(),
		"no_proxy":                  s.noProxy(),
	}
	for name, file := range clientFiles {
		vars[name] = s.dir.join(file)
	}
	return vars
}

// noProxy adds the store to the hosts that clients reach without a proxy. The proxies themselves
// stay, because a build may need them for its downloads.
func (s *Store) noProxy() string {
	inherited := os.Getenv("NO_PROXY") + "," + os.Getenv("no_proxy")
	hosts := strings.Fields(strings.ReplaceAll(inherited, ",", " "))
	if slices.Contains(hosts, "*") { // many clients understand it only alone
		return "*"
	}
	hosts = append(hosts, hostOf(s.node.S3Addr()).String(), hostOf(s.node.RESTAddr()).String())
	slices.Sort(hosts)
	return strings.Join(slices.Compact(hosts), ",")
}

// environ returns the environment of a command. Package exec uses the last value of each name.
func (s *Store) environ() []string {
	environ := slices.DeleteFunc(os.Environ(), func(entry string) bool { return isDropped(nameOf(entry)) })
	for name, value := range s.Variables() {
		environ = append(environ, name+"="+value)
	}
	return environ
}

var shellName = lazyregexp.New(`^\w+$`)

// Exports returns the commands that give a POSIX shell the environment of a command.
func (s *Store) Exports() string {
	var text strings.Builder
	for _, entry := range os.Environ() {
		if name := nameOf(entry); isDropped(name) && shellName.MatchString(name) {
			fmt.Fprintf(&text, "unset %s\n", name)
		}
	}
	vars := s.Variables()
	for _, name := range slices.Sorted(maps.Keys(vars)) {
		fmt.Fprintf(&text, "export %s='%s'\n", name, strings.ReplaceAll(vars[name], "'", `'\''`))
	}
	return text.String()
}

func nameOf(entry string) string {
	name, _, _ := strings.Cut(entry, "=")
	return name
}
