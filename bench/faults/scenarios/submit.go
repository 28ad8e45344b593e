package scenarios

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/people"
	"vertebra/bench/workloads"
	"vertebra/cluster"
	"vertebra/storage"
	"vertebra/storage/record"
)

// SubmitRun configures [Submit]. The file has Lines lines about People patients. If Kill is set, the node that
// processes it is killed halfway.
type SubmitRun struct {
	Lines, People int
	Kill          bool
	// Steady is the wait between the load and the file.
	Steady time.Duration
}

// SubmitResult is the result of [Submit].
type SubmitResult struct {
	Lines int `json:"lines"`
	// Took is the time from the first byte to the report. CPU is the total of all nodes, or 0 if one was killed.
	Took   time.Duration `json:"took"`
	CPU    time.Duration `json:"cpu"`
	Killed string        `json:"killed,omitempty"`
	// Report is the report's first line. Held counts the resources stored under the correct patient.
	Report   string   `json:"report"`
	Held     int      `json:"held"`
	Findings []string `json:"findings,omitempty"`
}

// publishedPeak is the published peak ingestion rate of a national spine, in records per second.
const publishedPeak = 4088

// WriteText implements [faults.Report].
func (s SubmitResult) WriteText(w io.Writer) error {
	text := fmt.Sprintf("%d lines in %v: %.0f per second (the published peak is %d)", s.Lines, s.Took.Round(10*time.Millisecond), float64(s.Lines)/s.Took.Seconds(), publishedPeak)
	if s.CPU > 0 {
		text += fmt.Sprintf(", %v of CPU per line on all nodes", (s.CPU / time.Duration(s.Lines)).Round(time.Microsecond))
	}
	if s.Killed != "" {
		text += ", " + s.Killed + " was killed"
	}
	_, err := fmt.Fprintf(w, "%s\n%s\n%d resources are held once, with their people\n%s", text, s.Report, s.Held, strings.Join(append(s.Findings, ""), "\n"))
	return err
}

// Wrong implements [faults.Report].
func (s SubmitResult) Wrong() string { return strings.Join(s.Findings, "; ") }

const (
	submitter        = "BENCHS"
	submitChunkBytes = 32 << 20
	// In every twenty lines, one identifies its patient by name, and one reuses the identifier from movedFrom lines
	// earlier, which is in an earlier batch.
	namedLine, movingLine, movedFrom = 3, 19, 1509
	// submitTimeout is the longest allowed time without progress.
	submitTimeout = 2 * time.Minute
)

// submitBench is the state of one run of [Submit].
type submitBench struct {
	lab    *faults.Lab
	run    SubmitRun
	client *call.Client
	// living lists the patients that lines refer to. holder maps each identifier to the index of the patient that must
	// hold its resource, or -1.
	living []people.Person
	holder []int32
	moved  int
	result SubmitResult
}

// Submit sends a file of activity to a new cluster, and checks its report and what the nodes have stored.
func Submit(ctx context.Context, c faults.Config, r SubmitRun) (SubmitResult, error) {
	b := &submitBench{run: r, client: call.NewClient(nil, 2*time.Minute), result: SubmitResult{Lines: r.Lines}}
	defer b.client.Close()
	c.Bare = true
	err := faults.WithLab(ctx, c, "submit", func(l *faults.Lab) error {
		b.lab = l
		if err := b.prepare(ctx); err != nil {
			return err
		}
		report, err := b.submit(ctx, b.file())
		if err != nil {
			return err
		}
		b.checkReport(report)
		err = b.checkReplicas(ctx)
		l.KeepData = len(b.result.Findings) > 0
		return errors.Join(err, errors.Join(l.Crashes()...))
	})
	return b.result, err
}

// prepare creates the mailboxes and loads the patients.
func (b *submitBench) prepare(ctx context.Context) error {
	first := b.lab.Nodes[0]
	err := errors.Join(b.lab.CreateMailbox(ctx, mailboxOf(submitter)),
		b.lab.CreateServiceMailbox(ctx, workloads.SubmissionService))
	if err != nil {
		return err
	}
	in, out := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		defer out.Close()
		generator := people.New(b.lab.Config.Seed)
		for i := range b.run.People {
			p := generator.Person(i)
			if _, err := out.Write(append(p.AppendLine(nil), '\n')); err != nil {
				return // the loader reports the error
			}
			p.Resource, p.PDS = nil, nil
			if p.Live {
				b.living = append(b.living, p)
			}
		}
	}()
	_, err = first.Load(ctx, in, nil)
	_ = in.Close()
	<-written
	b.lab.Config.Logf("%d people are loaded", b.run.People)
	return errors.Join(err, faults.Sleep(ctx, max(b.run.Steady, 2*time.Second))) // until every node knows the mailboxes
}

// file returns the gzipped lines, and records their expected outcome.
func (b *submitBench) file() []byte {
	var file bytes.Buffer
	w, _ := gzip.NewWriterLevel(&file, gzip.BestSpeed) // the level is valid, and a bytes.Buffer does not fail
	dice := rand.New(rand.NewPCG(b.lab.Config.Seed, 30))
	b.holder = slices.Repeat([]int32{-1}, b.run.Lines)
	for i := range b.run.Lines {
		id, place := i, dice.IntN(len(b.living))
		p := b.living[place]
		subject := fmt.Sprintf(`"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}}`, string(p.Number))
		if i%20 == namedLine && len(p.Given) > 0 {
			subject = fmt.Sprintf(`"subject":{"reference":"#p"},"contained":[{"resourceType":"Patient","id":"p","name":[{"family":%q,"given":[%q]}],`+
				`"gender":%q,"birthDate":%q,"address":[{"postalCode":%q}]}]`, p.Family, p.Given[0], p.Gender, p.BirthDate, p.Postcode)
		} else if i%20 == movingLine && i >= movedFrom {
			id, b.moved = i-movedFrom, b.moved+1
		}
		b.holder[id] = int32(place)
		fmt.Fprintf(w, `{"resourceType":"Encounter","identifier":[{"system":"https://trust.example/visits","value":"%d"}],"status":"finished",`+
			`"class":{"system":"http://terminology.hl7.org/CodeSystem/v3-ActCode","code":"IMP"},"type":[{"coding":[{"system":"http://snomed.info/sct",`+
			`"code":"32485007","display":"Hospital admission"}]}],%s,"period":{"start":"2026-10-%02dT09:30:00Z","end":"2026-10-28"},"length":{"value":%d,"unit":"min"}}`+"\n",
			id, subject, 1+dice.IntN(28), i)
	}
	_ = w.Close()
	return file.Bytes()
}

// asOwner sends a request as the submitter, with a path relative to its mailbox, to the first running node from index k
// on.
func (b *submitBench) asOwner(ctx context.Context, k int, r call.Request) ([]byte, error) {
	r.Path = "/messageexchange/" + submitter + r.Path
	maps.Copy(r.Header, mailboxOf(submitter).AuthHeader())
	a, err := b.client.Send(ctx, b.lab.RunningNode(k).HTTP, r)
	if err == nil && a.Status/100 != 2 {
		err = fmt.Errorf("faults: a %s of the mailbox got status %d", r.Method, a.Status)
	}
	return a.Body, err
}

// submit sends the file and returns its report.
func (b *submitBench) submit(ctx context.Context, file []byte) (report []byte, err error) {
	cpu := func() (sum time.Duration) {
		for _, n := range b.lab.Nodes {
			used, _ := meter.Server{Process: n.ProcessID()}.CPU()
			sum += used
		}
		return sum
	}
	began, before, path := time.Now(), cpu(), "/outbox"
	chunks := slices.Collect(slices.Chunk(file, submitChunkBytes))
	for i, chunk := range chunks {
		r := call.New(http.MethodPost, path)
		if i > 0 {
			r.Path += fmt.Sprint("/", i+1)
		}
		r.Body, r.Header = chunk, workloads.SubmissionHeader()
		r.Header.Set("Mex-Localid", "bench")
		r.Header.Set("Mex-Chunk-Range", fmt.Sprint(i+1, ":", len(chunks)))
		r.Header.Set("Content-Type", "application/octet-stream")
		taken, err := b.asOwner(ctx, 0, r)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			path += "/" + gjson.GetBytes(taken, "message_id").Str
		}
	}
	done, moved := 0, time.Now()
	for try := 0; time.Since(moved) < submitTimeout; try++ {
		if err := faults.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, err
		}
		if try%10 == 0 || b.run.Kill && b.result.Killed == "" {
			if now := b.linesDone(ctx); now != done {
				done, moved = now, time.Now()
			}
		}
		if b.run.Kill && b.result.Killed == "" && done >= b.run.Lines/2 {
			b.result.Killed = killLeaderOf(ctx, b.lab, workloads.SubmissionService)
		}
		// Both requests go to one node, because the killed one may start between them and does not serve at once.
		node := slices.Index(b.lab.Nodes, b.lab.RunningNode(try))
		inbox, _ := b.asOwner(ctx, node, call.New(http.MethodGet, "/inbox")) // the loop retries
		if id := gjson.GetBytes(inbox, "messages.0").Str; id != "" {
			b.result.Took = time.Since(began)
			if b.result.Killed == "" {
				b.result.CPU = cpu() - before
			}
			return b.asOwner(ctx, node, call.New(http.MethodGet, "/inbox/"+id))
		}
	}
	return nil, fmt.Errorf("faults: no report arrived, and no line was processed for %v", submitTimeout)
}

// linesDone returns the number of lines that the running processes have handled.
func (b *submitBench) linesDone(ctx context.Context) (lines int) {
	for _, n := range b.lab.Nodes {
		figures, _ := meter.ReadMetrics(ctx, n.Admin) // a node that is down has counted nothing
		lines += int(figures.Sum("vertebra_submissions_lines_total"))
	}
	return lines
}

func (b *submitBench) find(format string, arguments ...any) {
	b.result.Findings = append(b.result.Findings, fmt.Sprintf(format, arguments...))
}

// checkReport checks the report's counts. A line with only a name may be unmatched, and must then not be stored.
func (b *submitBench) checkReport(report []byte) {
	var faults string
	b.result.Report, faults, _ = strings.Cut(string(report), "\n")
	unmatched := 0
	for fault := range strings.Lines(faults) {
		if i := int(gjson.Get(fault, "line").Int()) - 1; i%20 == namedLine && i < b.run.Lines {
			b.holder[i], unmatched = -1, unmatched+1
		}
	}
	want := workloads.Counts{
		"stored": int64(b.run.Lines - b.moved - unmatched), "replaced": int64(b.moved), "unmatched": int64(unmatched),
	}
	if err := workloads.ParseCounts(report).Check(want); err != nil {
		b.find("%v", err)
	}
	if lines := int(gjson.Get(b.result.Report, "lines").Int()); lines != b.run.Lines {
		b.find("the report counts %d lines, want %d", lines, b.run.Lines)
	}
}

// checkReplicas stops the nodes, and checks each shard at the replica with the highest applied index.
func (b *submitBench) checkReplicas(ctx context.Context) error {
	if err := b.lab.WaitHealthy(ctx, faults.ReadyTimeout); err != nil {
		return err
	}
	type tally struct {
		applied      uint64
		right, wrong int
	}
	shards := map[record.Slot]tally{}
	for _, n := range b.lab.Nodes {
		if err := n.Stop(); err != nil {
			return err
		}
		err := cluster.ReadReplicas(n.DataPath(), nil, func(view *storage.View, shard *storage.Shard) error {
			t, seen := tally{applied: shard.AppliedIndex()}, make([]bool, len(b.holder))
			low, high := shard.Slots()
			for rec, err := range view.Records(record.Activities, low, high) {
				if err != nil {
					return err
				}
				id := gjson.GetBytes(rec.Body, "identifier.0.value").Uint()
				if id < uint64(len(seen)) && !seen[id] && b.holder[id] >= 0 && string(b.living[b.holder[id]].Number) == string(rec.Key.Subject) {
					t.right, seen[id] = t.right+1, true
				} else {
					t.wrong++
				}
			}
			if t.applied > shards[low].applied {
				shards[low] = t
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	due, wrong := len(slices.DeleteFunc(b.holder, func(place int32) bool { return place < 0 })), 0
	for _, t := range shards {
		b.result.Held, wrong = b.result.Held+t.right, wrong+t.wrong
	}
	if b.result.Held != due || wrong > 0 {
		b.find("%d resources are missing, and %d are held twice or by another person", due-b.result.Held, wrong)
	}
	return nil
}
