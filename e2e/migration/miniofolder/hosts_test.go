//go:build e2e && long

package miniofolder

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// TestRefusalOfSeveralHostsGivesWorkingSteps replaces one of four MinIO servers with the image, and
// runs the commands of its error. The hosts are addresses in one network namespace, so their ports
// differ.
func TestRefusalOfSeveralHostsGivesWorkingSteps(t *testing.T) {
	program := testenv.Need(t, newest)
	if !harness.InNetworkNamespace(t) {
		return
	}
	f := newFolder(t, newest, twoPlusTwo)
	var addresses, urls, nodes []string
	for i, drive := range f.paths() {
		host := fmt.Sprint("10.99.0.", i+1)
		run(t, "ip", "address", "add", host+"/32", "dev", "lo")
		addresses = append(addresses, fmt.Sprint(host, ":", 9000+i))
		urls = append(urls, "http://"+addresses[i]+drive)
		nodes = append(nodes, fmt.Sprintf("n%d=%s:5001", i+1, host))
	}
	server := func(program string, host int) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program)
		cmd.Args = append([]string{"minio", "server", "--address", addresses[host]}, urls...)
		cmd.Env = append(f.serverEnv(t), "MINIO_CI_CD=1")
		return cmd
	}
	var old []process
	for host := range addresses {
		old = append(old, startProcess(t, server(program, host)))
	}
	for _, address := range addresses {
		harness.AwaitMinIO(t, "http://"+address)
	}
	minio := rootClient(t, &harness.Node{S3: "http://" + addresses[0]})
	fillIdentities(minio)
	minio.put("history", "")
	minio.versioning("history", "Enabled")
	minio.must("PUT", "history/key", content(1, 5<<20))

	old[3].kill()
	entries, err := os.ReadDir(f.paths()[3])
	require.NoError(t, err)
	refusal, err := server(harness.Binary(t), 3).CombinedOutput()
	require.Error(t, err)
	after, err := os.ReadDir(f.paths()[3])
	require.NoError(t, err)
	require.Equal(t, fmt.Sprint(entries), fmt.Sprint(after))
	steps := regexp.MustCompile(`(export .*)\n +minikv (.*)`).FindAllStringSubmatch(string(refusal), -1)
	require.Len(t, steps, 2, "%s", refusal)
	follow := func(step []string, host int) process {
		values := map[string]string{
			"USER": harness.RootUser, "PASSWORD": harness.RootPassword, "SECRET": strings.Repeat("0123abcd", 4),
			"NAME": fmt.Sprint("n", host+1), "NODES": strings.Join(nodes, ","), "DIRECTORY": t.TempDir(), "PORT": fmt.Sprint(9100 + host),
		}
		script := regexp.MustCompile(`\b[A-Z]+\b`).ReplaceAllStringFunc(step[1]+`; exec "$0" `+step[2], func(word string) string { return values[word] })
		cmd := exec.Command("sh", "-c", script, harness.Binary(t))
		cmd.Env = []string{"HOME=" + t.TempDir(), fmt.Sprint("MINIKV_REST=127.0.0.1:", 5000+10*host)}
		return startProcess(t, cmd)
	}

	old[3] = startProcess(t, server(program, 3))
	var cluster []process
	for host := range addresses {
		cluster = append(cluster, follow(steps[0], host))
	}
	for _, node := range cluster {
		node.awaitOutput(func(out string) bool { return strings.Contains(out, "S3    http") })
	}
	importer := follow(steps[1], 0)
	awaitInStep := func() {
		now := time.Now().UTC().Format(time.RFC3339)
		importer.awaitOutput(func(out string) bool {
			reports := regexp.MustCompile(`in step.* as of (\S+)`).FindAllStringSubmatch(out, -1)
			return reports != nil && reports[len(reports)-1][1] >= now
		})
	}
	awaitInStep()
	want := minio.rights()
	minio.put("history/key", "last")
	awaitInStep()
	require.NoError(t, importer.Process.Signal(os.Interrupt))
	require.NoError(t, importer.Wait())
	for _, p := range old {
		p.kill()
	}

	c := rootClient(t, &harness.Node{S3: "http://10.99.0.4:9103"})
	got := c.rights()
	for _, target := range []string{"photos", "photos/probe"} { // Only buckets from a folder ignore ACLs.
		delete(got, "after the ACLs: "+target)
		delete(want, "after the ACLs: "+target)
	}
	assertSame(t, want, got)
	versions := c.list("history?versions")
	require.Len(t, versions, 2)
	require.Equal(t, "last", string(c.must("GET", "history/key", nil).body))
	require.Equal(t, hashOf(content(1, 5<<20)), hashOf(c.must("GET", "history/key?versionId="+versions[1].ID, nil).body))
}
