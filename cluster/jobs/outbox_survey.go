package jobs

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/storage"
	"vertebra/storage/record"
)

const (
	// surveyEvery is the least time between two surveys of a shard.
	surveyEvery = 4 * time.Second
	// surveyLimit limits the records of a table that one survey counts. Every queue's oldest entry is read regardless.
	surveyLimit = 10_000
	// notedLag is the lag from which the status reports a queue.
	notedLag = time.Hour
)

// The places in which a delivery can wait, as indexes of surveyedTables.
const (
	inLetters = iota
	inRetries
	inWebhooks
)

var surveyedTables = [...]record.Table{record.DeadLetters, record.OutboxQueue, record.HookQueues}

// outboxSurvey counts a shard's dead letters and queued deliveries. It reads a table again only after a change.
type outboxSurvey struct {
	// changed holds the index of the last log entry that changed each table.
	changed [len(surveyedTables)]atomic.Uint64
	last    atomic.Pointer[surveyResult]
}

// surveyResult is immutable once it is stored.
type surveyResult struct {
	queueReading
	taken  time.Time
	tables [len(surveyedTables)]waiting
	note   string
}

// waiting describes the deliveries in a table. oldest is in Unix microseconds, and 0 if there are none.
type waiting struct{ count, oldest int64 }

func (w *waiting) add(other waiting) {
	if other.count > 0 {
		w.count += other.count
		w.oldest = min(cmp.Or(w.oldest, other.oldest), other.oldest)
	}
}

func (w waiting) lag(now time.Time) time.Duration {
	if w.count == 0 {
		return 0
	}
	return max(0, now.Sub(time.UnixMicro(w.oldest)))
}

// noteDeliveryChanges records which of the surveyed tables an applied command has changed.
func (j *jobs) noteDeliveryChanges(index uint64, c *record.Command) {
	m := &c.Mutation
	for place, table := range surveyedTables {
		written := 0
		for i := range m.Writes {
			if m.Writes[i].Key.Table == table {
				written++
			}
		}
		appended := len(m.Appends) > 0 && m.Appends[0].Key.Table == table // a delivery appends to one table
		if written > 0 || appended || c.Kind == record.KindWipe {
			j.outbox.survey.changed[place].Store(index)
		}
		if place == inWebhooks && written > 0 && j.Replica.Established() { // its entries are only ever deleted
			j.all.Backlogs.noteDone(jobapi.WebhookWork, written)
		}
	}
}

// currentSurvey returns the last survey if it is of the shard's present term and slots, or else nil.
func (j *jobs) currentSurvey() *surveyResult {
	term, _, _ := j.Replica.Tenure()
	last := j.outbox.survey.last.Load()
	if last == nil || last.term != term || last.generation != j.claim().Generation {
		return nil
	}
	return last
}

// surveyDeliveries renews the shard's survey when that is due.
func (j *jobs) surveyDeliveries(ctx context.Context) error {
	config, now := j.all.config.Outbox, j.Replica.Clock.Base.Now()
	term, _, _ := j.Replica.Tenure()
	last := j.currentSurvey()
	recent := last != nil && now.Sub(last.taken).Abs() < surveyEvery
	if config == nil || recent {
		return nil
	}
	view, err := requests.LocalView(ctx, j.Replica)
	if err != nil {
		return err
	}
	defer view.Close()
	next := surveyResult{queueReading: queueReading{term, view.Place.Index, view.State().Bounds().Generation}, taken: now}
	for place, table := range surveyedTables {
		if last != nil && last.index >= j.outbox.survey.changed[place].Load() {
			next.tables[place] = last.tables[place]
			continue
		}
		if next.tables[place], err = countWaiting(view.State(), table); err != nil {
			return err
		}
	}
	if j.Replica.ID == 0 && config.Note != nil {
		if next.note, err = config.Note(view); err != nil {
			return err
		}
	}
	j.outbox.survey.last.Store(&next)
	return nil
}

// countWaiting counts a table that has a queue under each of its subjects.
func countWaiting(view *storage.View, table record.Table) (w waiting, err error) {
	bounds := view.Bounds()
	for at := (record.Cursor{Slot: bounds.Low}); at.Slot <= bounds.High; {
		var queues []record.Subject
		queues, at, err = view.Subjects([]record.Table{table}, at, bounds.High, surveyLimit)
		if err != nil {
			return w, err
		}
		for _, queue := range queues {
			for entry, err := range view.Scan(queue, table) {
				if err != nil {
					return w, err
				}
				w.add(waiting{1, entry.Time})
				if w.count >= surveyLimit {
					break
				}
			}
		}
	}
	return w, nil
}

// deliveries adds up the surveys of the shards that this node leads.
func (b *Backlogs) deliveries() (sum surveyResult) {
	for _, j := range b.led() {
		if last := j.currentSurvey(); last != nil {
			sum.note += last.note
			for place, w := range last.tables {
				sum.tables[place].add(w)
			}
		}
	}
	return sum
}

// DeliveryNotes describes the subscribers' troubles on the shards that this node leads, for the status.
func (b *Backlogs) DeliveryNotes() (notes []string) {
	sum, now := b.deliveries(), b.host.Clock.Now()
	if sum.note != "" {
		notes = append(notes, sum.note)
	}
	if count := sum.tables[inLetters].count; count > 0 {
		size := fmt.Sprint(count)
		if count >= surveyLimit {
			size += " or more"
		}
		notes = append(notes, "its shards have dead letters ("+size+"): vertebra events dead-letters")
	}
	if lag := sum.tables[inWebhooks].lag(now); lag > notedLag {
		notes = append(notes, fmt.Sprintf("a webhook is %.1f hours behind: vertebra events webhook list", lag.Hours()))
	}
	if lag := sum.tables[inRetries].lag(now); lag > notedLag {
		notes = append(notes, fmt.Sprintf("a delivery has been retried for %.1f hours: see the node's log", lag.Hours()))
	}
	return notes
}

// collectSurveys exports the surveys of the shards that this node leads.
func (m *outboxMetrics) collectSurveys(to chan<- prometheus.Metric, b *Backlogs) {
	tables, now := b.deliveries().tables, b.host.Clock.Now()
	to <- prometheus.MustNewConstMetric(m.letters, prometheus.GaugeValue, float64(tables[inLetters].count))
	to <- prometheus.MustNewConstMetric(m.lag, prometheus.GaugeValue, tables[inRetries].lag(now).Seconds(), "retries")
	to <- prometheus.MustNewConstMetric(m.lag, prometheus.GaugeValue, tables[inWebhooks].lag(now).Seconds(), jobapi.WebhookWork)
}
