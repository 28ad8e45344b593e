package batchtrace

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/service"
	"vertebra/api/framework/tabular"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

// The service's mailbox, the workflows of the two forms of request, and the workflow of the reply.
const (
	mailbox          = "X26HC037"
	originalWorkflow = "SPINE_MPTPHASE4_TRACE"
	currentWorkflow  = "SPINE_PDS_MESH_V1"
	replyWorkflow    = "SPINE_MPT_RESPONSE"
)

const (
	// timeSlice is the time slice for starting new parts. The whole turn times out after 30 seconds.
	timeSlice = 10 * time.Second
	// A part ends after partRows rows or on reaching partBytes. A chunk of the reply has chunkParts parts, typically 25
	// MiB of the permitted 100 MiB.
	partRows, partBytes, chunkParts = 500, 384 << 10, 250
	// rowConcurrency is the number of rows matched concurrently, to hide the latency of remote shards.
	rowConcurrency = 32
	// partTime is the time after which a part ends early, so that it is stored before the turn times out.
	partTime = 5 * time.Second
)

// Config configures the service.
type Config struct {
	// Index searches for patients.
	Index matching.Index
}

// New returns the service.
func (c Config) New(env *service.Env) service.Module {
	s := &server{env: env, matcher: matching.Matcher{Store: env.Store, Index: c.Index, Age: time.Second}}
	s.rows = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "vertebra_batchtrace_rows_total", Help: "Batch trace rows processed by this node.",
	})
	return service.Module{Name: "batchtrace", Records: recordTypes(), Hooks: service.Hooks{
		Inbox: service.Inbox{
			Mailbox: mailbox, Workflows: []string{originalWorkflow, currentWorkflow}, NeedsReferences: true, Receive: s.receive,
		},
		Timers:  map[record.Table]service.Timer{record.Traces: expire},
		Metrics: []prometheus.Collector{s.rows},
	}}
}

type server struct {
	env     *service.Env
	matcher matching.Matcher
	rows    prometheus.Counter
}

// receive works on a file for one time slice.
func (s *server) receive(ctx context.Context, l service.InboundMessage) error {
	err := s.turn(ctx, l)
	if errors.Is(err, job.ErrSuperseded) {
		l.RedeliverAfter(time.Second / 4)
		return nil
	}
	return err
}

// turn performs the next of the steps that the package comment lists.
func (s *server) turn(ctx context.Context, l service.InboundMessage) error {
	delay := min(time.Second/4+s.env.Now().Sub(l.Arrived).Abs()/8, 30*time.Second)
	c, err := job.Load(ctx, s.env.Store, traces, traces.Key(record.Subject("trace/"+l.From.Application), ""))
	if err != nil {
		return err
	}
	p := &c.State
	switch {
	case c.Version != 0 && p.Message != l.ID && !p.Replied: // another file is in progress
		l.RedeliverAfter(delay)
		return nil
	case p.Message != l.ID, !p.SkipsEmptyRows && p.Answered < p.Rows: // a new file, or one that an older release has begun
		old := *p
		*p = progress{Message: l.ID}
		if err := s.save(ctx, c, old.dropParts); err != nil {
			return err
		}
	}
	switch {
	case p.Replied:
		return nil
	case p.Code == "":
		if p.survey, err = surveyFile(l.Body, l.Workflow, l.Arrived); err != nil {
			return err
		}
		l.RedeliverAfter(0)
		return s.save(ctx, c, nil)
	case p.Answered < p.Rows:
		in, err := p.resume(l.Body)
		if err == nil {
			_, err = job.Run(ctx, timeSlice, func() (bool, error) {
				err := s.matchPart(ctx, l, in, c)
				// If the part ended early, in has read past the next row, so the next turn must reopen the file.
				return p.Answered >= p.Rows || in.Offset() != p.Offset, err
			})
		}
		l.RedeliverAfter(0)
		return err
	}
	chunks := max(1, (p.Parts+chunkParts-1)/chunkParts)
	whole, err := l.ReplyInChunks(ctx, replyWorkflow, chunks, func(n int) io.Reader {
		body := &partReader{ctx: ctx, view: s.env.Store.Within(0), of: *c, next: (n - 1) * chunkParts, end: min(n*chunkParts, p.Parts)}
		if n == 1 {
			appendRow(&body.buffer, p.Reference, replyWorkflow, strconv.Itoa(p.Rows), p.Code)
		}
		return body
	})
	if err != nil || !whole {
		l.RedeliverAfter(0)
		return err
	}
	old := *p
	p.Replied, p.Parts = true, 0
	return s.save(ctx, c, old.dropParts)
}

// matchPart matches the next rows, and stores their results as one part.
func (s *server) matchPart(ctx context.Context, l service.InboundMessage, in *tabular.Reader, c *checkpoint) error {
	p := &c.State
	type line struct {
		row   []string
		end   int64
		found fhir.Number
	}
	var lines []line
	for len(lines) < min(partRows, p.Rows-p.Answered) && in.Offset()-p.Offset < partBytes {
		row, err := in.Next()
		if err != nil {
			return err
		}
		lines = append(lines, line{row: row.Cells, end: in.Offset()})
	}
	matched, err := service.ParallelFor(ctx, partTime, len(lines), rowConcurrency, func(ctx context.Context, i int) error {
		return s.env.Scheduler.Run(ctx, background.BatchTrace, func(ctx context.Context) (err error) {
			var result matching.Result
			sent := request{lines[i].row, p.Layout}
			details, fault := sent.parse()
			if fault == "" {
				result, err = s.matcher.Match(ctx, details)
			}
			lines[i].row, lines[i].found = sent.reply(fault, result, s.env.Now())
			return err
		})
	})
	if err != nil {
		return err
	}
	var part bytes.Buffer
	var found []record.Subject
	before := p.Answered
	for i := 0; i < matched && part.Len() < partBytes; i++ {
		appendRow(&part, lines[i].row...)
		if lines[i].found != "" {
			found = append(found, record.Subject(lines[i].found))
		}
		p.Answered, p.Offset = p.Answered+1, lines[i].end
	}
	if err := s.env.Server.AuditRead("TraceBatch", l.From, found); err != nil {
		return err
	}
	p.Parts++
	err = s.save(ctx, c, func(tx *txn.Tx) error {
		tx.BlindWrite(record.Write{Key: partKey(tx.Subject(), p.Parts-1), Version: 1, Body: part.Bytes()})
		return nil
	})
	if err != nil {
		return err
	}
	s.rows.Add(float64(p.Answered - before))
	return nil
}
