package submissions

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/fhir/validate"
	"vertebra/api/framework/job"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/service"
	"vertebra/api/framework/textlines"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

// The service's mailbox, and the workflows of a file and its report.
const (
	mailbox        = "X26HC038"
	fileWorkflow   = "DSP_SUBMISSION"
	reportWorkflow = "DSP_SUBMISSION_REPORT"
)

const (
	// timeSlice is the time slice for starting new steps. The whole turn times out after 30 seconds.
	timeSlice = 10 * time.Second
	// surveyBytes is how much of a file is validated between checkpoints.
	surveyBytes = 64 << 20
)

// Config configures the service.
type Config struct {
	// Index searches for patients.
	Index matching.Index
	// Research connects research-only records to the national data opt-out.
	Research Research
}

// New returns the service.
func (c Config) New(env *service.Env) service.Module {
	counter := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"outcome"})
	}
	s := &server{
		env: env, index: c.Index, research: c.Research, storing: make(chan struct{}, 1),
		lines:   counter("vertebra_submissions_lines_total", "Lines of submitted files processed by this node."),
		files:   counter("vertebra_submissions_files_total", "Submitted files completed by this node."),
		retries: counter("vertebra_submissions_retries_total", "Retries of unmatched lines on this node."),
	}
	for o := range outcomes {
		s.lines.WithLabelValues(o.String())
	}
	for _, o := range []string{"read", "refused", "ignored"} {
		s.files.WithLabelValues(o)
	}
	for _, o := range []string{"matched", "unmatched", "expired"} {
		s.retries.WithLabelValues(o)
	}
	return service.Module{Name: "submissions", Records: s.recordTypes(), Hooks: service.Hooks{
		Inbox:      service.Inbox{Mailbox: mailbox, Workflows: []string{fileWorkflow}, Receive: s.receive},
		Tasks:      map[record.Table]service.Task{record.Unmatched: s.retryUnmatched, erasures.ID: s.runErasure},
		TaskWork:   map[record.Table]background.Kind{record.Unmatched: background.Rematch},
		OnMutation: c.Research.schedule,
		Metrics:    []prometheus.Collector{s.lines, s.files, s.retries},
	}}
}

type server struct {
	research Research
	env      *service.Env
	index    matching.Index
	// storing is a semaphore that lets one batch run at a time.
	storing               chan struct{}
	lines, files, retries *prometheus.CounterVec
}

// receive works on a file for one time slice. It ignores a message from a deleted mailbox.
func (s *server) receive(ctx context.Context, l service.InboundMessage) error {
	if l.From.Organisation == "" {
		s.files.WithLabelValues("ignored").Inc()
		return nil
	}
	err := s.turn(ctx, l)
	if errors.Is(err, job.ErrSuperseded) {
		l.RedeliverAfter(time.Second / 4)
		return nil
	}
	return err
}

// The phases of a file. The values are stored.
const (
	surveying = "surveying"
	storing   = "storing"
	reporting = "reporting"
)

// progress is the state of an organisation's current file. It outlives the file, to preserve Stamp.
type progress struct {
	// Message is the message ID of the file.
	Message string       `json:"message"`
	Phase   string       `json:"phase"`
	At      filePosition `json:"at"`
	// Stamp is the sequence number of the next batch.
	Stamp uint64 `json:"stamp"`
	// Surveyed counts the lines that are not blank.
	Surveyed int64  `json:"surveyed,omitempty"`
	Report   report `json:"report"`
	// Override is the sender's override when storing began. It holds for the whole file, because a batch that is
	// repeated must accept the same lines.
	Override validate.RuleSet `json:"override,omitempty"`
}

// progresses holds one checkpoint for each organisation.
var progresses = txn.Table[progress]{ID: record.Submissions}

// turn continues the steps in the package comment for one time slice.
func (s *server) turn(ctx context.Context, l service.InboundMessage) error {
	began := time.Now()
	patience := min(s.env.Now().Sub(l.Arrived).Abs()/8, time.Second)
	c, err := job.Load(ctx, s.env.Store, progresses, progresses.Key(record.Subject("submission/"+l.From.Organisation), ""))
	if err != nil {
		return err
	}
	p := &c.State
	if p.Message != l.ID {
		// Check the queue after loading the checkpoint, so that a delayed turn cannot restart a finished file.
		ahead, err := l.CountAhead(ctx, p.Message)
		if err != nil || ahead > 0 {
			l.RedeliverAfter(time.Duration(ahead)*time.Second/20 + patience)
			return err
		}
		*p = progress{Message: l.ID, Phase: surveying, Stamp: p.Stamp + 1}
	}
	var f *file
	done, err := job.Run(ctx, timeSlice-time.Since(began), func() (_ bool, err error) {
		switch {
		case p.Phase == reporting:
		case p.Phase == surveying:
			err = s.survey(ctx, l, c)
		case f == nil:
			f, err = openFile(l.RawBody, p.At)
		default:
			err = s.storeNext(ctx, l, f, c, began)
		}
		return p.Phase == reporting, err
	})
	if err != nil {
		return err
	}
	if !done {
		l.RedeliverAfter(0)
		return nil
	}
	_, err = l.ReplyInChunks(ctx, reportWorkflow, 1, func(int) io.Reader { return bytes.NewReader(p.Report.ndjson()) })
	return err
}

// survey validates the next part of the file, and saves the checkpoint.
func (s *server) survey(ctx context.Context, l service.InboundMessage, c *job.Checkpoint[progress]) error {
	p := &c.State
	why, err := p.survey(l.RawBody)
	if err == nil && p.Phase == storing {
		p.Override, err = s.env.Validation.Override(ctx, l.From.Application)
	}
	if err != nil {
		return err
	}
	if why != 0 {
		p.Report.add(max(p.At.Line, 1), lineResult{outcome: rejected, reason: why})
		p.Phase, p.At, p.Report.Counts[rejected] = reporting, filePosition{}, max(p.Surveyed, 1)
	}
	if err = c.Save(ctx, s.env.Store, nil); err == nil && why != 0 {
		s.files.WithLabelValues("refused").Inc()
	}
	return err
}

// survey reads up to surveyBytes, and returns any reason to reject the whole file. At the end of the file it starts the
// storing phase.
func (p *progress) survey(stored func(int64) io.Reader) (why reason, err error) {
	if p.At.Offset == 0 {
		p.At, err = detectFormat(stored)
	}
	var f *file
	if err == nil {
		f, err = openFile(stored, p.At)
	}
	for end := p.At.Offset + surveyBytes; err == nil && p.At.Offset < end; {
		var text []byte
		var tooLong bool
		if text, tooLong, err = f.next(); len(text) > 0 || tooLong {
			p.Surveyed++
		}
		if p.At = f.at; p.Surveyed > maxLines || p.At.Offset > maxFileBytes {
			return longFile, nil
		}
	}
	switch {
	case err == nil:
		p.At = f.place()
	case err == io.EOF:
		start := filePosition{make([]checkpoint, len(p.At.Checkpoints)), textlines.Position{Encoding: p.At.Encoding}}
		p.Phase, p.At, err = storing, start, nil
	case errors.Is(err, errCorruptGzip):
		return damagedFile, nil
	}
	return 0, err
}

// storeNext stores the next batch, unless the time slice ends while it waits for other files.
func (s *server) storeNext(ctx context.Context, l service.InboundMessage, f *file, c *job.Checkpoint[progress], began time.Time) error {
	p := &c.State
	over := time.NewTimer(timeSlice - time.Since(began) + time.Millisecond)
	defer over.Stop()
	select {
	case s.storing <- struct{}{}:
		defer func() { <-s.storing }()
	case <-over.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
	from := sender{l.From.Application, l.From.Organisation}
	worker := s.env.Scheduler.Worker(background.Submission)
	lines, ended, err := readBatch(ctx, worker, f, from.organisation)
	if err == nil {
		err = applyOverride(ctx, worker, lines, p.Override, from.organisation)
	}
	if err != nil {
		return err
	}
	// A view no older than this turn includes every write acknowledged before the file was sent.
	var ahead uint64
	err = s.env.Scheduler.Run(ctx, background.Submission, func(ctx context.Context) (err error) {
		ahead, err = s.storeBatch(ctx, lines, p.Stamp, from, min(time.Since(began), time.Second))
		return err
	})
	if errors.Is(err, job.ErrSuperseded) {
		// If the save succeeds, no other turn is ahead, and the stamp is left over from a sandbox reset.
		p.Stamp = ahead + 1
		return errors.Join(err, c.Save(ctx, s.env.Store, nil))
	}
	if err != nil {
		return err
	}
	before := p.Report.Counts
	for _, l := range lines {
		p.Report.add(l.number, l.verdict, l.notes...)
		p.Report.addWarnings(l.corrected)
	}
	p.At, p.Stamp = f.place(), p.Stamp+1
	if ended {
		p.Phase, p.At = reporting, filePosition{}
	}
	if err := c.Save(ctx, s.env.Store, nil); err != nil {
		return err
	}
	s.countFaults(lines, from)
	for o, n := range p.Report.Counts {
		s.lines.WithLabelValues(outcome(o).String()).Add(float64(n - before[o]))
	}
	if ended {
		s.files.WithLabelValues("read").Inc()
	}
	return nil
}
