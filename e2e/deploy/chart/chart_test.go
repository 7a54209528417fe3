package chart

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v3/pkg/lint"
	"helm.sh/helm/v3/pkg/lint/support"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

var update = flag.Bool("update", false, "write deploy/kubernetes.yaml anew")

// allValues turns on the chart's optional features.
const allValues = `
replicas: 5
coordinators: 5
image: {repository: registry.example.com/minikv, tag: "1", pullSecrets: [pull]}
auth: {rootUser: root, rootPassword: a-long-password}
setup: {buckets: [{name: photos, versioned: true}]}
storage: {size: 1Ti, className: fast, disks: 3, code: 4+2}
settings: {region: eu-west-1, domain: [s3.example.com, s3.example.org], body.budget: 1073741824}
tls: {issuer: {name: letsencrypt, kind: ClusterIssuer}, hosts: [s3.example.com]}
backup: {existingClaim: backups, passphraseSecret: words}
clusterTLS: {secretName: minikv-nodes}
service: {type: LoadBalancer, annotations: {a: b}}
ingress: {enabled: true, className: nginx, annotations: {a: b}, hosts: [s3.example.com], consoleHost: console.example.com, tlsSecretName: web}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
grafanaDashboard: {enabled: true, annotations: {grafana_folder: Storage}}
antiAffinity: hard
nodeSelector: {disk: nvme}
tolerations: [{key: storage, operator: Exists}]
priorityClassName: high
serviceAccountName: minikv
podAnnotations: {a: b}
podLabels: {a: b}
extraEnv: [{name: GOMAXPROCS, value: "4"}]
extraEnvFrom: [{configMapRef: {name: more}}]
extraVolumes: [{name: more, emptyDir: {}}]
extraVolumeMounts: [{name: more, mountPath: /more}]
`

// TestValuesRenderValidObjects checks that, for several sets of values, the rendered objects have
// only fields that Kubernetes knows, and that the values reach the container's environment.
func TestValuesRenderValidObjects(t *testing.T) {
	for name, values := range map[string]string{
		"defaults":        "",
		"one node":        "{replicas: 1}",
		"everything":      allValues,
		"existing Secret": "{auth: {existingSecret: mine}, tls: {secretName: web}}",
		"own affinity":    "{affinity: {nodeAffinity: {}}, topologySpreadConstraints: [{topologyKey: rack, maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]}",
	} {
		t.Run(name, func(t *testing.T) {
			set := findOne[*appsv1.StatefulSet](t, install(t, values, nil), "")
			seen := map[string]bool{}
			for _, e := range set.Spec.Template.Spec.Containers[0].Env {
				require.False(t, seen[e.Name], "%s is set twice", e.Name)
				seen[e.Name] = true
			}
		})
	}
	all := install(t, allValues, nil)
	template := findOne[*appsv1.StatefulSet](t, all, "").Spec.Template
	env := environment(t, template.ObjectMeta, template.Spec, func(name string) *corev1.Secret { return findOne[*corev1.Secret](t, all, name) })
	require.Equal(t, "1073741824", env["MINIKV_BODY_BUDGET"])
	require.Equal(t, "s3.example.com,s3.example.org", env["MINIKV_DOMAIN"])
	require.Equal(t, "/data/minikv,/data2/minikv,/data3/minikv", env["MINIKV_DISKS_PATHS"])
	require.Equal(t, "4+2", env["MINIKV_CODE"])
	require.Len(t, findOne[*appsv1.StatefulSet](t, all, "").Spec.VolumeClaimTemplates, 3)
	require.Contains(t, env["MINIKV_SETUP"], "photos")
	require.Equal(t, "https://console.example.com/", env["MINIKV_CONSOLE_URL"])
	require.Equal(t, "https://s3.example.com", env["MINIKV_S3_URL"])
}

// OpenShift's default policy refuses ids outside the range of the namespace, and assigns missing
// ones.
func TestOpenShiftAssignsTheIDs(t *testing.T) {
	for _, values := range []string{"{openShift: true}", allValues + "openShift: true"} {
		security := findOne[*appsv1.StatefulSet](t, install(t, values, nil), "").Spec.Template.Spec.SecurityContext
		require.Nil(t, security.RunAsUser)
		require.Nil(t, security.RunAsGroup)
		require.Nil(t, security.FSGroup)
		require.True(t, *security.RunAsNonRoot)
	}
}

// TestInvalidValuesAreRefused checks that a mistake in the values makes rendering fail with a
// message that names it, so that nothing in the cluster changes.
func TestInvalidValuesAreRefused(t *testing.T) {
	for values, says := range map[string]string{
		"{replica: 3}":                           "replica",
		"{replicas: 0}":                          "replicas",
		"{coordinators: 4}":                      "coordinators",
		"{settings: {s3: \"0.0.0.0:80\"}}":       "'s3'",
		"{settings: {root-password: secret}}":    "'root-password'",
		"{ingress: {enabled: true}}":             "hosts",
		"{auth: {rootPassword: short}}":          "rootPassword",
		"{storage: {code: 4+2}}":                 "4+2 with 3 disks",
		"{storage: {disks: 4, code: 2+3}}":       "M at most K",
		"{storage: {size: much}}":                "size",
		"{serviceMonitor: {interval: seldom}}":   "interval",
		"{antiAffinity: yes, service: {type: }}": "antiAffinity",

		"{settings: {backup.secret-key: secret}}":                   "'backup.secret-key'",
		"backup: {every: daily}":                                    "every",
		"backup: {keep: [hourly=3]}":                                "keep",
		"backup: {url: 'https://key:secret@h/b'}":                   "url",
		"backup: {passphraseSecret: p}":                             "there is no repository",
		"backup: {existingClaim: c}":                                "backup.passphraseSecret",
		"backup: {existingClaim: c, url: 'https://h/b'}":            "one repository",
		"backup: {url: 'https://h/b', passphraseSecret: p}":         "backup.credentialsSecret",
		"backup: {existingClaim: c, passphraseSecret: p, lock: 7d}": "no object lock",
	} {
		_, err := render(values, nil)
		require.ErrorContains(t, err, says, values)
	}
}

// TestSecretsAreKept checks that an upgrade or a second install keeps the generated secrets, which
// are needed to read the data on the existing volume claims.
func TestSecretsAreKept(t *testing.T) {
	first := install(t, "", nil)
	made, cluster := findOne[*corev1.Secret](t, first, "minikv").Data, findOne[*corev1.Secret](t, first, "minikv-cluster")
	require.Len(t, made["MINIKV_ROOT_PASSWORD"], 40)
	require.Len(t, cluster.Data["MINIKV_CLUSTER_SECRET"], 40, "it opens the key ring")
	require.True(t, *cluster.Immutable, "a rendering with another one must not be applied")
	require.NotEqual(t, made["MINIKV_ROOT_PASSWORD"], cluster.Data["MINIKV_CLUSTER_SECRET"])
	second := install(t, "", first)
	require.Equal(t, made, findOne[*corev1.Secret](t, second, "minikv").Data)
	require.Equal(t, cluster, findOne[*corev1.Secret](t, second, "minikv-cluster"))
	require.Equal(t, findOne[*appsv1.StatefulSet](t, first, ""), findOne[*appsv1.StatefulSet](t, second, ""))

	changed := install(t, "{auth: {rootPassword: another-password}}", first)
	require.Equal(t, "another-password", string(findOne[*corev1.Secret](t, changed, "minikv").Data["MINIKV_ROOT_PASSWORD"]))
	require.Equal(t, cluster, findOne[*corev1.Secret](t, changed, "minikv-cluster"))
	require.NotEqual(t, findOne[*appsv1.StatefulSet](t, first, "").Spec.Template, findOne[*appsv1.StatefulSet](t, changed, "").Spec.Template, "pods start again")
}

func TestUpgradeKeepsTheClusterSecretOfTheMainSecret(t *testing.T) {
	old := findOne[*corev1.Secret](t, install(t, "", nil), "minikv")
	old.Data["MINIKV_CLUSTER_SECRET"] = []byte("the cluster secret of the installed release")
	upgraded := install(t, "", objectList{old})
	for _, name := range []string{"minikv", "minikv-cluster"} {
		require.Equal(t, old.Data["MINIKV_CLUSTER_SECRET"], findOne[*corev1.Secret](t, upgraded, name).Data["MINIKV_CLUSTER_SECRET"], name)
	}
}

func TestServiceMonitorDoesNotPublishTheMetrics(t *testing.T) {
	files, err := render("{serviceMonitor: {enabled: true}, service: {type: LoadBalancer}}", nil)
	require.NoError(t, err)
	text := fmt.Sprint(files)
	require.NotContains(t, text, "MINIKV_PUBLIC_METRICS")
	require.Contains(t, text, "credentials: {name: minikv, key: MINIKV_METRICS_TOKEN}")
}

// TestScaleOutKeepsThePodTemplate checks that adding nodes does not restart the existing pods, and
// that removing nodes requires a confirmation that they were drained.
func TestScaleOutKeepsThePodTemplate(t *testing.T) {
	three := install(t, "{replicas: 3}", nil)
	five := install(t, "{replicas: 5}", three)
	require.Equal(t, findOne[*appsv1.StatefulSet](t, three, "").Spec.Template, findOne[*appsv1.StatefulSet](t, five, "").Spec.Template)
	_, err := render("{replicas: 4}", five)
	require.ErrorContains(t, err, "node drain minikv-4")
	install(t, "{replicas: 4, scaleInTo: 4}", five)
}

// TestStorageChangeIsRefusedWithInstructions checks that the chart explains how to change the
// number or size of the disks. Kubernetes would refuse such a change with a generic message.
func TestStorageChangeIsRefusedWithInstructions(t *testing.T) {
	two := install(t, "{storage: {disks: 2}}", nil)
	for values, says := range map[string]string{
		"{storage: {disks: 3}}":            "minikv disk add",
		"{storage: {disks: 1}}":            "minikv disk drain",
		"{storage: {disks: 2, size: 1Ti}}": "data-minikv-2 data2-minikv-0",
	} {
		_, err := render(values, two)
		require.ErrorContains(t, err, says)
	}
}

func TestLint(t *testing.T) {
	for _, m := range lint.All(chartDir, nil, "default", true).Messages {
		if m.Severity > support.InfoSev {
			t.Error(m)
		}
	}
}

// TestManifest checks that deploy/kubernetes.yaml, the manifest for users without Helm, equals the
// chart rendered with its default values and an existing Secret. With -update, the test rewrites
// the file.
func TestManifest(t *testing.T) {
	const file, head = "../../../deploy/kubernetes.yaml", `# The chart in deploy/helm/minikv, rendered with its defaults. See docs/guides/containers.md.
# Written by: cd e2e/deploy/chart && go test -run TestManifest -update
`
	files, err := render("{auth: {existingSecret: minikv}}", nil)
	require.NoError(t, err)
	want := head + "---\n" + strings.Join(manifest(files), "---\n")
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(want), 0o644))
	}
	got, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, want, string(got), "go test -run TestManifest -update writes it")
}

// TestPodsHaveOneTemporaryDirectory checks the directory that repo verify needs, also with values
// that already provide it. The chart must add no emptyDir, which blocks kubectl drain.
func TestPodsHaveOneTemporaryDirectory(t *testing.T) {
	const volume = "extraVolumes: [{name: mine, persistentVolumeClaim: {claimName: mine}}]\n"
	for _, c := range []struct{ values, dir string }{
		{values: "", dir: "/data/minikv"},
		{values: "storage: {disks: 2}", dir: "/data/minikv"},
		{values: "extraEnv: [{name: TMPDIR, value: /scratch}]", dir: "/scratch"},
		{values: volume + "extraVolumeMounts: [{name: mine, mountPath: /tmp}]"},
		{values: volume + "extraVolumeMounts: [{name: mine, mountPath: /tmp/}]"},
	} {
		template := findOne[*appsv1.StatefulSet](t, install(t, c.values, nil), "").Spec.Template
		env := environment(t, template.ObjectMeta, template.Spec, func(string) *corev1.Secret { return new(corev1.Secret) })
		require.Equal(t, c.dir, env["TMPDIR"], c.values)
		require.Len(t, template.Spec.Containers[0].Env, len(env), "a variable is set twice: %s", c.values)
		for _, v := range template.Spec.Volumes {
			require.Nil(t, v.EmptyDir, c.values)
		}
	}
}

// TestIngressAsksForTrustedProxies checks that the chart trusts only the proxies that the values
// name, and warns if an ingress has none.
func TestIngressAsksForTrustedProxies(t *testing.T) {
	const ingress = "ingress: {enabled: true, hosts: [s3.example.com]}\n"
	for _, c := range []struct {
		values, trusted string
		warns           bool
	}{
		{values: ""},
		{values: ingress, warns: true},
		{values: ingress + "settings: {trusted-proxies: [192.0.2.0/28, 192.0.2.99]}", trusted: "192.0.2.0/28,192.0.2.99"},
		{values: ingress + "extraEnv: [{name: MINIKV_TRUSTED_PROXIES, value: 192.0.2.1}]", trusted: "192.0.2.1"},
	} {
		template := findOne[*appsv1.StatefulSet](t, install(t, c.values, nil), "").Spec.Template
		env := environment(t, template.ObjectMeta, template.Spec, func(string) *corev1.Secret { return new(corev1.Secret) })
		require.Equal(t, c.trusted, env["MINIKV_TRUSTED_PROXIES"], c.values)
		files, err := render(c.values, nil)
		require.NoError(t, err)
		require.Equal(t, c.warns, strings.Contains(files["NOTES.txt"], "settings.trusted-proxies"), c.values)
	}
}
