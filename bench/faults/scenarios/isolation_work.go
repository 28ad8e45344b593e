package scenarios

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/faults"
	"vertebra/bench/meter"
	"vertebra/bench/people"
	"vertebra/bench/workloads"
	"vertebra/cluster/backup"
	"vertebra/cluster/placement"
)

const (
	kindOverload, kindLoad, kindQuality = "overload", "load", "quality"
	kindFlood, kindStreams              = "flood", "streams"
	// stepTimeout bounds one step of background work.
	stepTimeout = 30 * time.Minute
	// traceService is the mailbox that accepts batch traces.
	traceService = "X26HC037"
	// qualityDelay is how long after a load the duplicate checks begin.
	qualityDelay = 15 * time.Second
)

// isolationWork is a kind of work that reads are measured beside.
type isolationWork struct {
	kind, unit string
	// If set, prepare runs before the measurement.
	prepare func(*isolationBench, context.Context) error
	// step does the work once, and returns how many units it completed.
	step func(*isolationBench, context.Context) (int, error)
}

// isolationWorks lists the work that a client or an operator can start. Indexing, flushes and compactions follow from a
// load, and collection from an overload of more than a minute.
func isolationWorks() []isolationWork {
	return []isolationWork{
		{kindOverload, "writes", (*isolationBench).measureCapacity, (*isolationBench).overload},
		{kindFlood, "writes", (*isolationBench).measureFewWriters, (*isolationBench).flood},
		{kindStreams, "patients", nil, (*isolationBench).streams},
		{kindLoad, "patients", nil, (*isolationBench).load},
		{kindQuality, "timers", (*isolationBench).awaitChecks, (*isolationBench).checks},
		{"export", "resources", nil, (*isolationBench).export},
		{"submission", "lines", (*isolationBench).createMailboxes, (*isolationBench).submit},
		{"trace", "rows", (*isolationBench).createMailboxes, (*isolationBench).trace},
		{"backup", "patients", nil, (*isolationBench).backUp},
		{"split", "splits", nil, (*isolationBench).splitOrMerge},
		{"copy", "nodes", nil, (*isolationBench).addAndRemoveNode},
	}
}

// IsolationKinds lists the kinds of work that Isolation can measure, in the order in which it does.
func IsolationKinds() (kinds []string) {
	for _, work := range isolationWorks() {
		kinds = append(kinds, work.kind)
	}
	return kinds
}

// load loads further patients through the first node.
func (b *isolationBench) load(ctx context.Context) (int, error) {
	first := b.loaded
	b.loaded += b.run.People
	return b.loadRange(ctx, b.lab.Nodes[0], first, b.run.People)
}

// loadRange loads count generated patients through a node, and returns how many it accepted.
func (b *isolationBench) loadRange(ctx context.Context, n *faults.Node, first, count int) (int, error) {
	lines, to := io.Pipe()
	defer lines.Close()
	go func() {
		out, generator := bufio.NewWriterSize(to, 1<<20), people.New(b.lab.Config.Seed)
		for i := range count {
			if _, err := out.Write(append(generator.Person(first+i).AppendLine(nil), '\n')); err != nil {
				break
			}
		}
		to.CloseWithError(out.Flush())
	}()
	summary, err := n.Load(ctx, lines, nil)
	b.retries.Add(summary.Retries + summary.Reconnects)
	return int(summary.Loaded), err
}

func (b *isolationBench) awaitChecks(ctx context.Context) error {
	return faults.Sleep(ctx, qualityDelay-b.run.Baseline)
}

// checks waits while the nodes check the loaded patients for duplicates. One timer checks several patients.
func (b *isolationBench) checks(ctx context.Context) (int, error) {
	nodes := adminsOf(b.lab.Nodes)
	before := meter.Timers(ctx, nodes)
	err := faults.Sleep(ctx, b.run.For)
	return int(meter.Timers(ctx, nodes) - before), err
}

// export exports all patients, and downloads the files.
func (b *isolationBench) export(ctx context.Context) (resources int, err error) {
	x := &exportBench{Lab: b.lab, client: call.NewClient(http.Header{
		"Nhsd-Access-Mode": {"application-restricted"}, "Nhsd-Application-Id": {uuid.NewString()}, "Nhsd-Scopes": {"bulk:export"},
	}, stepTimeout)}
	defer x.client.Close()
	x.client.MaxResponseBytes = 1 << 30
	job, err := x.extract(ctx, "")
	if err == nil {
		err = workloads.ReadExport(x.sender(ctx), job.manifest, func([]byte) { resources++ })
	}
	return resources, err
}

func (b *isolationBench) createMailboxes(ctx context.Context) error {
	err := b.lab.CreateMailbox(ctx, mailboxOf(submitter))
	for _, id := range []string{workloads.SubmissionService, traceService} {
		err = errors.Join(err, b.lab.CreateServiceMailbox(ctx, id))
	}
	return errors.Join(err, faults.Sleep(ctx, 2*time.Second)) // until every node knows the mailboxes
}

// submit submits a file of Encounters. Each file assigns them to other patients, so that no line is unchanged.
func (b *isolationBench) submit(ctx context.Context) (int, error) {
	b.living = append(b.living[1:], b.living[0])
	s := &submitBench{lab: b.lab, run: SubmitRun{Lines: b.run.People}, living: b.living}
	report, err := b.exchange(ctx, workloads.SubmissionService, "DSP_SUBMISSION", s.file())
	return int(gjson.GetBytes(report, "lines").Int()), err
}

// trace sends a batch trace by name, birth date and postcode.
func (b *isolationBench) trace(ctx context.Context) (int, error) {
	const workflow, maxRows = "SPINE_MPTPHASE4_TRACE", 100_000
	rows := b.living[:min(len(b.living), maxRows)]
	file := fmt.Appendf(nil, "MPTREQ_20261104093000,%s,20261104093000,%d\n", workflow, len(rows))
	for i, p := range rows {
		file = fmt.Appendf(file, "%d,,%s,%s,,0,%s,,,,,,,,%s\n", i, p.Family, p.Given[0], strings.ReplaceAll(p.BirthDate, "-", ""), p.Postcode)
	}
	reply, err := b.exchange(ctx, traceService, workflow, file)
	return strings.Count(string(reply), "\n") - 1, err
}

// exchange sends a file to a service's mailbox, and returns the reply.
func (b *isolationBench) exchange(ctx context.Context, to, workflow string, file []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	owner := &submitBench{lab: b.lab, client: call.NewClient(nil, 0)}
	defer owner.client.Close()
	owner.client.MaxResponseBytes = 1 << 30
	r := call.New(http.MethodPost, "/outbox")
	r.Body, r.Header = file, http.Header{
		"Mex-To": {to}, "Mex-Workflowid": {workflow}, "Mex-Localid": {uuid.NewString()}, "Mex-Subject": {"bench"},
		"Content-Type": {"application/octet-stream"},
	}
	_, err := owner.asOwner(ctx, 0, r)
	for err == nil {
		inbox, failed := owner.asOwner(ctx, 0, call.New(http.MethodGet, "/inbox"))
		if id := gjson.GetBytes(inbox, "messages.0").Str; id != "" {
			reply, err := owner.asOwner(ctx, 0, call.New(http.MethodGet, "/inbox/"+id))
			_, failed := owner.asOwner(ctx, 0, call.New(http.MethodPut, "/inbox/"+id+"/status/acknowledged"))
			return reply, errors.Join(err, failed)
		}
		err = errors.Join(failed, faults.Sleep(ctx, 100*time.Millisecond))
	}
	return nil, err
}

// backUp takes a full backup.
func (b *isolationBench) backUp(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	operate := func(method, path string, body, into any) error {
		return b.lab.Nodes[0].CallAdmin(ctx, faults.RequestTimeout, method, path, body, func(d *json.Decoder) error { return d.Decode(into) })
	}
	archive, err := os.MkdirTemp(b.lab.Dir, "archive")
	if err != nil {
		return 0, err
	}
	job := backup.Job{Archive: archive, Full: true}
	err = operate(http.MethodPost, "/admin/v1/backup/create", job, &job)
	for err == nil {
		var report backup.Report
		err = errors.Join(faults.Sleep(ctx, 100*time.Millisecond), operate(http.MethodGet, "/admin/v1/backup", nil, &report))
		if report.Failed != nil {
			return 0, errors.New(report.Failed.Error)
		}
		if report.Job == nil && report.Last != nil && report.Last.ID == job.ID {
			return b.loaded, nil
		}
	}
	return 0, err
}

// splitOrMerge splits the shard with the lowest slots, or merges its halves again. The shortest run has one split.
func (b *isolationBench) splitOrMerge(ctx context.Context) (splits int, err error) {
	var status placement.Status
	err = b.lab.WaitUntil(ctx, stepTimeout, "the shards have settled", func(s placement.Status) bool {
		status = s
		return s.Healthy && s.Settled
	})
	if err != nil {
		return 0, err
	}
	if shards := status.Shards[1:]; len(shards) == b.lab.Config.Shards {
		splits = 1
		lowest := slices.MinFunc(shards, func(a, b placement.ShardStatus) int { return cmp.Compare(a.Low, b.Low) })
		err = b.lab.Command(ctx, fmt.Sprintf("shards/%d/split", lowest.ID), struct{}{})
	} else {
		err = b.lab.Merge(ctx, faults.Neighbours(status)[0])
	}
	if err != nil {
		return 0, err
	}
	want := b.lab.Config.Shards + splits
	err = b.lab.WaitUntil(ctx, stepTimeout, fmt.Sprint("there are ", want, " shards"), func(s placement.Status) bool {
		return len(s.Shards)-1 == want && s.Healthy && s.Settled
	})
	if err != nil {
		return 0, err
	}
	return splits, faults.Sleep(ctx, time.Second) // so that every data centre sends requests to the new shards
}

// addAndRemoveNode makes the cluster copy replicas to a new node, and back again.
func (b *isolationBench) addAndRemoveNode(ctx context.Context) (int, error) {
	n, err := b.lab.NewNode(b.lab.Nodes[0].DataCentre)
	if err != nil {
		return 0, err
	}
	if err := b.lab.AddNode(ctx, n); err != nil {
		return 0, err
	}
	if err := b.lab.WaitHealthy(ctx, stepTimeout); err != nil {
		return 0, err
	}
	return 1, b.lab.RemoveNode(ctx, n, stepTimeout)
}
