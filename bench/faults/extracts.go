package faults

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/meter"
	"vertebra/bench/people"
)

// ExtractRun says what Extracts does.
type ExtractRun struct {
	People, Writes int
	// If set, Reads replaces the default number of reads per second.
	Reads int
	// Steady is how long reads are measured before the first extract.
	Steady time.Duration
}

// ExtractResult is what Extracts has seen.
type ExtractResult struct {
	Nodes  int `json:"nodes"`
	People int `json:"people"`
	// Resources were in the first extract, which took Took without faults. WritesPerSecond were acknowledged meanwhile.
	Resources       int           `json:"resources"`
	Took            time.Duration `json:"took"`
	WritesPerSecond float64       `json:"writesPerSecond"`
	// The p99 of reads and the cores that all nodes used, before that extract and during it.
	ReadsBefore time.Duration `json:"readsBefore"`
	ReadsDuring time.Duration `json:"readsDuring"`
	CoresBefore float64       `json:"coresBefore"`
	CoresDuring float64       `json:"coresDuring"`
	// Kills came during the other two extracts, which took TookKilled. The one without names had Released people, and OptedOut
	// were left out.
	Kills      int           `json:"kills"`
	TookKilled time.Duration `json:"tookKilled"`
	Released   int           `json:"released"`
	OptedOut   int           `json:"optedOut"`
	Findings   []string      `json:"findings"`
}

// Wrong implements Seen.
func (r ExtractResult) Wrong() string { return countOf(r.Findings) }

// WriteText implements Seen.
func (r ExtractResult) WriteText(w io.Writer) error {
	_, err := fmt.Fprintf(w, "%d nodes, %d people: %d resources in %v, %.0f/s, beside %.0f writes/s\n"+
		"p99 of reads %.1f ms before, %.1f ms during (%.2f times); the nodes used %.2f cores before, %.2f during\n"+
		"two extracts through %d kills in %v; without names %d people, %d opt-outs left out\n%d findings\n",
		r.Nodes, r.People, r.Resources, r.Took.Round(100*time.Millisecond), ratio(float64(r.Resources), r.Took.Seconds()), r.WritesPerSecond,
		milliseconds(r.ReadsBefore), milliseconds(r.ReadsDuring), ratio(float64(r.ReadsDuring), float64(r.ReadsBefore)), r.CoresBefore, r.CoresDuring,
		r.Kills, r.TookKilled.Round(100*time.Millisecond), r.Released, r.OptedOut, len(r.Findings))
	for _, finding := range r.Findings {
		fmt.Fprintln(w, "  "+finding)
	}
	return err
}

const (
	bulkData      = "/bulk-data/FHIR/R4"
	extractDomain = "bench"
	// killEvery is the time between a node's return and the next kill.
	killEvery = 12 * time.Second
)

// extractBench is one run of Extracts.
type extractBench struct {
	*lab
	findings
	run    ExtractRun
	began  time.Time
	client *call.Client
	// given are the people that an extract with names has, each with its first version; plain are those that are not restricted.
	given map[string]uint64
	plain []string
	clinic
}

// Extracts loads people, and has them read, changed and opted out all the time. One extract is measured. Two more, with and without
// names, run while the nodes are killed in turn. Each has to be the state of one moment within its kick-off, with nobody doubled or
// missing.
func Extracts(ctx context.Context, c Config, run ExtractRun) (r ExtractResult, err error) {
	c.Bare = true
	b := &extractBench{run: run, given: map[string]uint64{}, client: call.NewClient(http.Header{
		"Nhsd-Access-Mode": {"application-restricted"}, "Nhsd-Application-Id": {"warehouse"},
		"Nhsd-Scopes": {"bulk:export bulk:export:" + extractDomain + " deid:pseudonymise:" + extractDomain},
	}, 2*time.Minute)}
	b.client.MaxAnswer = 1 << 30
	defer b.client.Close()
	r.Nodes, r.People = c.Nodes, run.People
	err = inLab(ctx, c, "export", func(l *lab) error {
		b.lab = l
		if err := b.loadPeople(ctx); err != nil {
			return err
		}
		working, stop := context.WithCancel(ctx)
		var clients sync.WaitGroup
		defer clients.Wait()
		defer stop()
		b.began = time.Now()
		b.beginClinic(working, &clients)
		measured, err := b.measure(ctx, &r)
		if err != nil {
			return err
		}
		named, anonymous, err := b.underKills(ctx, &r)
		if err != nil {
			return err
		}
		stop()
		clients.Wait()
		if r.Resources, err = b.judgeNamed(ctx, measured); err == nil {
			_, err = b.judgeNamed(ctx, named)
		}
		if err == nil {
			r.Released, r.OptedOut, err = b.judgeAnonymous(ctx, anonymous)
		}
		r.Findings = b.list()
		l.suspect = len(r.Findings) > 0
		return errors.Join(err, errors.Join(l.crashes()...))
	})
	return r, err
}

func (b *extractBench) now() time.Duration { return time.Since(b.began) }

func (b *extractBench) loadPeople(ctx context.Context) error {
	lines, to := io.Pipe()
	var making sync.WaitGroup
	making.Go(func() {
		out, g := bufio.NewWriter(to), people.New(b.config.Seed)
		for i := range b.run.People {
			p := g.Person(i)
			meta := gjson.GetBytes(p.Resource, "meta")
			if security := meta.Get("security.0.code").Str; p.Live && security != "V" {
				if b.given[string(p.Number)] = max(meta.Get("versionId").Uint(), 1); security != "R" {
					b.plain = append(b.plain, string(p.Number))
				}
			}
			if _, err := out.Write(append(p.AppendLine(nil), '\n')); err != nil {
				break
			}
		}
		to.CloseWithError(out.Flush())
	})
	_, err := b.nodes[0].load(ctx, lines, nil)
	lines.Close()
	if making.Wait(); err != nil {
		return err
	}
	b.config.say("%d people are loaded", b.run.People)
	return prepare(ctx, "http://"+b.nodes[0].admin+"/admin/v1/domains", http.Header{}, `{"domain":"`+extractDomain+`"}`, http.StatusOK)
}

// ask sends a request to one node after the other until one has dealt with it.
func (b *extractBench) ask(ctx context.Context, r call.Request) (call.Answer, error) {
	for try, late := 0, time.Now().Add(2*time.Minute); ; try++ {
		a, err := b.client.Send(ctx, b.nodes[try%len(b.nodes)].http, r)
		if err == nil && a.Settled() {
			return a, nil
		}
		if a.Status == http.StatusInternalServerError || time.Now().After(late) || wait(ctx, 100*time.Millisecond) != nil {
			return a, errors.Join(fmt.Errorf("status %d: %.300s", a.Status, a.Body), err, ctx.Err())
		}
	}
}

// bulkJob is an extract that was asked for at one time, begun at another, and is complete.
type bulkJob struct {
	asked, begun, done time.Duration
	manifest           gjson.Result
}

// pathOf is an address of the service without its node: each works at all of them.
func pathOf(address string) string { return address[max(strings.Index(address, bulkData), 0):] }

func (b *extractBench) extract(ctx context.Context, query string) (j bulkJob, err error) {
	j.asked = b.now()
	a, err := b.ask(ctx, call.New(http.MethodGet, bulkData+"/Patient/$export?_type=Patient"+query))
	j.begun = b.now()
	for status := pathOf(a.Header.Get("Content-Location")); err == nil && a.Status == http.StatusAccepted && wait(ctx, 250*time.Millisecond) == nil; {
		a, err = b.ask(ctx, call.New(http.MethodGet, status))
	}
	if err == nil && a.Status != http.StatusOK {
		err = fmt.Errorf("an extract: status %d: %.300s", a.Status, a.Body)
	}
	j.done, j.manifest = b.now(), gjson.ParseBytes(a.Body)
	return j, err
}

// measure takes one extract beside the clients' work, and nothing else.
func (b *extractBench) measure(ctx context.Context, r *ExtractResult) (bulkJob, error) {
	used := func() (cpu time.Duration) {
		for _, n := range b.nodes {
			one, _ := meter.Server{Process: n.processID()}.CPU()
			cpu += one
		}
		return cpu
	}
	_ = wait(ctx, b.run.Steady/2) // to warm up
	from, idle := b.now(), used()
	_ = wait(ctx, b.run.Steady)
	// The comparison needs at least one successful read.
	for limit := b.now() + checkPatience; b.readsP99(from, never) == 0 && b.now() < limit && ctx.Err() == nil; {
		_ = wait(ctx, 100*time.Millisecond)
	}
	before := used()
	j, err := b.extract(ctx, "")
	r.Took = j.done - j.asked
	r.CoresBefore, r.CoresDuring = ratio(float64(before-idle), float64(j.asked-from)), ratio(float64(used()-before), float64(r.Took))
	r.ReadsBefore, r.ReadsDuring, r.WritesPerSecond = b.readsP99(from, j.asked), b.readsP99(j.asked, j.done), ratio(float64(b.written(j.asked, j.done)), r.Took.Seconds())
	b.config.say("the first extract took %v", r.Took.Round(time.Second))
	return j, err
}

func (b *extractBench) underKills(ctx context.Context, r *ExtractResult) (named, anonymous bulkJob, err error) {
	var jobs, killing errgroup.Group
	jobs.Go(func() (err error) { named, err = b.extract(ctx, ""); return err })
	jobs.Go(func() (err error) { anonymous, err = b.extract(ctx, "&_purpose=research"); return err })
	running, done := context.WithCancel(ctx)
	killing.Go(func() error {
		for pause := time.Second / 4; wait(running, pause) == nil; pause = killEvery {
			n := b.nodes[r.Kills%len(b.nodes)]
			n.kill()
			r.Kills++
			_ = wait(ctx, 2*time.Second)
			if err := errors.Join(n.start(), n.waitReady(ctx)); err != nil {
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
func (b *extractBench) lines(ctx context.Context, j bulkJob, visit func(line []byte)) error {
	for _, file := range j.manifest.Get("output").Array() {
		a, err := b.ask(ctx, call.New(http.MethodGet, pathOf(file.Get("url").Str)))
		if err != nil {
			return err
		}
		if count := bytes.Count(a.Body, []byte("\n")); a.Status != http.StatusOK || int64(count) != file.Get("count").Int() {
			b.find("a file has status %d and %d lines, not %d", a.Status, count, file.Get("count").Int())
		}
		for line := range bytes.Lines(a.Body) {
			visit(line)
		}
	}
	return nil
}

// instant is the moment of an extract as the changes in it and those that it lacks bound it: after each of the first was sent, and
// before any of the others was acknowledged.
type instant struct{ after, before time.Duration }

func (c *instant) heed(change change, has bool) {
	if has {
		c.after = max(c.after, change.sent)
	} else {
		c.before = min(c.before, change.acknowledged)
	}
}

func (b *extractBench) judgeInstant(c instant) {
	if c.after > c.before {
		b.find("an extract is of no moment within its kick-off: it must be after %v and before %v", c.after, c.before)
	}
}

func (b *extractBench) judgeNamed(ctx context.Context, j bulkJob) (resources int, err error) {
	seen, moment := map[string]bool{}, instant{j.asked, j.begun}
	err = b.lines(ctx, j, func(line []byte) {
		number, version := gjson.GetBytes(line, "id").Str, gjson.GetBytes(line, "meta.versionId").Uint()
		first, given := b.given[number]
		changes := b.changes[number]
		if !given || seen[number] || version < first || version > first+uint64(len(changes)) {
			b.find("an extract has a person twice, or one that it must not have, or a version that nobody wrote")
		}
		seen[strings.Clone(number)] = true
		for i, change := range changes {
			moment.heed(change, first+uint64(i) < version)
		}
	})
	if b.judgeInstant(moment); len(seen) != len(b.given) {
		b.find("an extract has %d of %d people", len(seen), len(b.given))
	}
	return len(seen), err
}

func (b *extractBench) judgeAnonymous(ctx context.Context, j bulkJob) (released, optedOut int, err error) {
	seen, moment := map[string]bool{}, instant{j.asked, j.begun}
	err = b.lines(ctx, j, func(line []byte) {
		pseudonym := gjson.GetBytes(line, "identifier.0.value").Str
		if seen[pseudonym] || bytes.Contains(line, []byte(`"name"`)) {
			b.find("an extract without names has a person twice, or a name")
		}
		seen[strings.Clone(pseudonym)] = true
	})
	for some := range slices.Chunk(b.optOuts, 1000) {
		var numbers []string
		for _, o := range some {
			numbers = append(numbers, o.number)
		}
		r := call.New(http.MethodPost, "/de-id/v1/pseudonymise")
		r.Header.Set("Content-Type", "application/json")
		r.Body = fmt.Appendf(nil, `{"domain":%q,"type":"nhs-number","values":["%s"]}`, extractDomain, strings.Join(numbers, `","`))
		a, failed := b.ask(ctx, r)
		pseudonyms := gjson.GetBytes(a.Body, "values").Array()
		if len(pseudonyms) != len(some) {
			return 0, 0, errors.Join(fmt.Errorf("pseudonyms: status %d: %.300s", a.Status, a.Body), failed)
		}
		for i, pseudonym := range pseudonyms {
			if moment.heed(some[i].change, !seen[pseudonym.Str]); !seen[pseudonym.Str] {
				optedOut++
			}
		}
	}
	if b.judgeInstant(moment); len(seen)+optedOut != len(b.plain) {
		b.find("an extract without names has %d people and lacks %d that opted out, of %d", len(seen), optedOut, len(b.plain))
	}
	return len(seen), optedOut, err
}

// never is when a change was acknowledged that was not.
const never = time.Duration(math.MaxInt64)
