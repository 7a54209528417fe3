// Package chart tests the Helm chart in deploy/helm/minikv. The untagged tests render the chart
// with Helm's engine and decode the result strictly; begin with install in render_test.go.
//
// The tests with the build tag kubernetes install the chart on a real control plane (apiserver).
// Some of them also run the pods as local processes, with a fake kubelet in an isolated network
// (lab).
package chart

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/stretchr/testify/require"
	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"
)

const chartDir = "../../../deploy/helm/minikv"

// objectList holds the objects of an earlier install, which the chart's `lookup` calls find. An
// empty list stands for a first install, or for a tool that only renders charts.
type objectList []runtime.Object

func (k objectList) GetClientFor(apiVersion, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	gv, err := schema.ParseGroupVersion(apiVersion)
	if err != nil {
		return nil, false, err
	}
	gvr, _ := meta.UnsafeGuessKindToResource(gv.WithKind(kind))
	return fake.NewSimpleDynamicClient(scheme.Scheme, k...).Resource(gvr), true, nil
}

// render renders the chart for a release named minikv, and returns the output by template name. It
// renders an upgrade if before is not nil.
func render(values string, before objectList) (map[string]string, error) {
	c, err := loader.LoadDir(chartDir)
	if err != nil {
		return nil, err
	}
	given := map[string]any{}
	if err := yaml.Unmarshal([]byte(values), &given); err != nil {
		return nil, err
	}
	release := chartutil.ReleaseOptions{Name: "minikv", Namespace: "default", Revision: 1, IsInstall: before == nil, IsUpgrade: before != nil}
	all, err := chartutil.ToRenderValues(c, given, release, chartutil.DefaultCapabilities)
	if err != nil {
		return nil, err
	}
	files, err := engine.RenderWithClientProvider(c, all, before)
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for name, text := range files {
		out[strings.TrimPrefix(name, "minikv/templates/")] = text
	}
	return out, nil
}

// manifest returns the YAML documents in the rendered files, ordered by file name.
func manifest(files map[string]string) (docs []string) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !strings.HasSuffix(name, ".yaml") {
			continue
		}
		for doc := range strings.SplitSeq(files[name], "\n---\n") {
			if strings.TrimSpace(doc) != "" {
				docs = append(docs, strings.TrimSpace(doc)+"\n")
			}
		}
	}
	return docs
}

// Register the custom resources of cert-manager and of the Prometheus Operator, which the chart can
// create.
func init() {
	utilruntime.Must(certmanager.AddToScheme(scheme.Scheme))
	utilruntime.Must(monitoring.AddToScheme(scheme.Scheme))
}

// strictDecoder decodes Kubernetes objects, and rejects unknown and duplicate fields.
var strictDecoder = serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).UniversalDeserializer()

// install renders the chart and returns the decoded objects. It does not contact an API server.
func install(t *testing.T, values string, before objectList) (objects objectList) {
	t.Helper()
	files, err := render(values, before)
	require.NoError(t, err)
	for _, doc := range manifest(files) {
		o, _, err := strictDecoder.Decode([]byte(doc), nil, nil)
		require.NoError(t, err, doc)
		m, err := meta.Accessor(o)
		require.NoError(t, err)
		m.SetNamespace("default")
		objects = append(objects, o)
	}
	return objects
}

// findOne returns the object of type T with the given name, or with any name if name is empty. It
// fails the test unless exactly one object matches.
func findOne[T runtime.Object](t *testing.T, objects objectList, name string) (found T) {
	t.Helper()
	n := 0
	for _, o := range objects {
		if x, ok := o.(T); ok {
			if m, err := meta.Accessor(o); err == nil && (name == "" || m.GetName() == name) {
				found, n = x, n+1
			}
		}
	}
	require.Equal(t, 1, n, "%s", fmt.Sprintf("%T %s", found, name))
	return found
}
