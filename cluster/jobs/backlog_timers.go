package jobs

import (
	"cmp"
	"context"

	"vertebra/cluster/background"
)

// maxCountedTimers limits the postings that are scanned to measure the backlog of one lane.
const maxCountedTimers = 1 << 20

// laneBacklog is a copy of a lane's state, for measuring its backlog outside the timer loop.
type laneBacklog struct {
	id   laneID
	name string
	// parked counts the timers in memory. If behind is set, more follow the cursor.
	parked int
	behind bool
	cursor timerCursor
}

// backlogName returns the name under which operators see the backlog of a kind of work.
func backlogName(kind background.Kind) string {
	switch kind {
	case background.QualityChange:
		kind = background.Quality
	case background.Unmetered:
		kind = background.Task
	}
	return kind.String()
}

func (l *lane) backlogName() string { return cmp.Or(l.id.name, backlogName(l.kind)) }

// backlogs returns the state of the lanes that have work. It omits the heads of queues, whose entries count instead.
func (t *timerRun) backlogs() (all []laneBacklog) {
	for _, l := range t.lanes {
		parked := len(l.ready) + l.running + l.retrying
		if (parked > 0 || l.behind) && !t.jobs.all.config.isQueue(l.id.table) {
			all = append(all, laneBacklog{l.id, l.backlogName(), parked, l.behind, l.cursor})
		}
	}
	return all
}

func (t *timers) setBacklogs(all []laneBacklog) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.backlogs = all
}

func (t *timers) currentBacklogs() []laneBacklog {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.backlogs
}

// countOverdue adds the timers of the lanes that are behind to items. It reads no records, so it includes timers that
// were cancelled since the last garbage collection.
func (j *jobs) countOverdue(ctx context.Context, items map[string]int64) error {
	for _, l := range j.timers.currentBacklogs() {
		if !l.behind {
			continue
		}
		view, _, err := j.Replica.StateView(ctx)
		if err != nil {
			return err
		}
		count := l.parked
		_, err = l.cursor.advance(view, j.Replica.Clock.Now().UnixMicro(), maxCountedTimers, func(found timer) (int, error) {
			if id, _ := j.all.config.laneID(found.key); id == l.id {
				count++
			}
			return 1, nil
		})
		view.Close()
		if err != nil {
			return err
		}
		items[l.name] += int64(count)
	}
	return nil
}
