package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// ErrStalled is returned when no line completes for Options.StallTimeout.
var ErrStalled = errors.New("load: no progress")

// maxServerErrors limits the attempts for a line that causes internal server errors, so that it cannot block the load.
const maxServerErrors = 5

// Run loads the records in input. The summary is valid even with an error, which may be ErrStalled, ErrOtherInput, a
// *RejectedError, a read error or the error of ctx. Calling Run with the same checkpoint resumes the load.
func Run(ctx context.Context, client vertebrav1.LocatorClient, input io.Reader, o Options) (Summary, error) {
	o = o.withDefaults()
	from, err := startOf(o)
	if err != nil {
		return Summary{}, err
	}
	merges := &mergeLines{numbers: map[place]string{}, places: map[string]place{}}
	lines, from, err := linesFrom(input, o, from, merges.note)
	if err != nil {
		return Summary{}, err
	}
	if o.Prepare != nil {
		lines = &preparedLines{lines, o.Prepare}
	}
	if o.OnWarning == nil {
		return send(ctx, client, lines, o, from)
	}
	onBad := o.OnBad
	o.OnBad = func(bad BadLine) {
		merges.reject(bad)
		onBad(bad)
	}
	summary, err := send(ctx, client, watchedLines{lines, merges.note}, o, from)
	if err == nil {
		err = merges.check(ctx, client, o)
	}
	return summary, err
}

// send sends the lines that follow a checkpoint, and returns when all are complete.
func send(ctx context.Context, client vertebrav1.LocatorClient, lines lineSource, o Options, from Checkpoint) (Summary, error) {
	ctx, cancel := context.WithCancel(ctx)
	now := time.Now()
	l := &loader{
		Options: o, client: client,
		batches:  make(chan *batch),
		session:  openSession(ctx, client, o.InFlight),
		subjects: map[string]struct{}{},
		wake:     time.NewTimer(time.Hour),
		patience: time.NewTimer(o.StallTimeout),
		started:  now, written: now,
		resumed: from, done: from,
	}
	ended := make(chan error, 1)
	read := make(chan line, l.BatchLines)
	go cutBatches(ctx, read, l.Options, l.batches)
	go func() { ended <- readLines(ctx, lines, read) }()
	err := l.run(ctx)
	l.closeSession()
	cancel()
	if inputErr := <-ended; err == nil && inputErr != nil {
		err = fmt.Errorf("load: input: %w", inputErr)
	}
	kept := l.finish(err)
	if err == nil {
		err = kept
	}
	return l.summary(), err
}

func startOf(o Options) (Checkpoint, error) {
	if o.Checkpoint == "" {
		return Checkpoint{}, nil
	}
	return readCheckpoint(o.Checkpoint)
}

// loader is the state of a Run. One goroutine owns it: readers, senders and receivers
// talk to it over channels.
type loader struct {
	Options
	client  vertebrav1.LocatorClient
	batches chan *batch
	session *session // nil while disconnected

	// window holds the incomplete batches in input order. held waits because it shares a subject with one of them.
	window   []*batch
	held     *batch
	subjects map[string]struct{}

	// failures counts broken streams since the last response. reopen is the time of the next attempt.
	failures int
	reopen   time.Time
	wake     *time.Timer
	patience *time.Timer

	started             time.Time
	resumed             Checkpoint
	done                Checkpoint
	written             time.Time
	loadedNow           int64
	vaccinationsNow     int64
	othersNow           int64
	retries, reconnects int64
	broke               error // the last stream error
}

// run is the main loop. It returns nil once every line is complete.
func (l *loader) run(ctx context.Context) error {
	input := l.batches
	for {
		l.admit()
		l.dispatch(ctx)
		if err := l.settle(); err != nil {
			return err
		}
		if input == nil && l.held == nil && len(l.window) == 0 {
			return ctx.Err() // cancellation also closes the input
		}
		select {
		case b, more := <-l.room(input):
			l.held = b
			if !more {
				input = nil
			}
		case resp := <-l.responses():
			if err := l.handleResponse(resp); err != nil {
				return err
			}
		case err := <-l.broken():
			if err := l.reconnectLater(ctx, err); err != nil {
				return err
			}
		case <-l.wake.C:
		case <-l.patience.C:
			if len(l.window) > 0 {
				err := fmt.Errorf("%w for %v", ErrStalled, l.StallTimeout)
				if l.failures > 0 {
					err = fmt.Errorf("%w: %w", err, l.broke)
				}
				return err
			}
			l.patience.Reset(l.StallTimeout) // it is the input that is slow
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// room returns the input while another batch can be taken in, and nil otherwise.
func (l *loader) room(input chan *batch) chan *batch {
	if l.held != nil || len(l.window) >= l.InFlight {
		return nil
	}
	return input
}

func (l *loader) responses() chan *vertebrav1.StreamResponse {
	if l.session == nil {
		return nil
	}
	return l.session.responses
}

func (l *loader) broken() chan error {
	if l.session == nil {
		return nil
	}
	return l.session.broken
}

// admit moves the held batch into the window unless one of its subjects is already there. This keeps each patient's
// lines in order.
func (l *loader) admit() {
	inWindow := func(line line) bool {
		_, in := l.subjects[line.subject]
		return in && line.subject != ""
	}
	if l.held == nil || slices.ContainsFunc(l.held.open, inWindow) {
		return
	}
	for i := range l.held.open {
		l.subjects[l.held.open[i].subject] = struct{}{}
	}
	if len(l.window) == 0 {
		l.patience.Reset(l.StallTimeout) // time spent waiting for input does not count
	}
	l.held.due = time.Now()
	l.window = append(l.window, l.held)
	l.held = nil
}

// dispatch opens a stream if necessary, sends the batches that are due, and sets the timer for the next one.
func (l *loader) dispatch(ctx context.Context) {
	now := time.Now()
	if l.session == nil {
		if now.Before(l.reopen) {
			l.wake.Reset(l.reopen.Sub(now))
			return
		}
		l.session = openSession(ctx, l.client, l.InFlight)
	}
	next := now.Add(time.Hour)
	for _, b := range l.window {
		switch {
		case len(b.open) == 0 || b.due.IsZero():
		case b.due.After(now):
			if b.due.Before(next) {
				next = b.due
			}
		default:
			b.due = time.Time{}
			operations := make([]*vertebrav1.Operation, len(b.open))
			for i := range b.open {
				operations[i] = b.open[i].operation(&l.Options)
			}
			l.session.outbox <- &vertebrav1.StreamRequest{Id: b.id, Operations: operations} // has room for the whole window
		}
	}
	l.wake.Reset(next.Sub(now))
}

// reconnectLater schedules a new stream and requeues the batches in flight.
func (l *loader) reconnectLater(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	switch verdictOf(status.Code(err)) {
	case abortLoad, skipLine:
		return &RejectedError{err}
	}
	if why := l.PermanentError(); why != nil {
		return &RejectedError{why}
	}
	l.drain()
	l.closeSession()
	l.failures++
	l.reconnects++
	l.broke = err
	l.OnStreamError(err)
	now := time.Now()
	l.reopen = now.Add(l.backoff(l.failures, 0))
	for _, b := range l.window {
		if b.due.IsZero() {
			b.due = now
		}
	}
	return nil
}

// drain processes the responses received before the stream broke, to avoid resending their lines. It ignores fatal
// errors, which will recur.
func (l *loader) drain() {
	for {
		select {
		case resp := <-l.session.responses:
			_ = l.handleResponse(resp)
		default:
			return
		}
	}
}

func (l *loader) closeSession() {
	if l.session != nil {
		l.session.cancel()
		<-l.session.ended
		l.session = nil
	}
}

// handleResponse processes a response. It ignores unexpected ones, which may be duplicates after a reconnection.
func (l *loader) handleResponse(resp *vertebrav1.StreamResponse) error {
	at := slices.IndexFunc(l.window, func(b *batch) bool { return b.id == resp.Id })
	if at < 0 || !l.window[at].due.IsZero() {
		return nil
	}
	b := l.window[at]
	if len(resp.Results) != len(b.open) {
		return &RejectedError{status.Errorf(codes.Internal, "%d answers to %d lines", len(resp.Results), len(b.open))}
	}
	l.failures = 0
	// Each line is loaded, rejected or retried.
	var again []line
	var asked time.Duration
	b.attempts++
	for i, result := range resp.Results {
		failure := result.GetError()
		verdict := verdictOfLine(failure, &b.open[i])
		switch {
		case failure == nil:
			b.loaded++
			l.loadedNow++
			if strings.HasPrefix(b.open[i].subject, vaccinationPrefix) {
				b.vaccinations++
				l.vaccinationsNow++
			} else if isOtherRecord(b.open[i].text) {
				b.others++
				l.othersNow++
			} else {
				b.effects.count(result)
			}
		case reasonOf(failure) == CodeAccessesLeftOut:
			accesses, _ := Accesses(b.open[i].text)
			b.accesses += accesses
		case verdict == abortLoad:
			return &RejectedError{status.Error(codes.Code(failure.Code), reasonOf(failure))}
		case verdict == skipLine:
			b.bad = append(b.bad, BadLine{b.open[i].number, b.open[i].entry, reasonOf(failure)})
		default:
			again = append(again, b.open[i])
			asked = max(asked, failure.GetRetryAfter().AsDuration())
			continue
		}
		delete(l.subjects, b.open[i].subject)
	}
	if len(again) < len(b.open) {
		l.patience.Reset(l.StallTimeout)
	}
	b.open = again
	if len(again) > 0 {
		l.retries++
		b.due = time.Now().Add(l.backoff(b.attempts, asked))
	}
	return nil
}

// verdictOfLine classifies a line's error. An error with a retry delay is always retryable.
func verdictOfLine(failure *vertebrav1.Error, l *line) verdict {
	if failure.GetRetryAfter() != nil {
		return tryAgain
	}
	code := codes.Code(failure.GetCode())
	v := verdictOf(code)
	if code == codes.Aborted { // contention has a retry delay, so this conflict may last, as that of an ID in use does
		v = tryFewMore
	}
	if v != tryFewMore {
		return v
	}
	if l.serverErrors++; l.serverErrors >= maxServerErrors {
		return skipLine
	}
	return tryAgain
}

// settle removes completed batches from the front of the window, reports progress and periodically writes the
// checkpoint.
func (l *loader) settle() error {
	before := l.done.Offset
	for len(l.window) > 0 && len(l.window[0].open) == 0 {
		b := l.window[0]
		slices.SortFunc(b.bad, func(x, y BadLine) int { return cmp.Or(cmp.Compare(x.Line, y.Line), cmp.Compare(x.Entry, y.Entry)) })
		for _, bad := range b.bad {
			l.OnBad(bad)
		}
		l.done.Offset, l.done.Line = b.end, b.endLine
		l.done.Loaded += b.loaded
		l.done.Vaccinations += b.vaccinations
		l.done.Others += b.others
		l.done.Effects.add(b.effects)
		l.done.AccessesLeftOut += b.accesses
		l.done.Bad += int64(len(b.bad))
		l.window[0] = nil
		l.window = l.window[1:]
	}
	if l.done.Offset == before {
		return nil
	}
	l.OnProgress(l.summary())
	if l.Checkpoint == "" || time.Since(l.written) < l.CheckpointEvery {
		return nil
	}
	l.written = time.Now()
	return l.done.write(l.Checkpoint)
}

// finish writes the checkpoint after a failure, and removes it after success.
func (l *loader) finish(failed error) error {
	if l.Checkpoint == "" {
		return nil
	}
	if failed != nil {
		return l.done.write(l.Checkpoint)
	}
	if err := os.Remove(l.Checkpoint); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("load: checkpoint: %w", err)
	}
	return nil
}

func (l *loader) summary() Summary {
	return Summary{
		Line: l.done.Line, Offset: l.done.Offset,
		Loaded: l.done.Loaded, Bad: l.done.Bad,
		ResumedAt: l.resumed.Line, ResumedOffset: l.resumed.Offset,
		LoadedNow: l.loadedNow, Vaccinations: l.done.Vaccinations, VaccinationsNow: l.vaccinationsNow,
		Others: l.done.Others, OthersNow: l.othersNow, AccessesLeftOut: l.done.AccessesLeftOut,
		Effects: l.done.Effects, Elapsed: time.Since(l.started),
		Retries: l.retries, Reconnects: l.reconnects,
	}
}
