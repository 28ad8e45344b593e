package deploy

import (
	"cmp"
	"flag"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	benchmarkFor = flag.Duration("benchmark-for", 0, "length of spine-day in TestBenchmarkOnSeparateHosts; 0 skips it")
	benchmarkOut = flag.String("benchmark-out", "", "directory that keeps report.html and the logs of generators and nodes")
)

// TestBenchmarkOnSeparateHosts runs the chart's generator Job in each of three data centres, with TLS and strict access.
// The generators measure the capacity together, and then run spine-day at a constant third of it. Every other workload
// runs for a few seconds. No request may fail.
func TestBenchmarkOnSeparateHosts(t *testing.T) {
	if *benchmarkFor == 0 {
		t.Skip("needs an idle machine and -benchmark-for")
	}
	needTools(t, "helm", "wirefilter", "dpipe", "vde_plug")
	isolate(t, func() string { return programPath(t) }, func(program string) {
		began := time.Now()
		b := &benchmark{newCluster(t, program, "--set=settings.access=strict"), cmp.Or(*benchmarkOut, t.TempDir())}
		check(t, os.MkdirAll(b.out, 0o700))
		b.prepare()
		defer b.saveNodeLogs()
		t.Logf("prepared in %.0f s", time.Since(began).Seconds())

		logs := b.runGenerators("spine-day", *benchmarkFor, "--clients=32", "--flat", "--capacity-share=0.3334")
		t.Log("\n" + run(t, append([]string{program, "bench", "report", "--html", b.out + "/report.html"}, logs...)...))
		report, err := os.ReadFile(b.out + "/report.html")
		check(t, err)
		for dc, name := range dataCentres {
			if row := fmt.Sprintf("<td>generator %d (%s)</td>", dc, name); !strings.Contains(string(report), row) {
				t.Errorf("the report has no %s", row)
			}
		}
		for _, workload := range b.workloads() {
			if workload != "spine-day" {
				b.runGenerators(workload, 3*time.Second, "--clients=2", "--warm-up=0s", "--turns=1")
			}
		}
	})
}

// benchmark is a cluster that the chart's generators measure. out is the directory for their logs.
type benchmark struct {
	*cluster
	out string
}

// prepare forms the cluster, runs bench prepare, and stores the generators' Secrets.
func (b *benchmark) prepare() {
	for _, p := range b.pods {
		b.start(p)
		b.kubelet.publish(p)
		b.kubelet.network.names.Store(serviceName(p.dc)+".", net.ParseIP(p.ip.Load().(string)))
	}
	b.awaitHealthy()
	useNetworkDNS(b.t)
	profile := b.certs + "/profile.json"
	run(b.t, b.kubelet.program, "bench", "prepare", "--profile", profile, "--certs", b.certs, "--allow-remote",
		"--http", serviceName(0)+":8080", "--grpc", serviceName(0)+":9090", "--admin", b.pods[0].dnsName+":7070",
		"--people", "2000")
	for _, p := range b.pods { // duplicate checks would lower the measured capacity
		b.awaitAdmin(p, "/metrics", `vertebra_background_backlog_items{kind="quality"} 0`)
	}
	for _, name := range dataCentres {
		b.kubelet.secrets[name+"-bench"] = []string{
			profile, b.certs + "/clients-ca.pem", b.certs + "/gateway.pem", b.certs + "/gateway.key",
		}
	}
}

// saveNodeLogs keeps each node's log and TCP counters, which show whether the simulated links lost packets.
func (b *benchmark) saveNodeLogs() {
	for _, p := range b.pods {
		counters := run(b.t, "ip", "netns", "exec", p.ip.Load().(string), "grep", "Tcp:", "/proc/net/snmp")
		check(b.t, os.WriteFile(b.out+"/"+p.name+".log", []byte(p.output()+counters), 0o600))
	}
}

// workloads returns the workloads that the help of bench run lists.
func (b *benchmark) workloads() (names []string) {
	_, list, _ := strings.Cut(run(b.t, b.kubelet.program, "bench", "run", "--help"), "\nWorkloads:\n")
	list, _, _ = strings.Cut(list, "\n\n")
	for line := range strings.Lines(list) {
		names = append(names, strings.Fields(line)[0])
	}
	if !slices.Contains(names, "spine-day") {
		b.t.Fatalf("cannot find the workloads in the help: got %q", names)
	}
	return names
}

// runGenerators runs one Job in each data centre, checks that all succeed, and returns the paths of their logs.
func (b *benchmark) runGenerators(workload string, length time.Duration, args ...string) (logs []string) {
	startAt := time.Now().Add(min(length, 20*time.Second)).UTC().Format(time.RFC3339)
	args = append(args, "--workload="+workload, "--measure="+length.String())
	var pods []*pod
	for dc, name := range dataCentres {
		values := fmt.Sprintf("--set=bench.startAt=%s,bench.generators=3,bench.indexes={%d},bench.args={%s}",
			startAt, dc, strings.Join(args, ","))
		job := renderDataCentre(b.t, name, values).generators[0]
		pods = append(pods, b.kubelet.create(name+"-bench", dc, job.Spec.Template.Spec))
	}
	for _, p := range pods {
		b.kubelet.start(p)
	}
	for _, p := range pods {
		check(b.t, p.AwaitExit(length+hangTimeout))
		log := fmt.Sprintf("%s/%s-%d.log", b.out, workload, p.dc)
		check(b.t, os.WriteFile(log, []byte(p.output()), 0o600))
		logs = append(logs, log)
		summary := regexp.MustCompile(`capacity \d.*|.*/s completed .*`).FindAllString(p.output(), -1)
		b.t.Logf("%s in %s: %s", workload, dataCentres[p.dc], strings.Join(summary, "; "))
		if err := p.Err(); err != nil {
			b.t.Errorf("%s in %s: %v", workload, dataCentres[p.dc], err)
		}
	}
	return logs
}
