package chart

import (
	"fmt"
	"regexp"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// envReference matches a reference to another variable, $(NAME), in the value of an environment
// variable.
var envReference = regexp.MustCompile(`\$\(([A-Z0-9_]+)\)`)

// environment returns the environment that Kubernetes would give to the first container of a pod.
// It calls secret to look up a Secret by name.
func environment(t *testing.T, of metav1.ObjectMeta, spec corev1.PodSpec, secret func(name string) *corev1.Secret) map[string]string {
	t.Helper()
	env := map[string]string{}
	for _, from := range spec.Containers[0].EnvFrom {
		if from.SecretRef != nil {
			for k, v := range secret(from.SecretRef.Name).Data {
				env[k] = string(v)
			}
		}
	}
	for _, e := range spec.Containers[0].Env {
		value := envReference.ReplaceAllStringFunc(e.Value, func(r string) string { return env[r[2:len(r)-1]] })
		if from := e.ValueFrom; from != nil && from.SecretKeyRef != nil {
			value = string(secret(from.SecretKeyRef.Name).Data[from.SecretKeyRef.Key])
		} else if from != nil {
			switch path := e.ValueFrom.FieldRef.FieldPath; path {
			case "metadata.name":
				value = of.Name
			case fmt.Sprintf("metadata.labels['%s']", corev1.LabelTopologyZone):
				value = of.Labels[corev1.LabelTopologyZone]
			default:
				t.Fatalf("%s: %s", e.Name, path)
			}
		}
		env[e.Name] = value
	}
	return env
}
