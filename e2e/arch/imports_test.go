package arch

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// pkg is a package as `go list -json` describes it.
type pkg struct {
	ImportPath string
	Name       string
	Imports    []string
	Deps       []string // direct and indirect dependencies
	Doc        string
}

func listPackages(t *testing.T) []pkg {
	t.Helper()
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "list", "-json=ImportPath,Name,Imports,Deps,Doc", "minikv/...")
	cmd.Dir = filepath.Dir(strings.TrimSpace(string(root)))
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var pkgs []pkg
	for d := json.NewDecoder(out); ; {
		var p pkg
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	if len(pkgs) < 20 {
		t.Fatalf("only %d packages found", len(pkgs))
	}
	return pkgs
}

// within reports whether an import path equals one of roots or lies below it.
func within(path string, roots ...string) bool {
	return slices.ContainsFunc(roots, func(r string) bool { return path == r || strings.HasPrefix(path, r+"/") })
}

// roles are the packages of the three roles. They never import one another; only the wiring package
// assembles them.
var roles = []string{"minikv/gateway", "minikv/coordinator", "minikv/volume"}

// wiring is the package that assembles a node from the roles. Only the command line and the
// end-to-end tests import it.
const wiring = "minikv/internal/node"

// protocols are the packages that implement the gateway's protocols. They share
// gateway/server, and never import one another. Only package gateway, which
// has the table of protocols, imports them.
var protocols = []string{
	"minikv/gateway/api/s3api", "minikv/gateway/api/iamapi", "minikv/gateway/api/minioapi",
	"minikv/gateway/api/kmsapi", "minikv/gateway/api/icebergapi",
}

// pure lists the packages that must not depend on any module in impure, even indirectly, and must
// not import os or net.
var pure = []string{
	"minikv/internal/object", "minikv/internal/errs", "minikv/internal/digest", "minikv/internal/meta/lifecycle", "minikv/internal/iceberg", "minikv/gateway/s3", "minikv/gateway/auth/iam", "minikv/internal/policy", "minikv/gateway/bucketconfig",
	"minikv/internal/storage/stripe", "minikv/internal/storage/layout", "minikv/gateway/payload/frame", "minikv/sigv4", "minikv/gateway/payload/sse", "minikv/coordinator/placement", "minikv/coordinator/liveness", "minikv/coordinator/blobmerge", "minikv/volume/record", "minikv/volume/index",
	"minikv/internal/iceberg/tablemeta", "minikv/internal/meta/metacmd", "minikv/internal/meta/metaquery",
}

// impure lists the modules for RPC, logging, Raft, routing, metrics and configuration, on which
// pure packages must not depend.
var impure = []string{
	"google.golang.org/grpc", "go.uber.org/zap", "github.com/hashicorp/raft", "github.com/hashicorp/raft-wal", "github.com/gorilla/mux",
	"github.com/prometheus", "github.com/spf13", "github.com/knadh/koanf",
}

// stateMachine is the package of the metadata state machine. Because it must be deterministic, it
// may not use Raft, the network, logging, a clock or randomness. It may depend on its database.
var stateMachine = "minikv/coordinator/meta"

// planner is the package with the rules for a full disk. It uses the types of the state machine,
// and does no I/O and takes no locks.
const planner = "minikv/coordinator/spaceplan"

// minioUsers are the packages that may know MinIO's formats.
var minioUsers = []string{
	"minikv/cmd/minikv/bucketcmd", "minikv/cmd/minikv/command", "minikv/cmd/minikv/minio", "minikv/cmd/minikv/transfer",
	"minikv/gateway/api/configcheck", "minikv/gateway/api/minioapi", "minikv/gateway/api/s3api",
	"minikv/gateway/identity", "minikv/gateway/origin", "minikv/gateway/takeover",
	"minikv/internal/minio", "minikv/internal/testutil", wiring,
}

// allowedImporters maps a module to the only packages that may import it directly. A nil list
// allows only test files to import the module. The packages in e2e are exempt.
var allowedImporters = map[string][]string{
	"github.com/hashicorp/raft":              {"minikv/coordinator/consensus", "minikv/internal/cluster/rpc", "minikv/internal/vfs/walfs"},
	"github.com/hashicorp/raft-wal":          {"minikv/coordinator/consensus", "minikv/internal/vfs"},
	"github.com/cockroachdb/pebble/v2":       {"minikv/coordinator/kv", "minikv/internal/vfs"},
	"github.com/spf13/cobra":                 {"minikv/cmd"},
	"github.com/knadh/koanf":                 {"minikv/cmd", "minikv/internal/config"},
	"github.com/gorilla/mux":                 {"minikv/gateway/api/rest"},
	"google.golang.org/grpc":                 {"minikv/internal/cluster/rpc", "minikv/internal/telemetry/tracing/otlp", "minikv/cmd"},
	"go.opentelemetry.io":                    {"minikv/internal/telemetry/tracing"},
	"minikv/internal/minio":                  minioUsers,
	"minikv/internal/telemetry/tracing/otlp": {wiring},
	"github.com/aws/aws-sdk-go-v2":           {"minikv/cmd", "minikv/internal/client/s3client"},
	"github.com/go-ldap/ldap/v3":             {"minikv/internal/client/ldap", "minikv/e2e"},
	"github.com/go-jose/go-jose/v4":          {"minikv/gateway/auth/oidc"},
	"github.com/nats-io":                     {"minikv/gateway/events/notify/sender"},
	"github.com/twmb/franz-go":               {"minikv/gateway/events/notify/sender"},
	"github.com/rabbitmq/amqp091-go":         {"minikv/gateway/events/notify/sender"},
	"github.com/minio/minio-go/v7":           {"minikv/e2e"},
	"github.com/bufbuild/protocompile":       {"minikv/internal/tools"},
	"github.com/stretchr/testify":            nil,
	"pgregory.net/rapid":                     nil,
	"github.com/anishathalye/porcupine":      {"minikv/e2e"},
	"github.com/rogpeppe/go-internal":        nil,
	"go.uber.org/goleak":                     nil,
	"github.com/prometheus/client_golang":    {"minikv/internal/telemetry", "minikv/gateway", wiring, "minikv/cmd"},
}

// TestArchitecture checks the rules for which package may import which, and that packages have a
// package comment. The imports of test files are not checked.
func TestArchitecture(t *testing.T) {
	for _, p := range listPackages(t) {
		if p.Doc == "" && !within(p.ImportPath, "minikv/proto", "minikv/e2e") {
			t.Errorf("%s has no package comment", p.ImportPath)
		}
		checkLayers(t, p)
		checkPure(t, p)
		for _, i := range p.Imports {
			for module, allowed := range allowedImporters {
				if within(i, module) && !within(p.ImportPath, allowed...) && !within(p.ImportPath, "minikv/e2e") {
					t.Errorf("%s imports %s; only %v may", p.ImportPath, i, allowed)
				}
			}
		}
	}
}

func checkLayers(t *testing.T, p pkg) {
	for _, i := range p.Imports {
		if !within(i, "minikv") {
			continue
		}
		switch {
		case within(i, "minikv/cmd", "minikv/e2e") && !within(p.ImportPath, "minikv/cmd", "minikv/e2e"):
			t.Errorf("%s imports %s: wiring is imported by nothing", p.ImportPath, i)
		case within(i, wiring) && !within(p.ImportPath, wiring, "minikv/cmd", "minikv/e2e"):
			t.Errorf("%s imports %s: imports go downward", p.ImportPath, i)
		case within(p.ImportPath, "minikv/internal", "minikv/sigv4", "minikv/proto") && !within(p.ImportPath, wiring) && within(i, roles...):
			t.Errorf("%s imports %s: imports go downward", p.ImportPath, i)
		case within(i, protocols...) && p.ImportPath != "minikv/gateway":
			t.Errorf("%s imports %s: only package gateway imports a protocol", p.ImportPath, i)
		}
		for _, role := range roles {
			if within(p.ImportPath, role) && within(i, roles...) && !within(i, role) {
				t.Errorf("%s imports %s: roles do not import one another", p.ImportPath, i)
			}
		}
	}
}

func checkPure(t *testing.T, p pkg) {
	if p.ImportPath == stateMachine {
		for _, d := range p.Deps {
			if within(d, "github.com/hashicorp/raft", "google.golang.org/grpc", "go.uber.org/zap") {
				t.Errorf("%s depends on %s: the machine is deterministic and alone", p.ImportPath, d)
			}
		}
		for _, i := range p.Imports {
			if within(i, "math/rand", "math/rand/v2", "crypto/rand", "time", "os", "net") {
				t.Errorf("%s imports %s: time, ids and randomness arrive inside the command", p.ImportPath, i)
			}
		}
	}
	if p.ImportPath == planner {
		for _, i := range p.Imports {
			if within(i, "context", "sync", "os", "net", "minikv/internal/vfs") || within(i, impure...) {
				t.Errorf("%s imports %s: all its inputs arrive in an observation", p.ImportPath, i)
			}
		}
	}
	if !slices.Contains(pure, p.ImportPath) {
		return
	}
	for _, d := range p.Deps {
		if within(d, impure...) || within(d, roles...) && !slices.Contains(pure, d) {
			t.Errorf("%s depends on %s: it is pure", p.ImportPath, d)
		}
	}
	for _, i := range p.Imports {
		if i == "net" || within(i, "os", "net/http/httptest") {
			t.Errorf("%s imports %s: it is pure", p.ImportPath, i)
		}
	}
}
