package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const nodeDomain = "db-nodes." + namespace + ".svc.cluster.local"

// TestKubernetes operates one release on a real control plane, which decides when pods start and stop. Clients update
// patients throughout, and fail the test if an acknowledged write is lost. The test also fails if the pods that are
// running ever lack the majority of a shard with three voters, or if two nodes share a machine.
func TestKubernetes(t *testing.T) {
	needTools(t, "helm", "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
	isolate(t, func() string { return programPath(t) }, func(program string) {
		o := newOperator(t, program)
		step := func(name string, run func()) {
			began, before := time.Now(), o.writes[0].Load()
			run()
			if t.Failed() {
				t.Fatalf("%s failed", name)
			}
			t.Logf("== %s: %.0f s, %d writes", name, time.Since(began).Seconds(), o.writes[0].Load()-before)
		}
		step("install one node", o.install)
		stopClients := o.startClients()
		defer stopClients()
		for _, s := range []struct {
			name string
			run  func()
		}{
			{"grow to three while the first is down", o.growToThree},
			{"grow to five", o.growToFive},
			{"upgrade", o.upgrade},
			{"upgrade with a pod down", o.upgradeWithAPodDown},
			{"drain a machine", o.drainMachine},
			{"shrink to three", o.shrink},
		} {
			step(s.name, func() { s.run(); o.awaitWrites() })
		}
		stopClients()
		step("read everything", func() { o.readEverything(3) })
		step("restore from a backup", o.restore)
	})
}

// operator drives the release with Helm and the program's admin commands.
type operator struct {
	traffic
	agent *agent
	api   *controlPlane
	certs string
	admin *http.Client
	// voters holds the voters of each shard according to the last status, which was requested at polled.
	voters [][]string
	polled time.Time
}

func newOperator(t *testing.T, program string) *operator {
	k := &kubelet{t: t, network: newLocalNetworks(t, 1), program: program, dir: "/run", secrets: map[string][]string{}}
	useNetworkDNS(t)
	api := startControlPlane(t, "/run/kubernetes")
	o := &operator{traffic: traffic{t: t}, api: api, certs: "/run/certs"}
	o.agent = &agent{kubelet: k, api: api, pods: map[string]*boundPod{}, broken: map[string]bool{}}
	for i := range 3 {
		api.addMachine(fmt.Sprint("machine-", i))
	}
	for i := range 8 {
		api.addVolume(fmt.Sprint("disk-", i), "ReadWriteOnce")
	}
	api.addVolume("share", "ReadWriteMany")
	api.must(http.MethodPost, "/api/v1/namespaces/"+namespace+"/persistentvolumeclaims",
		`{"metadata":{"name":"archive"},"spec":{"accessModes":["ReadWriteMany"],"resources":{"requests":{"storage":"1Gi"}}}}`)
	o.mount("db-certs", "nodes-ca.pem", "clients-ca.pem", "operators-ca.pem", "gossip.keys")
	o.mount("db-operator", "clients-ca.pem", "operator.pem", "operator.key")
	o.certify("db-0")
	o.client, o.admin = clientAs(t, o.certs, "gateway"), clientAs(t, o.certs, "operator")
	o.client.Timeout, o.admin.Timeout = 10*time.Second, 5*time.Second
	return o
}

func (o *operator) mount(secret string, files ...string) {
	for _, file := range files {
		o.agent.secrets[secret] = append(o.agent.secrets[secret], o.certs+"/"+file)
	}
}

// certify adds trial certificates for nodes to the release's Secret.
func (o *operator) certify(nodes ...string) {
	run(o.t, o.agent.program, "certs", "dev", "--operators", "--out", o.certs, "--host", "*."+nodeDomain,
		"--nodes", strings.Join(nodes, ","))
	for _, node := range nodes {
		o.mount("db-certs", node+".pem", node+".key", node+"-server.pem", node+"-server.key")
	}
}

// await runs the pods and checks the invariants until try returns nil.
func (o *operator) await(description string, try func() error) {
	o.t.Helper()
	eventuallyWithin(o.t, 2*hangTimeout, description, func() error {
		o.agent.sync()
		o.checkMajorities()
		o.checkMachines()
		return try()
	})
}

func (o *operator) checkMajorities() {
	for _, voters := range o.voters {
		running := slices.DeleteFunc(slices.Clone(voters), func(node string) bool { return !o.agent.pods[node].running() })
		if len(voters) >= 3 && len(running) <= len(voters)/2 {
			o.t.Fatalf("a shard has lost its majority: of %v, only %v run", voters, running)
		}
	}
	serving := *o.agent.endpoints.Load()
	if len(serving) == 0 || time.Since(o.polled) < time.Second {
		return
	}
	o.polled = time.Now()
	var status struct {
		Shards []struct {
			Replicas []struct{ Node, Role string }
		}
	}
	_, body, err := send(o.admin, http.MethodGet, "https://"+serving[0].address("admin")+"/cluster/v1/status", "")
	if err != nil {
		return // the next poll uses whichever pod serves then
	}
	check(o.t, json.Unmarshal([]byte(body), &status))
	o.voters = make([][]string, len(status.Shards))
	for i, s := range status.Shards {
		for _, r := range s.Replicas {
			if r.Role == "voter" {
				o.voters[i] = append(o.voters[i], r.Node)
			}
		}
	}
}

func (o *operator) checkMachines() {
	nodeOn := map[string]string{}
	for name, p := range o.agent.pods {
		machine := p.manifest.Spec.NodeName
		if p.spec.Subdomain != "" && p.running() {
			if nodeOn[machine] != "" {
				o.t.Fatalf("%s and %s share %s", name, nodeOn[machine], machine)
			}
			nodeOn[machine] = name
		}
	}
}

// command runs a program while the pods keep running, and returns its output.
func (o *operator) command(args ...string) (string, error) {
	o.t.Helper()
	p := start(o.t, strings.Join(args, " "), args...)
	o.await(strings.Join(args, " ")+" exits", func() error {
		select {
		case <-p.Done():
			return nil
		default:
			return errors.New(p.output())
		}
	})
	if p.Err() != nil {
		return p.output(), fmt.Errorf("%s: %w\n%s", p.Args(), p.Err(), p.output())
	}
	return p.output(), nil
}

// vertebra runs an admin command through the first two nodes. It must succeed.
func (o *operator) vertebra(args ...string) string {
	o.t.Helper()
	flags := []string{"--admin", "db-0." + nodeDomain + ":7070,db-1." + nodeDomain + ":7070", "--certs", o.certs}
	out, err := o.command(slices.Concat([]string{o.agent.program}, args, flags)...)
	check(o.t, err)
	return out
}

func (o *operator) helm(flags ...string) (string, error) {
	o.t.Helper()
	dir, err := os.Getwd()
	check(o.t, err)
	return o.command(append([]string{"env", "HOME=/run/helm", "helm", "--kubeconfig", o.api.kubeconfig,
		"upgrade", "--install", "--reuse-values", "db", dir + "/" + chart}, flags...)...)
}

// set upgrades the release with values that the chart must accept.
func (o *operator) set(values string) {
	o.t.Helper()
	_, err := o.helm("--set", values)
	check(o.t, err)
}

// rejects checks that the chart rejects values for a reason, and returns the confirmation that it suggests, if any.
func (o *operator) rejects(values, reason string) (confirmation string) {
	o.t.Helper()
	out, err := o.helm("--set", values)
	if err == nil || !strings.Contains(out, reason) {
		o.t.Fatalf("%s: want an error about %q, got %v\n%s", values, reason, err, out)
	}
	return regexp.MustCompile(`confirm\.\w+=\d+`).FindString(out)
}

// awaitRollout waits until the StatefulSet has exactly that many pods, all updated and serving.
func (o *operator) awaitRollout(nodes int) {
	o.t.Helper()
	o.await("the rollout ends", func() error {
		var set struct {
			Metadata struct{ Generation int }
			Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, ReadyReplicas int }
		}
		check(o.t, o.api.call(http.MethodGet, "/apis/apps/v1/namespaces/"+namespace+"/statefulsets/db", "", &set))
		s, serving := set.Status, len(*o.agent.endpoints.Load())
		if s.ObservedGeneration != set.Metadata.Generation ||
			[4]int{s.Replicas, s.UpdatedReplicas, s.ReadyReplicas, serving} != [4]int{nodes, nodes, nodes, nodes} {
			return fmt.Errorf("%+v, and %d pods serve", set, serving)
		}
		return nil
	})
}

// awaitLog waits until one of the pods has logged a text, and returns that pod.
func (o *operator) awaitLog(text string, names ...string) (found *boundPod) {
	o.t.Helper()
	o.await(fmt.Sprintf("one of %v logs %q", names, text), func() error {
		for _, name := range names {
			if found = o.agent.pods[name]; found.running() && strings.Contains(found.output(), text) {
				return nil
			}
		}
		return errors.New("none has")
	})
	return found
}

func (o *operator) awaitPending(name string) {
	o.t.Helper()
	o.await(name+" cannot be scheduled", func() error {
		var p struct {
			Status struct{ Conditions []struct{ Reason string } }
		}
		err := o.api.call(http.MethodGet, podsPath+"/"+name, "", &p)
		if err == nil && !strings.Contains(fmt.Sprint(p), "Unschedulable") {
			err = fmt.Errorf("%+v", p)
		}
		return err
	})
}

// crash kills a pod's process, and keeps it from starting until repair is called.
func (o *operator) crash(name string) (repair func()) {
	o.agent.broken[name] = true
	o.agent.pods[name].Kill()
	o.agent.sync()
	return func() { delete(o.agent.broken, name) }
}

// startClients starts a client for each patient. It uses the Service's endpoints in turn, and retries after any error.
func (o *operator) startClients() (stop func()) {
	ctx, cancel := context.WithCancel(o.t.Context())
	var clients sync.WaitGroup
	for turn, of := range o.patients {
		clients.Go(func() {
			for ctx.Err() == nil {
				turn++
				if serving := *o.agent.endpoints.Load(); len(serving) > 0 {
					if err := o.update(serving[turn%len(serving)], of); err != nil && strings.Contains(err.Error(), "404 Not Found") {
						o.t.Errorf("a ready node lacks a patient: %v", err)
					}
				}
				time.Sleep(300 * time.Millisecond)
			}
		})
	}
	return func() { cancel(); clients.Wait() }
}

// awaitWrites waits until the clients have made several more writes each.
func (o *operator) awaitWrites() {
	o.t.Helper()
	want := o.writes[0].Load() + int64(5*len(o.patients))
	o.await("writes are acknowledged", func() error {
		if missing := want - o.writes[0].Load(); missing > 0 {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})
}

func (o *operator) add(nodes ...string) {
	for _, node := range nodes {
		o.vertebra("cluster", "add", node, "--wait")
	}
	o.vertebra("cluster", "status", "--watch")
	o.polled = time.Time{}
	o.await("every shard has three voters", func() error {
		if len(o.voters) == 0 || slices.ContainsFunc(o.voters, func(voters []string) bool { return len(voters) != 3 }) {
			return fmt.Errorf("%v", o.voters)
		}
		return nil
	})
}

func (o *operator) install() {
	dir, err := os.Getwd()
	check(o.t, err)
	_, err = o.helm("--values", dir+"/testdata/kubernetes.yaml")
	check(o.t, err)
	o.awaitRollout(1)
	file := o.t.TempDir() + "/patients.ndjson"
	for _, number := range writePatients(o.t, file, 16) {
		o.patients = append(o.patients, &patient{number: number, version: 1})
	}
	run(o.t, o.agent.program, "load", file, "--grpc", "db-0."+nodeDomain+":9090", "--certs", o.certs, "--application=test")
}

func (o *operator) growToThree() {
	o.awaitWrites()
	repair := o.crash("db-0")
	o.certify("db-1", "db-2")
	o.set("nodes=3")
	o.awaitLog("the node is not in a cluster yet", "db-1")
	o.awaitLog("the node is not in a cluster yet", "db-2")
	repair()
	o.awaitRollout(3)
	o.add("db-1", "db-2")
}

func (o *operator) growToFive() {
	o.certify("db-3", "db-4")
	o.set("nodes=5")
	o.awaitPending("db-3")
	o.api.addMachine("machine-3")
	o.api.addMachine("machine-4")
	o.awaitRollout(5)
	o.add("db-3", "db-4")
}

// upgrade also turns backups on, so Helm waits for its hook during the rollout.
func (o *operator) upgrade() {
	o.rejects("storage.size=200Gi", "Larger volumes")
	o.set("image.tag=v2,backup.archive=/archive")
	o.awaitRollout(5)
}

// upgradeWithAPodDown overrides the chart's check, which has the same effect as a pod that fails during a rollout.
func (o *operator) upgradeWithAPodDown() {
	repair := o.crash("db-0")
	confirmation := o.rejects("image.tag=v3", "these pods are not ready: db-0;")
	o.await("the disruption budget is used up", func() error {
		var budget struct {
			Status struct{ DisruptionsAllowed int }
		}
		err := o.api.call(http.MethodGet, "/apis/policy/v1/namespaces/"+namespace+"/poddisruptionbudgets/db", "", &budget)
		if err == nil && budget.Status.DisruptionsAllowed > 0 {
			err = errors.New("it allows an eviction")
		}
		return err
	})
	if s, ok := errors.AsType[*statusError](o.api.evict("db-4")); !ok || s.code != http.StatusTooManyRequests {
		o.t.Fatalf("evicting a second pod: %v", s)
	}
	o.set("image.tag=v3," + confirmation)
	needed := o.awaitLog("not stopping yet", "db-1", "db-2", "db-3", "db-4")
	for since := time.Now(); time.Since(since) < 10*time.Second; { // several times its drain period
		o.awaitWrites()
	}
	if !needed.running() {
		o.t.Fatalf("%s has stopped", needed.name)
	}
	repair()
	o.awaitRollout(5)
}

func (o *operator) drainMachine() {
	o.api.must(http.MethodPatch, "/api/v1/nodes/"+o.agent.pods["db-2"].manifest.Spec.NodeName,
		`{"spec":{"unschedulable":true,"taints":[{"key":"node.kubernetes.io/unschedulable","effect":"NoSchedule"}]}}`)
	o.await("db-2 is evicted", func() error { return o.api.evict("db-2") })
	o.awaitPending("db-2")
	o.awaitWrites()
	o.api.addMachine("machine-5")
	o.awaitRollout(5)
}

func (o *operator) shrink() {
	confirmation := o.rejects("nodes=3", "stops 2 pods at once")
	for _, node := range []string{"db-4", "db-3"} {
		o.vertebra("cluster", "drain", node, "--wait")
		o.vertebra("cluster", "remove", node)
	}
	o.set("nodes=3," + confirmation)
	o.awaitRollout(3)
	o.rejects("nodes=1", "stops 2 pods at once") // the confirmation was for one upgrade
}

func (o *operator) readEverything(nodes int) {
	o.awaitRollout(nodes)
	for _, p := range *o.agent.endpoints.Load() {
		o.await(p.name+" serves every patient", func() error { return o.forAll(p, o.read) })
	}
	o.vertebra("cluster", "check")
}

// restore follows the manual: it stops the nodes, deletes their volumes, and restores the archive into new ones.
func (o *operator) restore() {
	o.vertebra("backup", "create", "/archive")
	o.voters, o.polled = nil, time.Now().Add(time.Hour) // all nodes stop on purpose
	// awaitJobs waits until that many pods with the given subcommand have succeeded.
	awaitJobs := func(count int, command string) {
		var outputs []string
		o.await("the Jobs have succeeded, and no node runs", func() error {
			outputs = nil
			for name, p := range o.agent.pods {
				if p.spec.Subdomain != "" {
					return errors.New(name + " exists")
				}
				if p.process != nil && !p.running() && p.Err() == nil && slices.Contains(p.spec.Containers[0].Args, command) {
					outputs = append(outputs, p.output())
				}
			}
			if len(outputs) < count {
				return fmt.Errorf("only %d have", len(outputs))
			}
			return nil
		})
		o.t.Log(outputs)
	}
	o.set("offline.args={recover,--data=/data/node}")
	o.api.must(http.MethodDelete, podsPath+"?labelSelector=app.kubernetes.io/component=node", `{"gracePeriodSeconds":20}`)
	awaitJobs(1, "recover")
	o.api.must(http.MethodDelete, "/apis/batch/v1/namespaces/"+namespace+"/jobs", `{"propagationPolicy":"Background"}`)
	for i := range 3 {
		claim := fmt.Sprint("data-db-", i)
		path := "/api/v1/namespaces/" + namespace + "/persistentvolumeclaims/" + claim
		o.api.must(http.MethodDelete, path, "")
		o.await(claim+" is gone", func() error {
			if o.api.call(http.MethodGet, path, "", nil) == nil {
				return errors.New("it exists")
			}
			return nil
		})
		check(o.t, os.RemoveAll("/run/claims/"+claim+"/node"))
	}
	_, err := o.helm("--set-json", "offline.args=[]", "--set", "restore.archive=/archive")
	check(o.t, err)
	awaitJobs(3, "restore")
	o.set("restore.archive=,backup.archive=")
	o.readEverything(3)
}
