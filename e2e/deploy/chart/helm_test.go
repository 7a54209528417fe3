//go:build kubernetes

package chart

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v3/pkg/action"
)

// TestHelmInstallUpgradeAndRollback installs the chart on a real API server, upgrades it with the
// values that users commonly change, rolls it back and reinstalls it. The generated credentials
// must survive all of these.
func TestHelmInstallUpgradeAndRollback(t *testing.T) {
	a := newAPIServer(t)
	credentials := func() string { return a.kubectl("get", "secret", "minikv", "-o", "jsonpath={.data}") }
	specs := func() string {
		return a.kubectl("get", "statefulset,service,ingress,poddisruptionbudget", "-o", "jsonpath={.items[*].spec}")
	}
	pods := func(n int) (ids string) {
		a.eventually("pods are admitted", func() error {
			ids = a.kubectl("get", "pod", "-o", "jsonpath={.items[*].metadata.uid}")
			if len(strings.Fields(ids)) != n {
				return fmt.Errorf("%s\n%s", ids, a.kubectl("get", "events"))
			}
			return nil
		})
		return ids
	}
	require.NoError(t, a.upgrade(""))
	pods(3)
	made, began := credentials(), specs()

	for _, values := range []string{
		"{replicas: 5}",
		"{replicas: 3, scaleInTo: 3}",
		"{image: {repository: registry.example.com/minikv, tag: '2', pullSecrets: [pull]}}",
		"{settings: {region: eu-west-1, domain: [s3.example.com]}, setup: {buckets: [photos]}}",
		"{tls: {secretName: web}, clusterTLS: {secretName: nodes}}",
		"{ingress: {enabled: true, className: nginx, hosts: [s3.example.com], tlsSecretName: web}}",
		"{backup: {url: 'https://vault.example.com/b', passphraseSecret: a, credentialsSecret: b, caSecret: c}}",
		"{service: {type: LoadBalancer, annotations: {a: b}}}",
		"{podLabels: {team: web}, podAnnotations: {a: b}, resources: {limits: {memory: 1Gi}}}",
		"{antiAffinity: hard, minReadySeconds: 60, nodeSelector: {disk: nvme}, tolerations: [{key: storage, operator: Exists}]}",
		"{extraEnv: [{name: GOMAXPROCS, value: '4'}], extraVolumes: [{name: more, emptyDir: {}}], extraVolumeMounts: [{name: more, mountPath: /more}]}",
	} {
		require.NoError(t, a.upgrade(values), values)
		require.Equal(t, made, credentials(), values)
	}
	require.NoError(t, a.upgrade("{auth: {rootPassword: another-password}}"))
	require.NotEqual(t, made, credentials())
	require.NoError(t, a.upgrade("{storage: {size: 102400Mi}}"), "as much as before")
	require.Equal(t, began, specs(), "nothing is left of former values")

	rollback := action.NewRollback(a.helm)
	rollback.Version = 1
	require.NoError(t, rollback.Run("minikv"))
	require.Equal(t, made, credentials())
	require.Equal(t, began, specs())

	_, err := action.NewUninstall(a.helm).Run("minikv")
	require.NoError(t, err)
	pods(0)
	require.NoError(t, a.upgrade(""))
	require.Equal(t, made, credentials(), "the claims are still there")
}

// TestPrintedCommandsExpandClaims checks that the chart refuses a larger storage size with a list
// of kubectl commands, and that these commands expand the claims without restarting the pods.
func TestPrintedCommandsExpandClaims(t *testing.T) {
	a := newAPIServer(t)
	a.write("volumes", `
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: fast}
provisioner: example.com/disks
allowVolumeExpansion: true
`)
	a.kubectl("create", "-f", a.dir+"/volumes")
	require.NoError(t, a.upgrade("{storage: {className: fast, size: 1024Gi}}"))
	for i := range 3 {
		a.write("volume", fmt.Sprintf(`
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk-%d}
spec:
  storageClassName: fast
  capacity: {storage: 1Ti}
  accessModes: [ReadWriteOnce]
  hostPath: {path: /disk}
`, i))
		a.kubectl("create", "-f", a.dir+"/volume")
	}
	a.kubectl("wait", "--for=jsonpath={.status.phase}=Bound", "pvc", "--all", "--timeout=1m")
	pods := func() string { return a.kubectl("get", "pod", "-o", "jsonpath={.items[*].metadata.uid}") }
	before := pods()

	const larger = "{storage: {className: fast, size: 2Ti}}"
	err := a.upgrade(larger)
	require.ErrorContains(t, err, "kubectl")
	_, text, _ := strings.Cut(err.Error(), "\n")
	var commands []string
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		if strings.HasPrefix(line, "  kubectl ") {
			commands = append(commands, line)
		}
	}
	shell := exec.Command("sh", "-ec", strings.Join(commands, ""))
	shell.Env = a.environ()
	out, err := shell.CombinedOutput()
	require.NoError(t, err, "%s", out)

	require.NoError(t, a.upgrade(larger))
	require.Equal(t, "2Ti 2Ti 2Ti", a.kubectl("get", "pvc", "-o", "jsonpath={.items[*].spec.resources.requests.storage}"))
	a.eventually("the new StatefulSet takes the pods", func() error {
		if n := a.kubectl("get", "statefulset", "minikv", "-o", "jsonpath={.status.replicas} {.status.updatedReplicas}"); n != "3 3" {
			return fmt.Errorf("%s", n)
		}
		return nil
	})
	require.Equal(t, before, pods(), "they went on")
	require.NoError(t, a.upgrade("{replicas: 4, storage: {className: fast, size: 2Ti}}"))
	require.ErrorContains(t, a.upgrade("{replicas: 4, storage: {size: 2Ti}}"), "delete statefulset minikv")
}

// TestPlainManifestApplies checks that the API server accepts deploy/kubernetes.yaml, the manifest
// for users without Helm.
func TestPlainManifestApplies(t *testing.T) {
	a := newAPIServer(t)
	a.kubectl("apply", "--validate=strict", "--dry-run=server", "-f", "../../../deploy/kubernetes.yaml")
	a.kubectl("apply", "--validate=strict", "--server-side", "-f", "../../../deploy/kubernetes.yaml")
}
