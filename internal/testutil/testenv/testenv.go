// Package testenv decides whether a test can run on this machine. A test calls [Need] for each
// external program that it uses. If the program is missing, the test is skipped with a hint on how
// to install it. Under CI it fails instead, because .ci/run installs them. `make test` ends
// with the list of skipped tests. [RefusingAddress] stands in for a server that is down.
package testenv

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// sources maps each program that a test needs to a hint on how to install it.
var sources = map[string]string{
	"actionlint":     "conda-forge's actionlint",
	"node":           "apt install nodejs",
	"pytest":         "apt install python3-pytest python3-boto3",
	"aws":            "apt install awscli",
	"bash":           "apt install bash",
	"gzip":           "apt install gzip",
	"jq":             "apt install jq",
	"python3":        "apt install python3",
	"restic":         "conda-forge's restic",
	"vault":          "conda-forge's vault",
	"weed":           "conda-forge's seaweedfs",
	"garage":         "conda-forge's garage",
	"ceph":           "apt install ceph-common",
	"ceph-mon":       "apt install ceph-mon",
	"ceph-osd":       "apt install ceph-osd",
	"monmaptool":     "apt install ceph-base",
	"radosgw":        "apt install radosgw",
	"radosgw-admin":  "apt install ceph-common",
	"chromium":       "apt install chromium",
	"curl":           "apt install curl",
	"docker-compose": "conda-forge's docker-compose",
	"strace":         "apt install strace",
	"haproxy":        "apt install haproxy",
	"mc":             "conda-forge's minio-client",
	"minio":          "conda-forge's minio-server",
	"minio-2023":     "conda-forge's minio-server=2023.08.23, linked under this name",
	"btrfs":          "apt install btrfs-progs",
	"mkfs.btrfs":     "apt install btrfs-progs",
	"mkfs.ext4":      "apt install e2fsprogs",
	"mkfs.xfs":       "apt install xfsprogs",
	"mergerfs":       "apt install mergerfs",
	"zfs-fuse":       "apt install zfs-fuse",
	"nginx":          "apt install nginx",
	"openssl":        "apt install openssl",
	"jaeger":         "go build github.com/jaegertracing/jaeger/cmd/jaeger in e2e/tools/jaeger",
	"prometheus":     "apt install prometheus",
	"promtool":       "apt install prometheus",
	"rclone":         "apt install rclone",
	"s3cmd":          "apt install s3cmd",
	"samba":          "apt install samba samba-ad-provision samba-dsdb-modules samba-vfs-modules",
	"slapd":          "apt install slapd",
	"tofu":           "conda-forge's opentofu and terraform-provider-aws",
	"versitygw":      "go build in e2e/tools/versitygw",

	"caddy":               "apt install caddy",
	"pebble":              "apt install pebble",
	"pebble-challtestsrv": "apt install pebble",

	"pyiceberg-python": "the python of conda-forge's pyiceberg, pyarrow, boto3, polars and python-duckdb, linked under this name",
	"trino-server":     "the package of that name from conda-forge",

	"gcc":        "apt install gcc",
	"initdb":     "apt install postgresql",
	"litestream": "conda-forge's litestream",
	"pgbackrest": "apt install pgbackrest",
	"sccache":    "conda-forge's sccache",

	"brokers":         "go build in e2e/tools/brokers",
	"epmd":            "apt install rabbitmq-server",
	"rabbitmq-server": "apt install rabbitmq-server",
}

// Need returns the path of a program in PATH, under its name or one of its other names. If there is
// none, it calls Missing.
func Need(t testing.TB, program string, otherNames ...string) string {
	t.Helper()
	described := withSource(t, program)
	for _, name := range append(otherNames, program) {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	Missing(t, described)
	return ""
}

// NeedAll is like Need for several programs. Its message names all that are missing.
func NeedAll(t testing.TB, programs ...string) {
	t.Helper()
	var missing []string
	for _, program := range slices.Compact(slices.Sorted(slices.Values(programs))) {
		described := withSource(t, program)
		if _, err := exec.LookPath(program); err != nil {
			missing = append(missing, described)
		}
	}
	if len(missing) > 0 {
		Missing(t, strings.Join(missing, ", "))
	}
}

func withSource(t testing.TB, program string) string {
	t.Helper()
	source, known := sources[program]
	if !known {
		t.Fatalf("add %s to the sources in internal/testutil/testenv, and to .ci/tools and .ci/parts", program)
	}
	return program + " (" + source + ")"
}

// Missing ends a test that needs something that this machine lacks: it fails the test if the
// variable CI is set, and skips it otherwise.
func Missing(t testing.TB, what string) {
	t.Helper()
	if ci := os.Getenv("CI"); ci != "" && ci != "false" && ci != "0" {
		t.Fatalf("needs %s, which CI must provide", what)
	}
	t.Skip("needs " + what)
}
