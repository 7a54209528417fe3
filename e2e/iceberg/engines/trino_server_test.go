package engines

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// trinoURL can have a fixed port, because the test has a network of its own.
const trinoURL = "http://127.0.0.1:8080"

const trinoConfig = `coordinator=true
node-scheduler.include-coordinator=true
discovery.uri=` + trinoURL + `
node.environment=test
node.bind-ip=127.0.0.1
node.internal-address=127.0.0.1
query.max-memory-per-node=1GB
`

// trino is a Trino server whose catalog lake has the settings of the guide.
type trino struct{ t *testing.T }

// startTrino runs conda-forge's trino-server with only the Iceberg plugin, which starts quickly.
// The table sales.orders must have rows.
func (w warehouse) startTrino() trino {
	t, dir := w.t, w.t.TempDir()
	program, err := filepath.EvalSymlinks(testenv.Need(t, "trino-server"))
	require.NoError(t, err)
	prefix := filepath.Dir(filepath.Dir(program))
	home := filepath.Join(prefix, "opt/trino-server")
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "etc/catalog"), 0o755))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "plugin"), 0o755))
	require.NoError(t, os.Symlink(filepath.Join(home, "plugin/iceberg"), filepath.Join(dir, "plugin/iceberg")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "etc/config.properties"), []byte(trinoConfig), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "etc/catalog/lake.properties"), []byte(w.trinoCatalog()), 0o600))
	log, err := os.Create(filepath.Join(dir, "log"))
	require.NoError(t, err)

	cmd := exec.CommandContext(t.Context(), filepath.Join(prefix, "lib/jvm/bin/java"), "-Xmx3G", "-XX:TieredStopAtLevel=1",
		"-Dfile.encoding=UTF-8", "-Djdk.attach.allowAttachSelf=true", "-Dconfig=etc/config.properties",
		"-cp", home+"/lib/*", "io.trino.server.TrinoServer")
	cmd.Env = append(w.environment(), "MINIKV_ACCESS_KEY="+harness.RootUser, "MINIKV_SECRET_KEY="+harness.RootPassword)
	cmd.Dir = dir
	cmd.Stdout, cmd.Stderr = log, log
	require.NoError(t, cmd.Start())
	running, ended := context.WithCancelCause(context.Background())
	go func() { ended(errors.Join(cmd.Wait(), log.Close())) }()
	t.Cleanup(func() {
		<-running.Done()
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("%s", text[max(0, len(text)-20_000):])
		}
	})
	server := trino{t}
	require.Eventually(t, func() bool {
		_, err := server.try("SELECT * FROM sales.orders") // only a scan needs the node to have announced itself
		return err == nil || running.Err() != nil
	}, 3*time.Minute, time.Second, "Trino did not start")
	require.NoError(t, context.Cause(running), "Trino has ended")
	return server
}

func (w warehouse) trinoCatalog() string {
	guide, err := os.ReadFile("../../../docs/guides/iceberg.md")
	require.NoError(w.t, err)
	_, rest, found := strings.Cut(string(guide), "```properties\n")
	require.True(w.t, found, "the guide has no settings for Trino")
	settings, _, _ := strings.Cut(rest, "```")
	settings = strings.NewReplacer("http://127.0.0.1:9000", w.node.S3, "warehouse=lake", "warehouse="+w.bucket).Replace(settings)
	return settings + "iceberg.expire_snapshots.min-retention=0s\niceberg.remove_orphan_files.min-retention=0s\n"
}

// run returns the rows of the last statement, such as [[1 tea] [2 cup]].
func (s trino) run(statements ...string) (rows string) {
	s.t.Helper()
	for _, sql := range statements {
		var err error
		rows, err = s.try(sql)
		require.NoError(s.t, err, sql)
	}
	return rows
}

// trinoPage is a response of Trino's client protocol.
type trinoPage struct {
	NextURI string
	Data    [][]any
	Error   json.RawMessage
}

func (s trino) try(sql string) (string, error) {
	var rows [][]any
	page, err := s.send(http.MethodPost, trinoURL+"/v1/statement", sql)
	for ; err == nil; page, err = s.send(http.MethodGet, page.NextURI, "") {
		rows = append(rows, page.Data...)
		if page.Error != nil {
			return "", errors.New(string(page.Error))
		}
		if page.NextURI == "" {
			return fmt.Sprint(rows), nil
		}
	}
	return "", err
}

func (s trino) send(method, url, body string) (page trinoPage, _ error) {
	req, err := http.NewRequestWithContext(s.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		return page, err
	}
	req.Header = http.Header{"X-Trino-User": {"test"}, "X-Trino-Catalog": {"lake"}}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return page, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(resp.Body).Decode(&page)
	return page, err
}
