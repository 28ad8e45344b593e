package load

import (
	"math/rand/v2"
	"time"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/consensus/pacing"
)

// Options configures Run. Zero values select the defaults.
type Options struct {
	// BatchLines and BatchBytes limit a batch. The defaults are 256 and 1 MiB; the server accepts 1,000 and 4 MiB.
	BatchLines, BatchBytes int
	// LineBytes limits a line. The default is 512 KiB.
	LineBytes int
	// If set, Split parses a format other than NDJSON.
	Split Splitter
	// If set, Prepare transforms each line. An error skips the line, and must not quote it.
	Prepare func(text []byte) ([]byte, error)
	// Force applies all of a patient's line, even what is unchanged, or describes another person than the number's
	// owner.
	Force bool
	// Preview stores nothing, and reports the effect that each line would have on the patients as they are.
	Preview bool
	// InFlight limits the unacknowledged batches. The default is 8.
	InFlight int
	// BackoffMin and BackoffMax bound the retry delay, by default to 50 ms and 5 s. The server may ask for up to a
	// minute.
	BackoffMin, BackoffMax time.Duration
	// StallTimeout is the longest time without progress. The default is 5 minutes.
	StallTimeout time.Duration
	// Checkpoint is the path of the checkpoint; "" keeps none. It is removed when
	// everything is loaded.
	Checkpoint string
	// CheckpointEvery is the minimum interval between checkpoints. The default is 1 s.
	CheckpointEvery time.Duration
	// If set, OnBad receives each skipped line in input order, and OnProgress the progress. They run on Run's goroutine
	// and must not block.
	OnBad      func(BadLine)
	OnProgress func(Summary)
	// If set, Run ends by reading the patients whose lines state a merge, and OnWarning receives each line whose merge
	// leads to no valid record. If the reads fail, it receives a warning with the line 0.
	OnWarning func(BadLine)
	// If set, OnStreamError receives each stream error before Run retries. It must not block.
	OnStreamError func(error)
	// If set, PermanentError is called after each stream error. It returns an error to stop the load if retrying cannot help.
	PermanentError func() error
	// Jitter returns a number in [0,1) that spreads the waits of several loaders. The
	// default is random.
	Jitter func() float64
}

// BadLine is a line that was left out.
type BadLine struct {
	// Line counts from 1. For Entry, see [Record].
	Line, Entry int64
	// Reason never quotes the line.
	Reason string
}

// Summary reports the progress of a load.
type Summary struct {
	// All lines up to Line are complete. Offset is that line's end in bytes.
	Line, Offset int64
	// Loaded and Bad count lines up to Line, those before a resumed checkpoint included.
	Loaded, Bad int64
	// ResumedAt and ResumedOffset give the position from which the load resumed, or 0.
	ResumedAt, ResumedOffset int64
	// LoadedNow and Elapsed cover only this call of Run.
	LoadedNow int64
	Elapsed   time.Duration
	// Vaccinations and VaccinationsNow are the parts of Loaded and LoadedNow that are vaccinations.
	Vaccinations, VaccinationsNow int64
	// Others and OthersNow are the parts that are neither vaccinations nor patients as they are now.
	Others, OthersNow int64
	// Effects counts the patients' lines among Loaded.
	Effects Effects
	// AccessesLeftOut counts the invented accesses that the cluster does not accept. Their lines are not Bad.
	AccessesLeftOut int64
	// Retries counts retried batches, and Reconnects broken streams.
	Retries, Reconnects int64
}

// Effects counts patients' lines by what they have done.
type Effects struct {
	Created   int64 `json:"created"`
	Changed   int64 `json:"changed"`
	Unchanged int64 `json:"unchanged"`
}

// count counts the line that has a result.
func (e *Effects) count(result *vertebrav1.Result) {
	for _, r := range result.GetHeld().GetRecords() {
		switch r.GetEffect() {
		case vertebrav1.Effect_EFFECT_CREATED:
			e.Created++
		case vertebrav1.Effect_EFFECT_CHANGED:
			e.Changed++
		case vertebrav1.Effect_EFFECT_UNCHANGED:
			e.Unchanged++
		}
	}
}

func (e *Effects) add(other Effects) {
	e.Created += other.Created
	e.Changed += other.Changed
	e.Unchanged += other.Unchanged
}

// PerSecond returns the lines loaded per second.
func (s Summary) PerSecond() float64 {
	if s.Elapsed <= 0 {
		return 0
	}
	return float64(s.LoadedNow) / s.Elapsed.Seconds()
}

func (o Options) withDefaults() Options {
	setDefault(&o.BatchLines, 256)
	setDefault(&o.BatchBytes, 1<<20)
	setDefault(&o.LineBytes, 512<<10)
	setDefault(&o.InFlight, 8)
	setDefault(&o.BackoffMin, 50*time.Millisecond)
	setDefault(&o.BackoffMax, 5*time.Second)
	setDefault(&o.StallTimeout, 5*time.Minute)
	setDefault(&o.CheckpointEvery, time.Second)
	if o.OnBad == nil {
		o.OnBad = func(BadLine) {}
	}
	if o.OnProgress == nil {
		o.OnProgress = func(Summary) {}
	}
	if o.OnStreamError == nil {
		o.OnStreamError = func(error) {}
	}
	if o.PermanentError == nil {
		o.PermanentError = func() error { return nil }
	}
	if o.Jitter == nil {
		o.Jitter = rand.Float64
	}
	return o
}

func setDefault[T int | time.Duration](value *T, to T) {
	if *value == 0 {
		*value = to
	}
}

// maxServerWait caps the retry delay that a server can request.
const maxServerWait = time.Minute

// backoff is how long to wait after the given number of failures in a row, or as long
// as the server asks for when that is longer.
func (o Options) backoff(failures int, asked time.Duration) time.Duration {
	wait := pacing.Backoff(o.BackoffMin, o.BackoffMax, failures-1)
	wait = max(wait, min(asked, maxServerWait))
	return wait + time.Duration(o.Jitter()*float64(wait)/2)
}
