package deploy

import (
	"errors"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

const (
	chart      = repository + "/docs/deploy/helm"
	namespace  = "health"
	everything = "--values=testdata/everything.yaml"
)

// release holds the manifests that the chart renders.
type release struct {
	nodes          apps.StatefulSet
	clients, peers core.Service
	budget         policy.PodDisruptionBudget
	backup         batch.Job
	generators     []batch.Job
	restores       []batch.Job
	custom         map[string][]map[string]any // the specs of custom resources, by kind
}

// decodeStrictly decodes as the API server does: unknown, repeated and wrongly capitalised fields are errors.
func decodeStrictly(document string, into any) error {
	text, err := yaml.YAMLToJSONStrict([]byte(document))
	if err != nil {
		return err
	}
	violations, err := json.UnmarshalStrict(text, into)
	return errors.Join(append(violations, err)...)
}

func render(t *testing.T, name string, flags ...string) *release {
	t.Helper()
	needTools(t, "helm")
	r := &release{custom: map[string][]map[string]any{}}
	out := run(t, append([]string{"helm", "template", name, chart, "--namespace", namespace}, flags...)...)
	for document := range strings.SplitSeq(out, "\n---\n") {
		var object struct {
			APIVersion, Kind string
			Spec             map[string]any
		}
		check(t, yaml.Unmarshal([]byte(document), &object))
		var into any = new(any)
		switch object.APIVersion + " " + object.Kind {
		case "apps/v1 StatefulSet":
			into = &r.nodes
		case "v1 Service":
			into = &r.clients
			if object.Spec["clusterIP"] == core.ClusterIPNone {
				into = &r.peers
			}
		case "v1 PersistentVolumeClaim":
			into = new(core.PersistentVolumeClaim)
		case "policy/v1 PodDisruptionBudget":
			into = &r.budget
		case "batch/v1 Job":
			into = &r.backup
			if strings.Contains(document, "vertebra/generator") {
				r.generators = append(r.generators, batch.Job{})
				into = &r.generators[len(r.generators)-1]
			} else if strings.Contains(document, "component: restore") {
				r.restores = append(r.restores, batch.Job{})
				into = &r.restores[len(r.restores)-1]
			}
		case "cert-manager.io/v1 Certificate", "monitoring.coreos.com/v1 ServiceMonitor",
			"monitoring.coreos.com/v1 PrometheusRule":
			r.custom[object.Kind] = append(r.custom[object.Kind], object.Spec)
		default:
			t.Fatalf("unexpected manifest:\n%s", document)
		}
		if err := decodeStrictly(document, into); err != nil {
			t.Fatalf("%v in:\n%s", err, document)
		}
	}
	return r
}

// environment returns a container's variables as the kubelet computes them from the fields of its pod.
func environment(t *testing.T, c core.Container, fields map[string]string) (list []string) {
	t.Helper()
	earlier, reference := map[string]string{}, regexp.MustCompile(`\$\(\w+\)`)
	for _, v := range c.Env {
		value := reference.ReplaceAllStringFunc(v.Value, func(name string) string {
			if earlier[name] == "" {
				t.Fatalf("%s refers to %s, which has no value yet", v.Name, name)
			}
			return earlier[name]
		})
		switch from := v.ValueFrom; {
		case from == nil:
		case from.FieldRef != nil:
			value = fields[from.FieldRef.FieldPath]
		case from.ResourceFieldRef.Resource == "requests.cpu":
			value = c.Resources.Requests.Cpu().String()
		}
		earlier["$("+v.Name+")"] = value
		list = append(list, v.Name+"="+value)
	}
	return list
}

// portNamed returns the number of a container's port, or 0.
func portNamed(c core.Container, name string) int32 {
	for _, port := range c.Ports {
		if port.Name == name {
			return port.ContainerPort
		}
	}
	return 0
}

func selects(selector, labels map[string]string) bool {
	for key, value := range selector {
		if labels[key] != value {
			return false
		}
	}
	return len(selector) > 0
}

func TestChartDecodingIsStrict(t *testing.T) {
	for _, spec := range []string{"{replica: 1}", "{Replicas: 1}", "{replicas: 1, replicas: 2}", `{replicas: "1"}`} {
		if decodeStrictly("spec: "+spec, new(apps.StatefulSet)) == nil {
			t.Errorf("%s was accepted", spec)
		}
	}
}

func TestChartManifestsAreConsistent(t *testing.T) {
	for _, flags := range [][]string{nil, {everything}, {"--values=testdata/hosts.yaml"}} {
		r := render(t, "db", flags...)
		run(t, append([]string{"helm", "lint", "--strict", chart}, flags...)...)
		set, pod := r.nodes.Spec, r.nodes.Spec.Template
		node := pod.Spec.Containers[0]
		for claim, holds := range map[string]bool{
			"pods start together":           set.PodManagementPolicy == apps.ParallelPodManagement,
			"unready pods have DNS names":   set.ServiceName == r.peers.Name && r.peers.Spec.PublishNotReadyAddresses,
			"clients reach only ready pods": !r.clients.Spec.PublishNotReadyAddresses,
			"one pod is evicted at a time":  r.budget.Spec.MaxUnavailable.IntValue() == 1,
			"the node does not run as root": *pod.Spec.SecurityContext.RunAsNonRoot,
			"the image is read-only":        *node.SecurityContext.ReadOnlyRootFilesystem,
		} {
			if !holds {
				t.Errorf("%v: want that %s", flags, claim)
			}
		}
		for i, selector := range []map[string]string{
			set.Selector.MatchLabels, r.clients.Spec.Selector, r.peers.Spec.Selector, r.budget.Spec.Selector.MatchLabels,
			pod.Spec.TopologySpreadConstraints[0].LabelSelector.MatchLabels,
		} {
			if !selects(selector, pod.Labels) || selects(selector, r.backup.Spec.Template.Labels) {
				t.Errorf("%v: selector %d must match the nodes and not the Job: %v", flags, i, selector)
			}
		}
		for _, port := range slices.Concat(r.clients.Spec.Ports, r.peers.Spec.Ports) {
			if portNamed(node, port.TargetPort.StrVal) != port.Port {
				t.Errorf("%v: the container has no port %v", flags, port)
			}
		}
	}
}

func TestChartPassesSettings(t *testing.T) {
	pod := render(t, "db", everything).nodes.Spec.Template.Spec
	got := environment(t, pod.Containers[0], map[string]string{
		"metadata.name": "db-4", "status.podIP": "2001:db8::1", "metadata.labels['topology.kubernetes.io/zone']": "west",
	})
	const seed = ".db-nodes.health.svc.cluster.local:7946,"
	for _, want := range []string{
		"NODE_ID=db-4", "DC=west", "ADVERTISE_GOSSIP=[2001:db8::1]:7946", "BOOTSTRAP_EXPECT=9", "DRAIN_PERIOD=60s",
		"JOIN=db-0" + seed + "db-1" + seed + "db-2" + seed + "london.example:7946,cardiff.example:7946",
		"PUBLIC_URL=https://a.example,https://b.example",
		"COPY_RATE=1048576", "BULK_SHARE=0.5", "READ_LEASES=false", "READING_DC=a,b", "CORES=2", "STOP_WAIT=3600s",
		"CLOCKS_COUNT_PAUSES=true", "CLOCK_SERVER=a.example:123,b.example:123",
	} {
		if !slices.Contains(got, "VERTEBRA_"+want) {
			t.Errorf("no %s in %q", want, got)
		}
	}
	if grace := *pod.TerminationGracePeriodSeconds; grace < 3600+60+15 {
		t.Errorf("a grace period of %d s leaves too little time to close after the drain period", grace)
	}
}

func TestChartDoesNotBootstrapAddedNodes(t *testing.T) {
	for values, want := range map[string]string{
		"nodes=1,bootstrapExpect=1": "1", "nodes=3,bootstrapExpect=1": "0", "nodes=4,bootstrapExpect=2": "0",
		"nodes=5,bootstrapExpect=3": "3",
	} {
		node := render(t, "db", "--is-upgrade", "--set", values).nodes.Spec.Template.Spec.Containers[0]
		if !slices.Contains(node.Env, core.EnvVar{Name: "VERTEBRA_BOOTSTRAP_EXPECT", Value: want}) {
			t.Errorf("%s: want bootstrap-expect %s in %v", values, want, node.Env)
		}
	}
}

func TestChartRestoresEveryNode(t *testing.T) {
	r := render(t, "db", "--set=restore.archive=/archive,restore.args={--exactly},encryption.secretName=keys",
		"--set=backup.archive=/archive,dataCentreLabel=zone,restore.nodes.db-0=a,restore.nodes.db-1=b",
		"--set=restore.nodes.db-2=c,restore.nodes.other-0=d")
	if len(r.restores) != 3 || *r.nodes.Spec.Replicas != 0 || r.backup.Name != "" {
		t.Fatalf("%d Jobs restore beside %d nodes and the Job %q", len(r.restores), *r.nodes.Spec.Replicas, r.backup.Name)
	}
	pod := r.restores[1].Spec.Template.Spec
	const want = "backup restore /archive --data=/data/node --nodes=db-0=a,db-1=b,db-2=c,other-0=d " +
		"--encryption-key-file=/encryption/keys --exactly --node-id=db-1"
	if got := strings.Join(pod.Containers[0].Args, " "); got != want {
		t.Errorf("the arguments are %s", got)
	}
	if claim := volumeNamed(pod, "data").PersistentVolumeClaim.ClaimName; claim != "data-db-1" || pod.NodeSelector["zone"] != "b" {
		t.Errorf("the Job has the claim %s and the machines %v", claim, pod.NodeSelector)
	}
	plain := render(t, "db", "--set=restore.archive=/archive,restore.unencrypted=true,encryption.secretName=keys")
	args := plain.restores[0].Spec.Template.Spec.Containers[0].Args
	if !slices.Contains(args, "--nodes=db-0=dc1,db-1=dc1,db-2=dc1") || !slices.Contains(args, "--new-encryption-key-file=/encryption/keys") {
		t.Errorf("with the default nodes and an unencrypted archive, the arguments are %v", args)
	}
}

func TestChartMountsIssuedCertificates(t *testing.T) {
	r := render(t, "db", everything)
	issued, mounted := map[any]map[string]any{}, map[string]map[string]any{}
	for _, spec := range r.custom["Certificate"] {
		issued[spec["secretName"]] = spec
	}
	for _, source := range secretsOf(volumeNamed(r.nodes.Spec.Template.Spec, "certs")) {
		for _, item := range source.Items {
			mounted[item.Path] = issued[source.Name]
		}
	}
	for _, node := range []string{"db-0", "db-4"} {
		for _, suffix := range []string{".pem", ".key"} {
			if got := mounted[node+suffix]["uris"]; !reflect.DeepEqual(got, []any{"vertebra://node/" + node}) {
				t.Errorf("%s%s is issued for %v", node, suffix, got)
			}
			if mounted[node+"-server"+suffix]["dnsNames"] == nil {
				t.Errorf("%s-server%s is not issued", node, suffix)
			}
		}
	}
}

func TestChartRunsGeneratorsOnlyOnRequest(t *testing.T) {
	if jobs := render(t, "db").generators; len(jobs) > 0 {
		t.Error("the default values start a benchmark")
	}
	r, one := render(t, "db", everything), render(t, "db", everything, "--set=bench.indexes={2}").generators
	if len(r.generators) != 3 || len(one) != 1 {
		t.Fatalf("got %d and %d Jobs, want 3 and 1", len(r.generators), len(one))
	}
	if one[0].Name == r.generators[2].Name {
		t.Error("other values keep the Job's name, so an upgrade would fail")
	}
	pod := one[0].Spec.Template
	for _, want := range []string{"--generator=2", "--generators=3", "--start-at=2030-01-31T09:00:00Z", "--rate=500"} {
		if args := pod.Spec.Containers[0].Args; !slices.Contains(args, want) {
			t.Errorf("no %s in %q", want, args)
		}
	}
	if selects(r.clients.Spec.Selector, pod.Labels) {
		t.Error("the Service sends clients to a generator")
	}
}

func TestChartHasTheAlertRules(t *testing.T) {
	text, err := os.ReadFile(repository + "/docs/deploy/alerts.yaml")
	check(t, err)
	var want map[string]any
	own := strings.Replace(string(text), `absent(up{job=~"vertebra.*"})`, `absent(up{job="vertebra",namespace="`+namespace+`"})`, 1)
	if own == string(text) {
		t.Error("the rules lack the expression that the chart gives its namespace")
	}
	check(t, yaml.Unmarshal([]byte(own), &want))
	got := render(t, "db", everything).custom["PrometheusRule"]
	if len(got) != 1 || !reflect.DeepEqual(got[0], want) {
		t.Errorf("got %v, want the rules of alerts.yaml", got)
	}
}

func TestChartRejectsWrongValues(t *testing.T) {
	needTools(t, "helm")
	for value, want := range map[string]string{
		"replicas=3":            "replicas",
		"dataCentre=Leeds":      "dataCentre",
		"drainSeconds=-1":       "drainSeconds",
		"monitoring.job=db":     "job",
		"settings.data=/tmp":    "settings.data is set by the chart",
		"nodes=2":               "bootstrapExpect must equal nodes",
		"bootstrapExpect=1":     "bootstrapExpect must equal nodes",
		"join={a.example:7946}": "the nodes of all releases",
		"bench.startAt=09:00":   "startAt",

		"bench.startAt=2030-01-31T09:00:00Z,bench.indexes={1}": "below bench.generators",
	} {
		out, err := exec.Command("helm", "template", "db", chart, "--set", value).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v, %.400q; want an error about %q", value, err, out, want)
		}
	}
}

func TestChartAcceptsTheManualsValues(t *testing.T) {
	page, err := os.ReadFile(repository + "/docs/operations/kubernetes.md")
	check(t, err)
	guide, err := os.ReadFile(repository + "/docs/guides/benchmarking.md")
	check(t, err)
	examples := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(append(page, guide...), -1)
	if len(examples) == 0 {
		t.Fatal("the page has no examples")
	}
	for _, example := range examples {
		file := t.TempDir() + "/values.yaml"
		check(t, os.WriteFile(file, example[1], 0o600))
		render(t, "vertebra", "--values", file)
	}
}
