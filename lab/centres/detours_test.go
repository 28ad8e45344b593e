package centres

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// detourCluster is a cluster in which one node or link fails. At first dc1 leads every group.
type detourCluster struct {
	*failingCluster
	clocks [3 * centres]clustertest.PausableClock
	disks  [3 * centres]*labdisk.Disk
}

func startDetours(t *testing.T, count int) *detourCluster {
	clustertest.Pause(t, time.Until(afterBirths()))
	d := &detourCluster{failingCluster: new(failingCluster)}
	nodes := startCluster(t, count, func(c *cluster.Config) {
		i := c.NodeID[1] - '1'
		d.disks[i] = labdisk.New(nil, nil)
		c.Shards, c.Clock, c.FS = 3, &d.clocks[i], d.disks[i].FS
	})
	var loader string
	d.clients, loader = signInClients(t, nodes)
	d.load(loader, 12, 18, 0)
	d.leadFrom(0)
	d.awaitLeases(-1)
	return d
}

// voterIn returns a data centre's voter of the control group. That in dc1 leads it.
func (d *detourCluster) voterIn(centre int) *node {
	return d.nodes[slices.IndexFunc(d.nodes, func(n *node) bool {
		return n.centre == centre && n.Table().ShardByID(0).Local().Votes()
	})]
}

// degradeLinks degrades each direction that is selected.
func (d *detourCluster) degradeLinks(conditions simnet.Conditions, selected func(from, to *node) bool) (repair func()) {
	var links []func()
	for _, from := range d.nodes {
		for _, to := range d.nodes {
			if from != to && selected(from, to) {
				links = append(links, d.host(from).To(d.host(to)).Degrade(conditions))
			}
		}
	}
	return func() {
		for _, restore := range links {
			restore()
		}
	}
}

// smallFault is a fault of one node or link, with the longest requests that healthy nodes may then have.
type smallFault struct {
	name        string
	read, write time.Duration
	// begin returns the nodes of which the status must name one, if any, and whether they are still healthy.
	begin func(d *detourCluster) (named []*node, healthy bool, repair func())
}

// faultLasts gives the status time to name a fault, and the leaders time to move.
const faultLasts = 29 * time.Second

const usualRead, detouredRead, usualWrite = 200 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second

// A hung disk and a link that works in one direction take longer to notice.
const delayedWrite = 3 * time.Second

var cut = simnet.Conditions{Cut: true}

func nodeFaults(centre int) (all []smallFault) {
	touching := func(n *node) func(from, to *node) bool {
		return func(from, to *node) bool { return from == n || to == n }
	}
	for name, begin := range map[string]func(*detourCluster, *node) func(){
		"cut off": func(d *detourCluster, n *node) func() { return d.degradeLinks(cut, touching(n)) },
		"cut off from other centres": func(d *detourCluster, n *node) func() {
			return d.degradeLinks(cut, func(from, to *node) bool { return touching(n)(from, to) && from.centre != to.centre })
		},
		"slow": func(d *detourCluster, n *node) func() {
			return d.degradeLinks(simnet.Conditions{Delay: 150 * time.Millisecond}, touching(n))
		},
		"paused": func(d *detourCluster, n *node) func() {
			d.clocks[slices.Index(d.nodes, n)].Pause(faultLasts)
			return d.degradeLinks(cut, touching(n))
		},
		"killed": func(d *detourCluster, n *node) func() {
			d.host(n).Reset()
			d.host(n).SetOff(true)
			return func() { d.host(n).SetOff(false) }
		},
		"hung disk": func(d *detourCluster, n *node) func() {
			disk := d.disks[slices.Index(d.nodes, n)]
			clustertest.NoError(d.t, disk.Set(diskfault.Faults{FsyncDelay: diskfault.Duration(time.Hour)}))
			return func() { clustertest.NoError(d.t, disk.Set(diskfault.Faults{})) }
		},
	} {
		f := smallFault{name: fmt.Sprintf("node in dc%d %s", centre+1, name), read: usualRead, write: usualWrite}
		if name == "hung disk" {
			f.write = delayedWrite
		}
		f.begin = func(d *detourCluster) ([]*node, bool, func()) {
			n := d.voterIn(centre)
			return []*node{n}, false, begin(d, n)
		}
		all = append(all, f)
	}
	return all
}

// linkFaults cuts the links between two sets of nodes, in both directions and in each.
func linkFaults(name string, read time.Duration, ends func(*detourCluster) (a, b []*node)) (all []smallFault) {
	for _, direction := range []string{"both", "out", "back"} {
		f := smallFault{name: "link " + name + " " + direction, read: read, write: usualWrite}
		if direction != "both" {
			f.read, f.write = detouredRead, delayedWrite
		}
		f.begin = func(d *detourCluster) ([]*node, bool, func()) {
			a, b := ends(d)
			return slices.Concat(a, b), true, d.degradeLinks(cut, func(from, to *node) bool {
				out := direction != "back" && slices.Contains(a, from) && slices.Contains(b, to)
				back := direction != "out" && slices.Contains(b, from) && slices.Contains(a, to)
				return out || back
			})
		}
		all = append(all, f)
	}
	return all
}

func (d *detourCluster) nodesIn(centre int) []*node {
	return slices.DeleteFunc(slices.Clone(d.nodes), func(n *node) bool { return n.centre != centre })
}

func smallFaults(count int) []smallFault {
	all := slices.Concat(nodeFaults(0), nodeFaults(2), dirtyFaults())
	for _, pair := range [][2]int{{0, 1}, {0, 2}, {1, 2}} {
		all = append(all, linkFaults(fmt.Sprintf("dc%d-dc%d", pair[0]+1, pair[1]+1), detouredRead, func(d *detourCluster) (a, b []*node) {
			return d.nodesIn(pair[0]), d.nodesIn(pair[1])
		})...)
	}
	if count == centres {
		return slices.DeleteFunc(all, func(f smallFault) bool { return strings.HasSuffix(f.name, "other centres") })
	}
	return slices.Concat(all,
		linkFaults("to a leader", usualRead, func(d *detourCluster) (a, b []*node) {
			return []*node{d.voterIn(2)}, []*node{d.voterIn(0)}
		}),
		linkFaults("to a neighbour", usualRead, func(d *detourCluster) (a, b []*node) {
			leader := slices.Index(d.nodes, d.voterIn(0))
			return []*node{d.nodes[(leader+centres)%count]}, []*node{d.nodes[leader]}
		}))
}

// longest holds the duration of the slowest request, and when and where it began.
type longest struct {
	mu    sync.Mutex
	took  time.Duration
	where string
}

func (l *longest) time(n *node, faultBegan time.Time, request func()) {
	began := time.Now()
	request()
	l.mu.Lock()
	defer l.mu.Unlock()
	if took := time.Since(began).Round(time.Millisecond); took > l.took {
		l.took, l.where = took, fmt.Sprint(n.Config().NodeID, " after ", began.Sub(faultBegan).Round(time.Millisecond))
	}
}

const serviceSearch = "/directory-of-services/FHIR/R4/HealthcareService?service-type=minor-injuries"

// use sends reads, searches and writes to a node until ctx is done. The first seconds of a fault get the most.
func (d *detourCluster) use(ctx context.Context, n *node, reads, writes *longest) {
	var running sync.WaitGroup
	defer running.Wait()
	began, place := time.Now(), slices.Index(d.nodes, n)
	repeat := func(l *longest, pause time.Duration, request func(i int)) {
		running.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				l.time(n, began, func() { request(i) })
				clustertest.ThinkTime(d.t, pause)
				if time.Since(began)%faultLasts > 3*time.Second {
					clustertest.Pause(d.t, 4*pause)
				}
			}
		})
	}
	repeat(reads, 50*time.Millisecond, func(i int) {
		p := d.read[i/2%len(d.read)]
		if i%7 == 6 { // from a mirror of the control group
			d.get(n, "service search", serviceSearch)
			return
		}
		if i%2 == 0 {
			d.get(n, kindRead, patientPath(p))
			return
		}
		family := gjson.GetBytes(p.Resource, "name.0.family").Str
		query := url.Values{"family": {family}, "birthdate": {"eq" + gjson.GetBytes(p.Resource, "birthDate").Str}}
		body := d.get(n, kindExactSearch, call.Demographics+"/Patient?"+query.Encode())
		if _, found := call.FindResource(body, string(p.Number)); !found {
			d.fail(kindExactSearch, "the patient was not found: %.400s", body)
		}
	})
	for _, p := range d.patched[2*place:][:2] {
		// A write that was applied twice would fail the next. Each is followed by a duplicate check, which may compete.
		repeat(writes, 300*time.Millisecond, func(i int) {
			p.Gender = gjson.GetBytes(d.send(n, kindPatch, genderPatch(p, int64(i)), http.StatusOK), "gender").Str
		})
	}
}

func (d *detourCluster) expectNamed(from *node, named []*node) {
	status, err := from.Status(d.t.Context())
	clustertest.NoError(d.t, err)
	for _, p := range status.Problems {
		for _, n := range named {
			if strings.Contains(p.Node+p.Text, n.Config().NodeID) {
				return
			}
		}
	}
	d.t.Errorf("the status does not name the fault: %v", status.Problems)
}

func TestNoRequestWaitsForABadNodeOrLink(t *testing.T) {
	byDefault := []string{
		"3 nodes, link dc1-dc3 slow and then cut", "3 nodes, all connections forgotten",
		"9 nodes, node in dc1 cut off from other centres",
	}
	for _, count := range []int{centres, 3 * centres} {
		for _, fault := range smallFaults(count) {
			name := fmt.Sprintf("%d nodes, %s", count, fault.name)
			if testenv.Size(0, 1) == 1 || slices.Contains(byDefault, name) {
				clustertest.RunSimulated(t, name, func(t *testing.T) { startDetours(t, count).expectDetours(fault) })
			}
		}
	}
}

// expectDetours runs a fault and its repair, while every healthy node serves requests.
func (d *detourCluster) expectDetours(fault smallFault) {
	clustertest.ThinkTime(d.t, time.Second/4)
	named, healthy, repair := fault.begin(d)
	var reads, writes longest
	var running sync.WaitGroup
	ctx, stop := context.WithTimeout(d.t.Context(), faultLasts+5*time.Second)
	defer stop()
	for _, n := range d.nodes {
		if healthy || !slices.Contains(named, n) {
			running.Go(func() { d.use(ctx, n, &reads, &writes) })
		}
	}
	clustertest.Pause(d.t, faultLasts)
	if len(named) > 0 {
		d.expectNamed(d.nodes[1], named)
	}
	repair()
	running.Wait()
	if len(d.nodes) > centres && !healthy && len(named) == 1 && d.detoursAround(named[0]) == 0 {
		d.t.Error("no metric names the node")
	}
	d.t.Logf("longest read %v (%s), longest write %v (%s)", reads.took, reads.where, writes.took, writes.where)
	if reads.took > fault.read || writes.took > fault.write {
		d.t.Errorf("want at most %v and %v", fault.read, fault.write)
	}
}

// detoursAround sums the metric of the detours around a node.
func (d *detourCluster) detoursAround(avoided *node) (sum float64) {
	for _, n := range d.nodes {
		registry := prometheus.NewRegistry()
		registry.MustRegister(n.Host().Counts.Collectors()...)
		families, err := registry.Gather()
		clustertest.NoError(d.t, err)
		for _, family := range families {
			for _, m := range family.Metric {
				if family.GetName() == "vertebra_cluster_detours_total" && m.Label[0].GetValue() == avoided.Config().NodeID {
					sum += m.Counter.GetValue()
				}
			}
		}
	}
	return sum
}

func TestACutOffNodeReadsOnlyCurrentControlTables(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		d := startDetours(t, centres)
		// The leader still hears dc3, so it does not hand over.
		defer d.degradeLinks(cut, func(from, to *node) bool { return from.centre == 0 && to.centre == 2 })()
		writeAnother(t.Context(), d.nodes[0], 0)
		for table, want := range map[record.Table]error{record.HealthcareServices: nil, record.PointerPermissions: base.ErrUnavailable} {
			view, err := d.nodes[2].View(t.Context(), record.ControlPrefix, base.Freshness{Tables: []record.Table{table}})
			if err == nil {
				view.Close()
			}
			if !errors.Is(err, want) {
				t.Errorf("table %v: got %v, want %v", table, err, want)
			}
		}
	})
}
