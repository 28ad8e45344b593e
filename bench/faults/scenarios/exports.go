package scenarios

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/people"
	"vertebra/bench/workloads"
)

// ExportRun configures [Exports].
type ExportRun struct {
	People, Writes int
	// If set, Reads replaces the default number of reads per second.
	Reads int
	// Steady is how long reads are measured before the first export.
	Steady time.Duration
	// Settle is the longest wait for the duplicate checks that follow the load.
	Settle time.Duration
	// Single runs only the identifiable export during which nodes are killed.
	Single bool
}

// ExportResult is the result of [Exports].
type ExportResult struct {
	Nodes  int `json:"nodes"`
	People int `json:"people"`
	// Resources and Took describe the first export, which runs without faults. WritesPerSecond is the concurrent write
	// rate.
	Resources       int           `json:"resources"`
	Took            time.Duration `json:"took"`
	WritesPerSecond float64       `json:"writesPerSecond"`
	// These are the p99 read latency and the cores used by all nodes, before and during that export.
	ReadsBefore time.Duration `json:"readsBefore"`
	ReadsDuring time.Duration `json:"readsDuring"`
	CoresBefore float64       `json:"coresBefore"`
	CoresDuring float64       `json:"coresDuring"`
	// Kills and TookKilled describe the other two exports. The pseudonymised one included Released patients and omitted
	// OptedOut.
	Kills      int           `json:"kills"`
	TookKilled time.Duration `json:"tookKilled"`
	Released   int           `json:"released"`
	OptedOut   int           `json:"optedOut"`
	Findings   []string      `json:"findings"`
	// Single means that there was only one export, under kills, which Resources and WritesPerSecond describe.
	Single bool `json:"single,omitempty"`

	// before and during summarise the reads for the text report.
	before, during faults.Latency
}

// Wrong implements [faults.Report].
func (r ExportResult) Wrong() string { return countOf(r.Findings) }

// WriteText implements [faults.Report].
func (r ExportResult) WriteText(w io.Writer) error {
	text := fmt.Sprintf("%d nodes, %d people: %d resources in %v, %.0f/s, beside %.0f writes/s\n"+
		"p99 of reads %s; the nodes used %.2f cores before, %.2f during\n"+
		"two exports through %d kills in %v; %d patients pseudonymised, %d opt-outs left out\n%d findings\n",
		r.Nodes, r.People, r.Resources, r.Took.Round(100*time.Millisecond), faults.Ratio(float64(r.Resources), r.Took.Seconds()), r.WritesPerSecond,
		faults.CompareTails(r.before, r.during), r.CoresBefore, r.CoresDuring,
		r.Kills, r.TookKilled.Round(100*time.Millisecond), r.Released, r.OptedOut, len(r.Findings))
	if r.Single {
		text = fmt.Sprintf("%d nodes, %d people: %d resources through %d kills in %v, beside %.0f writes/s\n%d findings\n",
			r.Nodes, r.People, r.Resources, r.Kills, r.TookKilled.Round(100*time.Millisecond), r.WritesPerSecond, len(r.Findings))
	}
	_, err := io.WriteString(w, text)
	for _, finding := range r.Findings {
		fmt.Fprintln(w, "  "+finding)
	}
	return err
}

const (
	extractDomain = "bench"
	// killEvery is the time between a node's restart and the next kill.
	killEvery = 12 * time.Second
)

// exportBench is the state of one run of [Exports].
type exportBench struct {
	*faults.Lab
	findings
	run    ExportRun
	began  time.Time
	client *call.Client
	// given maps the patients of an identifiable export to their first versions. plain lists the unrestricted ones.
	given map[string]uint64
	plain []string
	clientHistory
}

// Exports runs bulk exports while clients read, change and opt out patients. It measures one export, and then runs an
// identifiable and a pseudonymised one while nodes are killed in rotation. Each must be a snapshot taken during its
// kick-off request, with no patient duplicated or missing.
func Exports(ctx context.Context, c faults.Config, run ExportRun) (r ExportResult, err error) {
	c.Bare = true
	b := &exportBench{run: run, given: map[string]uint64{}, client: call.NewClient(http.Header{
		"Nhsd-Access-Mode": {"application-restricted"}, "Nhsd-Application-Id": {"warehouse"},
		"Nhsd-Scopes": {"bulk:export bulk:export:" + extractDomain + " deid:pseudonymise:" + extractDomain},
	}, 2*time.Minute)}
	b.client.MaxResponseBytes = 1 << 30
	defer b.client.Close()
	r.Nodes, r.People, r.Single = c.Nodes, run.People, run.Single
	err = faults.WithLab(ctx, c, "export", func(l *faults.Lab) error {
		b.Lab = l
		if err := b.loadPeople(ctx); err != nil {
			return err
		}
		working, stop := context.WithCancel(ctx)
		var clients sync.WaitGroup
		defer clients.Wait()
		defer stop()
		b.began = time.Now()
		b.beginClinic(working, &clients)
		var measured bulkJob
		if run.Single {
			err = faults.Sleep(ctx, run.Steady)
		} else {
			measured, err = b.measure(ctx, &r)
		}
		if err != nil {
			return err
		}
		named, anonymous, err := b.underKills(ctx, &r)
		// By now, the reads that were waiting at the end of the measured export have completed.
		before, during := b.readTimes(b.quietFrom, measured.asked), b.readTimes(measured.asked, measured.done)
		r.ReadsBefore, r.ReadsDuring = before.At(99), during.At(99)
		r.before, r.during = faults.LatencyOf(before), faults.LatencyOf(during)
		if err != nil {
			return err
		}
		stop()
		clients.Wait()
		r.Resources, err = b.checkIdentifiable(ctx, named)
		if run.Single {
			r.WritesPerSecond = faults.Ratio(float64(b.written(named.asked, named.done)), r.TookKilled.Seconds())
		} else if err == nil {
			if r.Resources, err = b.checkIdentifiable(ctx, measured); err == nil {
				r.Released, r.OptedOut, err = b.checkPseudonymised(ctx, anonymous)
			}
		}
		r.Findings = b.list()
		l.KeepData = len(r.Findings) > 0
		return errors.Join(err, errors.Join(l.Crashes()...))
	})
	return r, err
}

func (b *exportBench) now() time.Duration { return time.Since(b.began) }

func (b *exportBench) loadPeople(ctx context.Context) error {
	lines, to := io.Pipe()
	var making sync.WaitGroup
	making.Go(func() {
		out, g := bufio.NewWriter(to), people.New(b.Config.Seed)
		for i := range b.run.People {
			p := g.Person(i)
			meta := gjson.GetBytes(p.Resource, "meta")
			if security := meta.Get("security.0.code").Str; p.Live && security != "V" {
				b.given[string(p.Number)] = max(meta.Get("versionId").Uint(), 1)
				if security != "R" {
					b.plain = append(b.plain, string(p.Number))
				}
			}
			if _, err := out.Write(append(p.AppendLine(nil), '\n')); err != nil {
				break
			}
		}
		to.CloseWithError(out.Flush())
	})
	_, err := b.Nodes[0].Load(ctx, lines, nil)
	lines.Close()
	making.Wait()
	if err != nil {
		return err
	}
	b.Config.Logf("%d people are loaded", b.run.People)
	if meter.AwaitDuplicateChecks(ctx, adminsOf(b.Nodes), b.run.Settle) {
		b.Config.Logf("the duplicate checks have finished")
	} else {
		b.Config.Logf("duplicate checks may still be running")
	}
	return faults.Prepare(ctx, "http://"+b.Nodes[0].Admin+"/admin/v1/domains", http.Header{}, `{"domain":"`+extractDomain+`"}`, http.StatusOK)
}

// adminsOf returns the nodes as sources of metrics.
func adminsOf(nodes []*faults.Node) (servers []meter.Server) {
	for _, n := range nodes {
		servers = append(servers, meter.Server{Admin: n.Admin})
	}
	return servers
}

// ask retries a request at each node in rotation until its outcome is known.
func (b *exportBench) ask(ctx context.Context, r call.Request) (call.Response, error) {
	for try, late := 0, time.Now().Add(2*time.Minute); ; try++ {
		a, err := b.client.Send(ctx, b.Nodes[try%len(b.Nodes)].HTTP, r)
		if err == nil && a.OutcomeKnown() {
			return a, nil
		}
		if a.Status == http.StatusInternalServerError || time.Now().After(late) || faults.Sleep(ctx, 100*time.Millisecond) != nil {
			return a, errors.Join(fmt.Errorf("status %d: %.300s", a.Status, a.Body), err, ctx.Err())
		}
	}
}

// bulkJob is a completed export, with the times at which it was requested, accepted and finished.
type bulkJob struct {
	asked, begun, done time.Duration
	manifest           []byte
}

// sender returns ask without its error. The response then has no status, or that of the last attempt.
func (b *exportBench) sender(ctx context.Context) workloads.Sender {
	return func(req call.Request) call.Response {
		resp, _ := b.ask(ctx, req)
		return resp
	}
}

func (b *exportBench) extract(ctx context.Context, query string) (j bulkJob, err error) {
	j.asked = b.now()
	poll, err := workloads.StartExport(b.sender(ctx), workloads.ExportPatients("Patient", query))
	j.begun = b.now()
	a := call.Response{Status: http.StatusAccepted}
	for err == nil && a.Status == http.StatusAccepted && faults.Sleep(ctx, 250*time.Millisecond) == nil {
		a, err = b.ask(ctx, poll)
	}
	if err == nil && a.Status != http.StatusOK {
		err = fmt.Errorf("an export: status %d: %.300s", a.Status, a.Body)
	}
	j.done, j.manifest = b.now(), a.Body
	return j, err
}

// measure runs one export under client load, without faults.
func (b *exportBench) measure(ctx context.Context, r *ExportResult) (bulkJob, error) {
	used := func() (cpu time.Duration) {
		for _, n := range b.Nodes {
			one, _ := meter.Server{Process: n.ProcessID()}.CPU()
			cpu += one
		}
		return cpu
	}
	_ = faults.Sleep(ctx, b.run.Steady/2) // to warm up
	from, idle := b.now(), used()
	_ = faults.Sleep(ctx, b.run.Steady)
	// The comparison needs at least one successful read.
	for limit := b.now() + faults.CheckTimeout; b.readTimes(from, never).Count() == 0 && b.now() < limit && ctx.Err() == nil; {
		_ = faults.Sleep(ctx, 100*time.Millisecond)
	}
	before := used()
	j, err := b.extract(ctx, "")
	r.Took = j.done - j.asked
	r.CoresBefore, r.CoresDuring = faults.Ratio(float64(before-idle), float64(j.asked-from)), faults.Ratio(float64(used()-before), float64(r.Took))
	b.quietFrom, r.WritesPerSecond = from, faults.Ratio(float64(b.written(j.asked, j.done)), r.Took.Seconds())
	b.Config.Logf("the first export took %v", r.Took.Round(time.Second))
	return j, err
}

func (b *exportBench) underKills(ctx context.Context, r *ExportResult) (named, anonymous bulkJob, err error) {
	var jobs, killing errgroup.Group
	jobs.Go(func() (err error) { named, err = b.extract(ctx, ""); return err })
	if !b.run.Single {
		jobs.Go(func() (err error) { anonymous, err = b.extract(ctx, "&_purpose=research"); return err })
	}
	running, done := context.WithCancel(ctx)
	killing.Go(func() error {
		for pause := time.Second / 4; faults.Sleep(running, pause) == nil; pause = killEvery {
			n := b.Nodes[r.Kills%len(b.Nodes)]
			n.Kill()
			r.Kills++
			_ = faults.Sleep(ctx, 2*time.Second)
			if err := errors.Join(n.Start(), n.WaitReady(ctx)); err != nil {
				return err
			}
		}
		return nil
	})
	err = jobs.Wait()
	done()
	r.TookKilled = max(named.done, anonymous.done) - named.asked
	return named, anonymous, errors.Join(err, killing.Wait())
}

// lines visits all resources of a job.
func (b *exportBench) lines(ctx context.Context, j bulkJob, visit func(line []byte)) error {
	b.passed(ctx, workloads.ReadExport(b.sender(ctx), j.manifest, visit))
	return ctx.Err()
}

// snapshotBounds bounds the time of an export's snapshot: after every included change was sent, and before any omitted change
// was acknowledged.
type snapshotBounds struct{ after, before time.Duration }

func (c *snapshotBounds) narrow(change change, has bool) {
	if has {
		c.after = max(c.after, change.sent)
	} else {
		c.before = min(c.before, change.acknowledged)
	}
}

func (b *exportBench) checkBounds(c snapshotBounds) {
	if c.after > c.before {
		b.addFinding("an export is not a snapshot from its kick-off: it must be after %v and before %v", c.after, c.before)
	}
}

func (b *exportBench) checkIdentifiable(ctx context.Context, j bulkJob) (resources int, err error) {
	seen, moment := map[string]bool{}, snapshotBounds{j.asked, j.begun}
	err = b.lines(ctx, j, func(line []byte) {
		number, version := gjson.GetBytes(line, "id").Str, gjson.GetBytes(line, "meta.versionId").Uint()
		first, given := b.given[number]
		changes := b.changes[number]
		if !given || seen[number] || version < first || version > first+uint64(len(changes)) {
			b.addFinding("an export has a duplicate or excluded patient, or a version that was never written")
		}
		seen[strings.Clone(number)] = true
		for i, change := range changes {
			moment.narrow(change, first+uint64(i) < version)
		}
	})
	b.checkBounds(moment)
	if len(seen) != len(b.given) {
		b.addFinding("an export has %d of %d people", len(seen), len(b.given))
	}
	return len(seen), err
}

func (b *exportBench) checkPseudonymised(ctx context.Context, j bulkJob) (released, optedOut int, err error) {
	seen, moment := map[string]bool{}, snapshotBounds{j.asked, j.begun}
	err = b.lines(ctx, j, func(line []byte) {
		pseudonym := gjson.GetBytes(line, "identifier.0.value").Str
		if seen[pseudonym] || bytes.Contains(line, []byte(`"name"`)) {
			b.addFinding("a pseudonymised export has a person twice, or a name")
		}
		seen[strings.Clone(pseudonym)] = true
	})
	for _, o := range b.optOuts {
		moment.narrow(o.change, !seen[o.pseudonym])
		if !seen[o.pseudonym] {
			optedOut++
		}
	}
	b.checkBounds(moment)
	if len(seen)+optedOut != len(b.plain) {
		b.addFinding("a pseudonymised export has %d people and lacks %d that opted out, of %d", len(seen), optedOut, len(b.plain))
	}
	return len(seen), optedOut, err
}

// never is the acknowledgement time of an unacknowledged change.
const never = time.Duration(math.MaxInt64)
