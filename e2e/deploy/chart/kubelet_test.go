//go:build kubernetes

package chart

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// kubelet is a fake kubelet that runs the API server's pods as local processes and reports their
// status. It also acts as the scheduler and as the Service's load balancer.
type kubelet struct {
	*lab
	api  *apiserver
	logs map[string]*syncBuffer

	mu             sync.Mutex // guards the fields below
	pods           map[string]*managedPod
	readyAddresses []string // the pod addresses to which the Service sends requests
}

// managedPod is a pod that the kubelet runs, with the state of its readiness probe.
type managedPod struct {
	*pod
	ready, terminating, killed bool
	probeFailures              int32
	lastProbe                  time.Time
}

const (
	machines = 3 // the number of Kubernetes nodes, each in its own zone
	// endpointsInterval is how often the simulated load balancer polls the Service's endpoints.
	endpointsInterval = 2 * time.Second
)

func newKubelet(l *lab) *kubelet {
	k := &kubelet{lab: l, api: newAPIServer(l.t), pods: map[string]*managedPod{}, logs: map[string]*syncBuffer{}}
	for i := range machines {
		_, err := k.api.CoreV1().Nodes().Create(l.t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{
			Name: fmt.Sprint("machine-", i), Labels: map[string]string{corev1.LabelTopologyZone: fmt.Sprint("zone-", i)},
		}}, metav1.CreateOptions{})
		require.NoError(l.t, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var loops sync.WaitGroup
	loops.Go(func() { k.watchPods(ctx) })
	loops.Go(func() { k.watchEndpoints(ctx) })
	l.t.Cleanup(func() {
		stop()
		loops.Wait()
		for _, p := range k.pods {
			p.kill()
		}
		for name, log := range k.logs {
			if l.t.Failed() {
				text := log.String()
				l.t.Logf("log of %s:\n%s", name, text[max(0, len(text)-6000):])
			}
		}
	})
	return k
}

func (k *kubelet) watchPods(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		list, err := k.api.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
		if err != nil {
			continue
		}
		for i := range list.Items {
			k.syncPod(ctx, &list.Items[i])
		}
	}
}

// syncPod takes the next step in the life of a pod: it schedules, starts, stops or probes the pod,
// and reports its readiness. A failed binding or status update is retried on the next call.
func (k *kubelet) syncPod(ctx context.Context, o *corev1.Pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	pods, p := k.api.CoreV1().Pods(namespace), k.pods[o.Name]
	switch {
	case o.Spec.NodeName == "":
		ordinal, err := strconv.Atoi(o.Name[strings.LastIndex(o.Name, "-")+1:])
		assert.NoError(k.t, err)
		_ = pods.Bind(ctx, &corev1.Binding{
			ObjectMeta: metav1.ObjectMeta{Name: o.Name},
			Target:     corev1.ObjectReference{Kind: "Node", Name: fmt.Sprint("machine-", ordinal%machines)},
		}, metav1.CreateOptions{})
		return
	case p == nil && strings.HasSuffix(o.Spec.Containers[0].Image, ":missing"): // the image cannot be pulled
		if o.DeletionTimestamp != nil {
			assert.NoError(k.t, pods.Delete(ctx, o.Name, *metav1.NewDeleteOptions(0)))
		}
		return
	case p == nil:
		k.startPod(o)
		return
	case o.DeletionTimestamp != nil && !p.terminating:
		p.terminating = true
		assert.NoError(k.t, p.cmd.Process.Signal(syscall.SIGTERM))
	case p.terminating && p.exited():
		k.disconnect(o.Name)
		delete(k.pods, o.Name)
		assert.NoError(k.t, pods.Delete(ctx, o.Name, *metav1.NewDeleteOptions(0)))
		return
	case p.terminating && time.Now().After(o.DeletionTimestamp.Time):
		k.t.Errorf("%s did not end within its grace period", o.Name)
		p.kill()
	case p.exited() && !p.killed:
		k.t.Errorf("%s has ended", o.Name) // a pod must not exit unless it is stopped
		p.killed = true
	}
	k.probe(o, p)
	for _, c := range o.Status.Conditions {
		if c.Type == corev1.PodReady && (c.Status == corev1.ConditionTrue) == p.ready {
			return
		}
	}
	ready := corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: metav1.Now()}
	if p.ready {
		ready.Status = corev1.ConditionTrue
	}
	o.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: p.address, Conditions: []corev1.PodCondition{ready}}
	_, _ = pods.UpdateStatus(ctx, o, metav1.UpdateOptions{})
}

// startPod starts the process of a pod, with a new address and the pod's existing claims. The
// caller must hold k.mu.
func (k *kubelet) startPod(o *corev1.Pod) {
	p := &managedPod{pod: &pod{name: o.Name, address: k.connect(o.Name), ended: make(chan struct{})}}
	secret := func(name string) *corev1.Secret {
		s, err := k.api.CoreV1().Secrets(namespace).Get(context.Background(), name, metav1.GetOptions{})
		require.NoError(k.t, err)
		return s
	}
	p.env = environment(k.t, o.ObjectMeta, o.Spec, secret)
	for _, m := range o.Spec.Containers[0].VolumeMounts {
		switch v := mountedAt(k.t, o.Spec, m.MountPath); {
		case m.SubPath != "":
			k.mountClaim(o.Name, m.MountPath)
		case v.Name == "backup":
			k.mountShared(o.Name, m.MountPath, v.PersistentVolumeClaim.ClaimName)
		case v.Secret != nil:
			dir := k.rootDir(o.Name) + m.MountPath
			require.NoError(k.t, os.MkdirAll(dir, 0o755))
			for _, item := range v.Secret.Items {
				require.NoError(k.t, os.WriteFile(dir+"/"+item.Path, secret(v.Secret.SecretName).Data[item.Key], 0o644))
			}
		}
	}
	k.pods[o.Name] = p
	names := map[string]string{}
	for _, x := range k.pods {
		names[x.name+"."+o.Spec.Subdomain] = x.address
	}
	k.writeHosts(names)
	if k.logs[o.Name] == nil {
		k.logs[o.Name] = &syncBuffer{}
	}
	p.cmd = k.command(p.pod, o.Spec.Containers[0].Args...)
	if c := o.Spec.Containers[0].Command; len(c) > 0 { // the pod's root directory has no shell
		p.cmd = exec.Command(c[0], c[1:]...)
		p.cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID} // its children end with it
	}
	p.cmd.Stdout, p.cmd.Stderr = k.logs[o.Name], k.logs[o.Name]
	require.NoError(k.t, k.start(o.Name, p.cmd))
	go func() {
		_ = p.cmd.Wait()
		close(p.ended)
	}()
}

var prober = &http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

// probe runs the pod's readiness probe if the probe's period has elapsed.
func (k *kubelet) probe(o *corev1.Pod, p *managedPod) {
	probe := o.Spec.Containers[0].ReadinessProbe
	if probe == nil {
		p.ready = true
		return
	}
	if time.Since(p.lastProbe) < time.Duration(probe.PeriodSeconds)*time.Second {
		return
	}
	p.lastProbe = time.Now()
	r, err := prober.Get("http://" + p.address + ":5000" + probe.HTTPGet.Path)
	if err == nil {
		r.Body.Close()
	}
	if err == nil && r.StatusCode == http.StatusOK {
		p.ready, p.probeFailures = true, 0
	} else if p.probeFailures++; p.probeFailures >= probe.FailureThreshold {
		p.ready = false
	}
}

// watchEndpoints polls the Service's ready endpoints into k.readyAddresses, which therefore lags
// behind the pods as a real load balancer does.
func (k *kubelet) watchEndpoints(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(endpointsInterval) {
		list, err := k.api.DiscoveryV1().EndpointSlices(namespace).List(ctx, metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=minikv"})
		if err != nil {
			continue
		}
		var all []string
		for _, slice := range list.Items {
			for _, e := range slice.Endpoints {
				if *e.Conditions.Ready {
					all = append(all, e.Addresses...)
				}
			}
		}
		k.mu.Lock()
		k.readyAddresses = all
		k.mu.Unlock()
	}
}

func (k *kubelet) endpoints() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.readyAddresses
}

// awaitEndpoints waits until the load balancer sends requests to exactly the given number of pods.
func (k *kubelet) awaitEndpoints(pods int) {
	k.t.Helper()
	eventually(k.t, "balancers know the pods", func() error {
		if n := len(k.endpoints()); n != pods {
			return fmt.Errorf("%d, not %d", n, pods)
		}
		return nil
	})
}

func (k *kubelet) pod(name string) *managedPod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.pods[name]
}

// exec runs minikv with args in the first pod, like `kubectl exec minikv-0`, and returns its
// output.
func (k *kubelet) exec(args ...string) (string, error) {
	p := k.pod("minikv-0")
	if p == nil {
		return "", fmt.Errorf("minikv-0 is not there")
	}
	var out syncBuffer
	cmd := k.command(p.pod, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	err := k.start(p.name, cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		err = fmt.Errorf("%w: %s", err, &out)
	}
	return out.String(), err
}

// release installs or upgrades the chart with baseValues and values, and waits for the rollout to
// finish.
func (k *kubelet) release(values string) {
	k.t.Helper()
	require.NoError(k.t, k.api.upgrade(baseValues+values))
	k.awaitRollout()
}

func (k *kubelet) awaitRollout() {
	k.t.Helper()
	k.api.kubectl("rollout", "status", "statefulset/minikv", "--timeout=5m")
	k.t.Log(time.Now().UTC().Format(time.TimeOnly), "all pods are as they shall be")
}
