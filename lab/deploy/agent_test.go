package deploy

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	core "k8s.io/api/core/v1"
)

// restartDelay stands in for the kubelet's back-off.
const restartDelay = 5 * time.Second

// agent connects the kubelet to a control plane, on behalf of every machine. It runs the pods that the scheduler has
// bound, executes their probes, restarts and terminates them as their manifests say, and publishes their names.
//
// It has no goroutine of its own: the test calls sync while it waits.
type agent struct {
	*kubelet
	api  *controlPlane
	pods map[string]*boundPod // by name
	// broken holds the names of pods whose containers cannot start.
	broken map[string]bool
	// endpoints holds the pods to which the Service for clients sends requests. Clients read it concurrently.
	endpoints atomic.Pointer[[]*pod]
}

// boundPod is a pod on a machine, with the state that a kubelet keeps about it.
type boundPod struct {
	*pod
	manifest            core.Pod
	readiness, liveness prober
	isReady             bool
	// exited is when sync noticed the end of the process, and terminated is when it sent SIGTERM.
	exited, terminated time.Time
	reported           string // the last status that was stored
}

// prober runs one probe of a container.
type prober struct {
	last     time.Time
	failures int
	passed   bool
}

// run executes the probe if it is due, and reports whether it has failed often enough.
func (r *prober) run(p *pod, probe *core.Probe) (failed bool) {
	if time.Since(r.last) >= time.Duration(probe.PeriodSeconds)*time.Second {
		r.last = time.Now()
		r.failures++
		if p.probe(probe) == nil {
			r.failures, r.passed = 0, true
		}
	}
	return r.failures >= int(probe.FailureThreshold)
}

func (p *boundPod) running() bool { return p != nil && p.process != nil && p.Running() }

// serving reports whether the pod is ready and not terminating.
func (p *boundPod) serving() bool {
	return p.running() && p.isReady && p.manifest.DeletionTimestamp == nil
}

// sync brings the processes and the control plane into agreement once.
func (a *agent) sync() {
	var list core.PodList
	check(a.t, a.api.call(http.MethodGet, podsPath, "", &list))
	for name, p := range a.pods {
		if !slices.ContainsFunc(list.Items, func(m core.Pod) bool { return m.UID == p.manifest.UID }) {
			if p.running() {
				p.Kill()
			}
			a.network.names.Delete(p.dnsName + ".")
			delete(a.pods, name)
		}
	}
	var endpoints []*pod
	for _, m := range list.Items {
		if m.Spec.NodeName == "" {
			continue
		}
		p := a.pods[m.Name]
		if p == nil {
			p = &boundPod{pod: a.create(m.Name, 0, m.Spec)}
			p.dnsName = fmt.Sprintf("%s.%s.%s.svc.cluster.local", m.Name, m.Spec.Subdomain, namespace)
			a.pods[m.Name] = p
		}
		p.manifest = m
		if m.DeletionTimestamp != nil {
			a.terminate(p)
		} else {
			a.keepRunning(p)
		}
		a.report(p)
		if p.serving() {
			endpoints = append(endpoints, p.pod)
		}
	}
	a.endpoints.Store(&endpoints)
}

// keepRunning starts or restarts the pod's container, or runs its probes.
func (a *agent) keepRunning(p *boundPod) {
	container := p.spec.Containers[0]
	if p.running() {
		if container.ReadinessProbe != nil {
			p.isReady = !p.readiness.run(p.pod, container.ReadinessProbe) && p.readiness.passed
		}
		if container.LivenessProbe != nil && p.liveness.run(p.pod, container.LivenessProbe) {
			a.t.Errorf("%s failed its liveness probe", p.name)
			p.Kill()
		}
		return
	}
	p.isReady = false
	if p.process != nil && p.exited.IsZero() {
		p.exited = time.Now()
	}
	restarts := p.spec.RestartPolicy == core.RestartPolicyAlways && time.Since(p.exited) > restartDelay
	if !a.broken[p.name] && (p.process == nil || restarts) {
		p.exited, p.readiness, p.liveness = time.Time{}, prober{}, prober{}
		a.start(p.pod)
		a.publish(p.pod)
		a.t.Logf("%s starts on %s with %s", p.name, p.manifest.Spec.NodeName, container.Image)
	}
}

// terminate sends SIGTERM, then SIGKILL when the grace period ends, and deletes the pod once its process has exited.
func (a *agent) terminate(p *boundPod) {
	switch {
	case !p.running():
		p.isReady = false
		a.report(p)
		options := fmt.Sprintf(`{"gracePeriodSeconds":0,"preconditions":{"uid":%q}}`, p.manifest.UID)
		a.checkUnlessGone(a.api.call(http.MethodDelete, podsPath+"/"+p.name, options, nil))
	case p.terminated.IsZero():
		a.t.Logf("%s receives SIGTERM", p.name)
		p.terminated = time.Now()
		_ = p.Signal(syscall.SIGTERM) // it may have exited
	case time.Now().After(p.manifest.DeletionTimestamp.Time):
		p.Kill()
	}
}

// report stores the pod's phase and readiness if they have changed.
func (a *agent) report(p *boundPod) {
	phase := core.PodRunning
	switch {
	case p.process == nil:
		phase = core.PodPending
	case p.running() || p.spec.RestartPolicy == core.RestartPolicyAlways:
	case p.Err() == nil:
		phase = core.PodSucceeded
	default:
		phase = core.PodFailed
	}
	ready := map[bool]core.ConditionStatus{true: core.ConditionTrue, false: core.ConditionFalse}[p.isReady]
	if status := fmt.Sprint(phase, ready); status != p.reported {
		p.reported = status
		patch := fmt.Sprintf(`{"metadata":{"uid":%q},"status":{"phase":%q,
			"conditions":[{"type":"Ready","status":%q,"lastTransitionTime":%q}]}}`,
			p.manifest.UID, phase, ready, time.Now().UTC().Format(time.RFC3339))
		a.checkUnlessGone(a.api.call(http.MethodPatch, podsPath+"/"+p.name+"/status", patch, nil))
	}
}

// checkUnlessGone fails the test on an error, unless the pod has been deleted or replaced meanwhile.
func (a *agent) checkUnlessGone(err error) {
	a.t.Helper()
	s, ok := errors.AsType[*statusError](err)
	if ok && (s.code == http.StatusNotFound || strings.Contains(strings.ToLower(s.body), "uid")) {
		return
	}
	check(a.t, err)
}
