//go:build kubernetes

package chart

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v3/pkg/action"
	"helm.sh/helm/v3/pkg/chart/loader"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"
)

// namespace is the namespace in which the tests install releases. It enforces the "restricted" Pod
// Security Standard.
const namespace = "shop"

// apiserver is a Kubernetes control plane without real nodes: etcd, kube-apiserver and
// kube-controller-manager, run as child processes of the test.
type apiserver struct {
	*kubernetes.Clientset
	t        *testing.T
	dir, URL string
	// ca and config are the paths of the API server's CA certificate and of an administrator's
	// kubeconfig.
	ca, config string
	helm       *action.Configuration
	mu         sync.Mutex // guards warnings
	warnings   []string
}

func newAPIServer(t *testing.T) *apiserver {
	t.Helper()
	for _, program := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kubectl"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Fatalf("%v; conda-forge has it: micromamba create -p DIR -c conda-forge etcd kubernetes-server kubernetes-client", err)
		}
	}
	a := &apiserver{t: t, dir: t.TempDir()}
	a.ca, a.config = a.dir+"/apiserver.crt", a.dir+"/config"
	store, peers, api := freePort(t), freePort(t), freePort(t)
	a.URL = "https://" + api
	a.write("config", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: c,
clusters: [{name: c, cluster: {server: %q, certificate-authority: %q}}], users: [{name: u, user: {token: test}}],
contexts: [{name: c, context: {cluster: c, user: u, namespace: %s}}]}`, a.URL, a.ca, namespace))
	a.write("tokens", `test,admin,1,"system:masters"`)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	a.write("key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))

	a.start("etcd", "--data-dir="+a.dir+"/etcd", "--unsafe-no-fsync", "--log-level=error",
		"--listen-client-urls=http://"+store, "--advertise-client-urls=http://"+store,
		"--listen-peer-urls=http://"+peers, "--initial-advertise-peer-urls=http://"+peers, "--initial-cluster=default=http://"+peers)
	_, port, _ := net.SplitHostPort(api)
	a.start("kube-apiserver", "--etcd-servers=http://"+store, "--cert-dir="+a.dir, "--token-auth-file="+a.dir+"/tokens",
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+port, "--endpoint-reconciler-type=none",
		"--authorization-mode=RBAC", "--service-account-issuer="+a.URL,
		"--feature-gates=PodTopologyLabelsAdmission=true", // enabled by default since Kubernetes 1.35
		"--service-account-key-file="+a.dir+"/key", "--service-account-signing-key-file="+a.dir+"/key")
	a.eventually("the API answers", func() error {
		config, err := clientcmd.BuildConfigFromFlags("", a.config)
		if err != nil {
			return err
		}
		config.QPS = -1
		if a.Clientset, err = kubernetes.NewForConfig(config); err != nil {
			return err
		}
		_, err = a.Discovery().RESTClient().Get().AbsPath("/readyz").DoRaw(t.Context())
		return err
	})
	// Disable the controllers that evict pods from unhealthy nodes, because no real kubelet reports
	// the health of the test's nodes.
	a.start("kube-controller-manager", "--kubeconfig="+a.config, "--leader-elect=false", "--secure-port=0",
		"--root-ca-file="+a.ca, "--service-account-private-key-file="+a.dir+"/key",
		"--controllers=*,-node-lifecycle-controller,-taint-eviction-controller,-pod-garbage-collector-controller")

	a.kubectl("create", "namespace", namespace)
	a.kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted", "pod-security.kubernetes.io/warn=restricted")
	a.eventually("the namespace has its service account", func() error {
		_, err := a.tryKubectl("get", "serviceaccount", "default")
		return err
	})
	flags := genericclioptions.NewConfigFlags(false).WithWrapConfigFn(func(c *rest.Config) *rest.Config {
		c.WarningHandler, c.QPS = a, -1
		return c
	})
	*flags.KubeConfig, *flags.Namespace = a.config, namespace
	a.helm = new(action.Configuration)
	require.NoError(t, a.helm.Init(flags, namespace, "", func(string, ...any) {}))
	return a
}

func freePort(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().String()
}

func (a *apiserver) write(name, text string) {
	require.NoError(a.t, os.WriteFile(filepath.Join(a.dir, name), []byte(text), 0o600))
}

// start runs a program until the test ends, and logs the end of its output if the test has failed.
func (a *apiserver) start(program string, args ...string) {
	var log syncBuffer
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = &log, &log
	require.NoError(a.t, cmd.Start())
	a.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if a.t.Failed() {
			text := log.String()
			a.t.Logf("log of %s:\n%s", program, text[max(0, len(text)-3000):])
		}
	})
}

func (a *apiserver) environ() []string {
	return append(os.Environ(), "KUBECONFIG="+a.config, "KUBECACHEDIR="+a.dir+"/cache")
}

func (a *apiserver) tryKubectl(args ...string) (string, error) {
	cmd := exec.Command("kubectl", args...)
	cmd.Env = a.environ()
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("kubectl %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// kubectl runs kubectl and returns its output. It fails the test on an error or on a warning from
// the API server.
func (a *apiserver) kubectl(args ...string) string {
	a.t.Helper()
	out, err := a.tryKubectl(args...)
	require.NoError(a.t, err)
	require.NotContains(a.t, out, "Warning:")
	return out
}

// HandleWarningHeader implements rest.WarningHandler.
func (a *apiserver) HandleWarningHeader(_ int, _, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.warnings = append(a.warnings, text)
}

// upgrade does the equivalent of `helm upgrade --install` with the given YAML values. It fails the
// test if the API server has sent a warning.
func (a *apiserver) upgrade(values string) error {
	c, err := loader.LoadDir(chartDir)
	require.NoError(a.t, err)
	given := map[string]any{}
	require.NoError(a.t, yaml.Unmarshal([]byte(values), &given))
	if releases, _ := a.helm.Releases.History("minikv"); len(releases) > 0 {
		u := action.NewUpgrade(a.helm)
		u.Namespace, u.ResetValues = namespace, true
		_, err = u.Run("minikv", c, given)
	} else {
		i := action.NewInstall(a.helm)
		i.ReleaseName, i.Namespace = "minikv", namespace
		_, err = i.Run(c, given)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	require.Empty(a.t, a.warnings, "of the API, about %s", values)
	return err
}

func (a *apiserver) eventually(what string, ok func() error) { eventually(a.t, what, ok) }

// eventually retries ok until it returns nil, and fails the test after two minutes.
func eventually(t *testing.T, what string, ok func() error) {
	t.Helper()
	var err error
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if err = ok(); err == nil {
			return
		}
	}
	t.Fatalf("%s: %v", what, err)
}
