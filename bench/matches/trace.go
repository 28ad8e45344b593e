package matches

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/drive"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// TraceResult is the result of one batch trace.
type TraceResult struct {
	// By is "number" or "misspelt name".
	By string
	// Right and Wrong count the correctly and incorrectly matched rows.
	Rows, Right, Wrong int
	Took               time.Duration
	// Idle and Busy are the p99 read latencies before and during the trace.
	Idle, Busy time.Duration
	// MemoryGrowth is the peak growth of the node's memory in bytes.
	MemoryGrowth int64

	// idleReads and busyReads count the reads on which Idle and Busy rest.
	idleReads, busyReads int64
}

// String is a line of the report.
func (t TraceResult) String() string {
	return fmt.Sprintf("by %-13s %d rows, %d found, %d wrongly; %.0f rows/s; reads' p99 %v, before %v; memory grew by %d MiB",
		t.By, t.Rows, t.Right, t.Wrong, float64(t.Rows)/t.Took.Seconds(),
		outcome.Describe(t.Busy, 99, t.busyReads), outcome.Describe(t.Idle, 99, t.idleReads), t.MemoryGrowth>>20)
}

const (
	// traceService is the mailbox that takes files.
	traceService = "X26HC037"
	// readRate is the number of background reads per second.
	readRate = 200
	// chunkBytes bounds a chunk of a reply.
	chunkBytes = 100 << 20
)

// tracer sends batch trace files and measures concurrent reads.
type tracer struct {
	Node
	mailbox          call.Mailbox
	owner, clinician *call.Client
	dice             *rand.Rand
}

// newTracer creates a tracer and its mailbox. The caller must close it.
func newTracer(ctx context.Context, n Node) (*tracer, error) {
	t := &tracer{
		Node: n, dice: rand.New(rand.NewPCG(n.Generator.Seed(), 30)),
		mailbox:   call.Mailbox{ID: fmt.Sprintf("T%08X", uuid.New().ID()), Password: uuid.NewString(), Key: uuid.NewString()},
		owner:     call.NewClient(nil, requestTimeout),
		clinician: call.NewClient(http.Header{"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"bench"}}, requestTimeout),
	}
	t.owner.MaxResponseBytes = chunkBytes
	for _, id := range []string{t.mailbox.ID, traceService} {
		r := call.New(http.MethodPost, "/admin/v1/mailboxes")
		r.Body = fmt.Appendf(nil, `{"mailbox_id":%q,"ods_code":"BENCH","password":%q,"shared_key":%q,"service":%t,"sends":["*"]}`,
			id, t.mailbox.Password, t.mailbox.Key, id == traceService)
		if a, err := ask(ctx, t.owner, n.Admin, r); err != nil && a.Status != http.StatusConflict { // the service's mailbox may exist
			t.close()
			return nil, fmt.Errorf("cannot create a mailbox: %w", err)
		}
	}
	return t, nil
}

func (t *tracer) close() {
	t.owner.Close()
	t.clinician.Close()
}

// BatchTraces traces one file by NHS number and one by misspelt name, and passes each result to the callback.
func BatchTraces(ctx context.Context, n Node, rows int, notify func(TraceResult)) error {
	t, err := newTracer(ctx, n)
	if err != nil {
		return err
	}
	defer t.close()
	for _, by := range []string{"number", "misspelt name"} {
		result, err := t.trace(ctx, by, rows)
		if err != nil {
			return fmt.Errorf("by %s: %w", by, err)
		}
		notify(result)
	}
	return nil
}

// file returns a request file that lists the patients in order, repeating them if necessary.
func (t *tracer) file(by string, rows int) []byte {
	return traceFile(rows, func(i int) resident {
		p := t.Generator.Person(i % t.People)
		if by != "number" {
			p.Number, p.Family = "", mistyped(t.dice, p.Family)
		}
		return resident{string(p.Number), p.Family, p.Given[0], p.Gender, p.BirthDate, p.Postcode}
	})
}

// traceFile returns a request file with the given rows.
func traceFile(rows int, row func(i int) resident) []byte {
	file := fmt.Appendf(nil, "MPTREQ_20261104093000,SPINE_MPTPHASE4_TRACE,20261104093000,%d\n", rows)
	for i := range rows {
		r := row(i)
		first, further, _ := strings.Cut(r.given, " ")
		gender := map[string]int{"male": 1, "female": 2}[r.gender]
		file = fmt.Appendf(file, "%d,%s,%s,%s,%s,%d,%s,,,,,,,,%s\n",
			i, r.number, r.family, first, further, gender, strings.ReplaceAll(r.birth, "-", ""), r.postcode)
	}
	return file
}

// send sends a request file.
func (t *tracer) send(ctx context.Context, name string, file []byte) error {
	req := call.New(http.MethodPost, "/outbox")
	req.Body, req.Header = file, http.Header{
		"Mex-To": {traceService}, "Mex-Workflowid": {"SPINE_MPTPHASE4_TRACE"}, "Mex-Localid": {name}, "Mex-Subject": {name},
		"Content-Type": {"application/octet-stream"},
	}
	_, err := t.asOwner(ctx, req)
	return err
}

// poll returns the ID of the reply to a file, or "" while it may still arrive.
func (t *tracer) poll(ctx context.Context, sent time.Time, rows int) (string, error) {
	inbox, err := t.asOwner(ctx, call.New(http.MethodGet, "/inbox"))
	if err == nil && time.Since(sent) > 2*time.Minute+time.Duration(rows)*20*time.Millisecond {
		err = errors.New("no reply arrived")
	}
	return gjson.GetBytes(inbox.Body, "messages.0").Str, err
}

func (t *tracer) trace(ctx context.Context, by string, rows int) (TraceResult, error) {
	result, file := TraceResult{By: by, Rows: rows}, t.file(by, rows)
	quiet := time.Now().Add(min(time.Duration(rows)*100*time.Microsecond, 20*time.Second))
	idle, before, err := t.watch(ctx, func() (bool, error) { return time.Now().After(quiet), nil })
	if err != nil {
		return result, err
	}
	if err := t.send(ctx, by, file); err != nil {
		return result, err
	}
	began, reply := time.Now(), ""
	busy, most, err := t.watch(ctx, func() (_ bool, err error) {
		reply, err = t.poll(ctx, began, rows)
		return reply != "", err
	})
	if err != nil {
		return result, err
	}
	result.Took, result.MemoryGrowth = time.Since(began), max(most-before, 0)
	result.Idle, result.idleReads = idle.Rounded(99), idle.Count()
	result.Busy, result.busyReads = busy.Rounded(99), busy.Count()
	numbers, err := t.download(ctx, reply, rows)
	for i, number := range numbers {
		if p := t.Generator.Person(i % t.People); number == string(p.Number) {
			result.Right++
		} else if number != "" && p.Live {
			result.Wrong++
		}
	}
	return result, err
}

// watch reads patients in an open loop, polling done four times per second. It returns the latencies and the node's
// peak memory.
func (t *tracer) watch(ctx context.Context, done func() (bool, error)) (times outcome.Histogram, memory int64, err error) {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	var polling sync.WaitGroup
	polling.Go(func() {
		defer stop()
		for i, over, tick := 0, false, time.Tick(time.Second/4); !over && err == nil && reading.Err() == nil; i++ {
			if i%4 == 0 {
				figures, _ := meter.ReadMetrics(ctx, t.Admin) // a missed sample is harmless
				memory = max(memory, int64(figures["process_resident_memory_bytes"]))
			}
			<-tick
			over, err = done()
		}
	})
	var mu sync.Mutex // guards times and readErr
	times = outcome.NewHistogram()
	var readErr error
	drive.Offer(reading, readRate, t.Generator.Seed(), func(i int, due time.Time) {
		const stride = 1_000_003 // a prime, which scatters the reads
		req := call.New(http.MethodGet, call.Demographics+"/Patient/"+string(t.Generator.Number(i*stride%t.People)))
		resp, err := t.clinician.Send(ctx, t.HTTP, req)
		mu.Lock()
		defer mu.Unlock()
		times.Record(time.Since(due))
		if !resp.OutcomeKnown() {
			readErr = errors.Join(err, fmt.Errorf("a read failed with status %d", resp.Status))
			stop()
		}
	})
	polling.Wait()
	return times, memory, errors.Join(err, readErr, ctx.Err())
}

// download downloads a reply, and returns the matched NHS number of each row, or "".
func (t *tracer) download(ctx context.Context, message string, count int) ([]string, error) {
	var text []byte
	for chunk, more := 1, true; more; chunk++ {
		a, err := t.asOwner(ctx, call.New(http.MethodGet, fmt.Sprint("/inbox/", message, "/", chunk)))
		if err != nil {
			return nil, err
		}
		text, more = append(text, a.Body...), a.Status == http.StatusPartialContent
	}
	header, text, _ := bytes.Cut(text, []byte("\n"))
	rows := csv.NewReader(bytes.NewReader(text))
	const code, matchedNumber = 24, 25 // columns
	numbers := make([]string, count)
	for i := range numbers {
		row, err := rows.Read()
		if err != nil || len(row) <= matchedNumber || row[0] != fmt.Sprint(i) {
			return nil, fmt.Errorf("the reply %.80q lacks row %d", header, i)
		}
		if row[code] == "00" || row[code] == "90" {
			numbers[i] = row[matchedNumber]
		}
	}
	_, err := t.asOwner(ctx, call.New(http.MethodPut, "/inbox/"+message+"/status/acknowledged"))
	return numbers, err
}

// asOwner sends a request whose path is below the mailbox's.
func (t *tracer) asOwner(ctx context.Context, r call.Request) (call.Response, error) {
	r.Path = "/messageexchange/" + t.mailbox.ID + r.Path
	maps.Copy(r.Header, t.mailbox.AuthHeader())
	return ask(ctx, t.owner, t.HTTP, r)
}
