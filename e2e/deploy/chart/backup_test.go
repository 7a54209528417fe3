package chart

import (
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// mountedAt returns the volume that a pod's container has at path.
func mountedAt(t *testing.T, pod corev1.PodSpec, path string) corev1.Volume {
	t.Helper()
	for _, m := range pod.Containers[0].VolumeMounts {
		for _, v := range pod.Volumes {
			if m.MountPath == path && m.Name == v.Name {
				return v
			}
		}
	}
	t.Fatalf("nothing is mounted at %s", path)
	return corev1.Volume{}
}

func TestBackupValuesReachThePod(t *testing.T) {
	podOf := func(values string) (corev1.PodSpec, map[string]string) {
		template := findOne[*appsv1.StatefulSet](t, install(t, values, nil), "").Spec.Template
		return template.Spec, environment(t, template.ObjectMeta, template.Spec, func(name string) *corev1.Secret {
			return &corev1.Secret{Data: map[string][]byte{"accessKey": []byte(name + "-id"), "secretKey": []byte(name + "-secret")}}
		})
	}
	pod, env := podOf(`backup: {url: "https://vault.example.com/b/p", passphraseSecret: words, credentialsSecret: vault,
  caSecret: trust, every: 6h, keep: [last=3, daily=7], lock: 14d, limit: 50000000}`)
	require.Subset(t, env, map[string]string{
		"MINIKV_BACKUP_TO": "https://vault.example.com/b/p", "MINIKV_BACKUP_PASSWORD_FILE": "/backup-passphrase/passphrase",
		"MINIKV_BACKUP_ACCESS_KEY": "vault-id", "MINIKV_BACKUP_SECRET_KEY": "vault-secret", "MINIKV_BACKUP_CA": "/backup-ca/ca.crt",
		"MINIKV_BACKUP_EVERY": "6h", "MINIKV_BACKUP_KEEP": "last=3,daily=7", "MINIKV_BACKUP_LOCK": "14d", "MINIKV_BACKUP_LIMIT": "50000000",
	})
	require.Equal(t, "words", mountedAt(t, pod, "/backup-passphrase").Secret.SecretName)
	require.Equal(t, "trust", mountedAt(t, pod, "/backup-ca").Secret.SecretName)

	pod, env = podOf("backup: {existingClaim: shared, passphraseSecret: words, every: off, lock: off}")
	require.Equal(t, "shared", mountedAt(t, pod, env["MINIKV_BACKUP_TO"]).PersistentVolumeClaim.ClaimName)
	require.Equal(t, "off", env["MINIKV_BACKUP_EVERY"])
	require.NotContains(t, env, "MINIKV_BACKUP_ACCESS_KEY")

	pod, env = podOf("backup: null") // as in the reused values of an older chart
	require.Empty(t, pod.Volumes)
	require.NotContains(t, env, "MINIKV_BACKUP_TO")
}

func TestMaintenancePodsKeepTheirVolumesAndRunNoServer(t *testing.T) {
	containerOf := func(values string) corev1.Container {
		return findOne[*appsv1.StatefulSet](t, install(t, values, nil), "").Spec.Template.Spec.Containers[0]
	}
	server, idle := containerOf(allValues), containerOf(allValues+"maintenanceImage: shell:1")
	require.Equal(t, "shell:1", idle.Image)
	require.Equal(t, "sh", idle.Command[0])
	require.Nil(t, idle.LivenessProbe)
	require.Equal(t, server.Env, idle.Env)
	require.Equal(t, server.VolumeMounts, idle.VolumeMounts)
}
