package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// productFiles parses the Go files of the product, and returns them by their paths in the module.
func productFiles(t *testing.T) map[string]*ast.File {
	t.Helper()
	files := map[string]*ast.File{}
	for _, folder := range sourceDirs {
		require.NoError(t, fs.WalkDir(os.DirFS("../.."), folder, func(name string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.Name() == "node_modules", within(name, "e2e", "proto", "internal/tools"):
				return fs.SkipDir
			case path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go"):
				files[name], err = parser.ParseFile(token.NewFileSet(), filepath.Join("../..", name), nil, parser.SkipObjectResolution)
			}
			return err
		}))
	}
	return files
}

// TestOneMechanismForEachJob checks that CA files, HTTP clients and errors are handled in one way.
func TestOneMechanismForEachJob(t *testing.T) {
	files := productFiles(t)
	t.Run("constructors", func(t *testing.T) { checkConstructors(t, files) })
	t.Run("proxies", func(t *testing.T) { checkProxies(t, files) })
	t.Run("error texts", func(t *testing.T) { checkErrorTexts(t, files) })
}

// reservedTo maps a package to the expressions that no other may use. T{} stands for any way to
// create a T.
var reservedTo = map[string]*regexp.Regexp{
	"internal/certs": regexp.MustCompile(`\.(AppendCertsFromPEM|SystemCertPool|LoadX509KeyPair)$`),
	"internal/client/httpclient": regexp.MustCompile(
		`^http\.((Client|Transport)\{\}|DefaultClient|DefaultTransport|ProxyFromEnvironment|Get|Head|Post|PostForm)$`),
}

func checkConstructors(t *testing.T, files map[string]*ast.File) {
	for name, file := range files {
		for node := range ast.Preorder(file) {
			used := usedOrCreated(node)
			for owner, reserved := range reservedTo {
				if used != "" && path.Dir(name) != owner && reserved.MatchString(used) {
					t.Errorf("%s has %s: use package %s", name, used, owner)
				}
			}
		}
	}
}

func usedOrCreated(node ast.Node) string {
	var created ast.Expr
	switch n := node.(type) {
	case *ast.SelectorExpr:
		return types.ExprString(n)
	case *ast.CompositeLit:
		created = n.Type
	case *ast.ValueSpec:
		created = n.Type
	case *ast.CallExpr:
		if f, ok := n.Fun.(*ast.Ident); ok && f.Name == "new" {
			created = n.Args[0]
		}
	}
	if created == nil {
		return ""
	}
	return types.ExprString(created) + "{}"
}

// connectionRows maps each file that sets up HTTP connections to the beginning of its row in
// docs/guides/tls-and-proxies.md.
var connectionRows = map[string]string{
	"cmd/minikv/client/client.go":                  "Commands that use the REST API",
	"cmd/minikv/command/healthcheck.go":            "Health checks",
	"cmd/minikv/command/replicate_standby.go":      "`minikv ls`",
	"cmd/minikv/command/s3connect.go":              "`minikv ls`",
	"cmd/minikv/doctor/s3.go":                      "`minikv doctor cas`",
	"cmd/minikv/runcmd/fixtures.go":                "", // stays in the process
	"cmd/minikv/bucketcmd/slashes.go":              "", // wraps the client of s3connect.go
	"cmd/minikv/minio/local_client.go":             "Health checks",
	"cmd/minikv/minio/curl/curl.go":                "Built-in `curl`",
	"cmd/minikv/minio/mc/store.go":                 "", // wraps the transport of the next file
	"cmd/minikv/minio/mc/transport.go":             "Built-in `mc`",
	"cmd/minikv/transfer/connect.go":               "`minikv ls`",
	"cmd/minikv/transfer/takeover.go":              "", // stays in the process
	"gateway/events/notify/sender/webhook.go":      "Notification targets",
	"gateway/replication/service.go":               "Replication remotes",
	"internal/node/acme/client.go":                 "ACME",
	"internal/node/keyring.go":                     "Vault",
	"internal/client/egress/egress.go":             "OIDC issuers",
	"internal/storage/backuprepo/target/bucket.go": "Backup repository",
	"internal/client/s3client/transport.go":        "", // its callers choose
	"internal/telemetry/tracing/otlp/client.go":    "Trace collector",
}

// checkProxies compares the documented use of proxies with the options in the source. The tests of
// package httpclient show what those options do.
func checkProxies(t *testing.T, files map[string]*ast.File) {
	page, err := os.ReadFile("../../docs/guides/tls-and-proxies.md")
	require.NoError(t, err)
	connects := regexp.MustCompile(`httpclient\.New|s3client\.New(Direct)?HTTP\(`)
	proxies := regexp.MustCompile(`\bProxy(:| =) +true|s3client\.NewHTTP\(`)
	var found []string
	for name := range files {
		source, err := os.ReadFile(filepath.Join("../..", name))
		require.NoError(t, err)
		if !strings.Contains(string(source), "client.New") || !connects.Match(source) {
			continue
		}
		found = append(found, name)
		if row := connectionRows[name]; row != "" {
			cell := regexp.MustCompile(`(?m)^\| ` + regexp.QuoteMeta(row) + `[^|]*\| (yes|no) `).FindSubmatch(page)
			require.NotNil(t, cell, "the table of outbound connections has no row %q", row)
			require.Equal(t, string(cell[1]) == "yes", proxies.Match(source), "whether %s obeys HTTPS_PROXY", name)
		}
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(connectionRows)), found, "each kind of connection needs a row")
}

// textMatchers lists the functions that may examine the text of an error, because it has no type.
var textMatchers = []string{
	// The text comes from another node, which may run an older release.
	"internal/cluster/rpc.WhySilent", "internal/cluster/rpc.isUnknownMethod", "internal/storage/space.IsFreeing", "internal/storage/space.IsGrowingDelete",
	// The text is a refusal that the metadata stores.
	"internal/object.RefusalOf", "gateway/api/standbyapi.withProtocolCode",
	// The text comes from a library, or from another kind of server.
	"internal/cluster/rpc/raftnet.isUnreadSnapshot",
	"cmd/minikv/bench.Error", "cmd/minikv/command.hint", "internal/config.explainYAML", "internal/client/ldap.tlsError",
	"coordinator/consensus.isTransferTimeout", "coordinator/consensus.isTransferUnreachable",
	"coordinator/consensus.unreachable", "internal/client/s3client.region",
	"internal/telemetry/tracing/otlp.lostSpans",
	// The text is only reworded or displayed.
	"internal/telemetry/monitor.parseConsoleLine", "internal/node/setup.refuse", "internal/telemetry/tracing/otlp.withoutBody",
}

func checkErrorTexts(t *testing.T, files map[string]*ast.File) {
	found := map[string]bool{}
	for name, file := range files {
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && matchesErrorText(f) {
				found[path.Dir(name)+"."+f.Name.Name] = true
			}
		}
	}
	for _, name := range textMatchers {
		if !found[name] {
			t.Errorf("%s examines no error text: remove it from textMatchers", name)
		}
		delete(found, name)
	}
	for name := range found {
		t.Errorf("%s examines the text of an error: use errors.Is, errors.As or a kind of package errs", name)
	}
}

var (
	errorText  = regexp.MustCompile(`\.(Error\(\)|ErrorMessage\(\)|Message)\)*$|^errs\.(Message|Plain)\(`)
	textSearch = regexp.MustCompile(`^strings\.(Contains|Has|Cut|Index|EqualFold)|\.(MatchString|FindString\w*)$`)
	// fixedText matches a string or an exported name, but not a variable or a field such as w.Error.
	// A comparison with those only detects that an error repeats.
	fixedText = regexp.MustCompile(`^"[^"]|^(\w\w+\.)?[A-Z]\w*(\.Error\(\))?$`)
)

// matchesErrorText reports whether f searches the text of an error, or compares it with a fixed
// text. It follows the text into local variables, but not into other functions.
func matchesErrorText(f *ast.FuncDecl) bool {
	variables := map[string]bool{}
	isText := func(e ast.Expr) bool {
		source := types.ExprString(e)
		return variables[source] || errorText.MatchString(source)
	}
	for node := range ast.Preorder(f) {
		matches := false
		switch n := node.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if isText(value) {
					variables[types.ExprString(n.Lhs[i])] = true
				}
			}
		case *ast.CallExpr:
			matches = len(n.Args) > 0 && textSearch.MatchString(types.ExprString(n.Fun)) && isText(n.Args[0])
		case *ast.BinaryExpr:
			matches = (n.Op == token.EQL || n.Op == token.NEQ) && isText(n.X) && fixedText.MatchString(types.ExprString(n.Y))
		case *ast.SwitchStmt:
			matches = n.Tag != nil && isText(n.Tag)
		}
		if matches {
			return true
		}
	}
	return false
}
