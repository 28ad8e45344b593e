package jobs

import (
	"context"
	"slices"

	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/storage/record"
)

// searchLimit limits the waiting events that are examined between two rounds.
const searchLimit = 20_000

// expedite delivers the urgent events that wait behind events with very many deliveries. Each target first gets its
// earlier deliveries about the same subject, so a subject's order is kept.
//
// It changes no cursor, queue or mark. The regular round repeats the deliveries, so a failure here costs only time.
func (o *OutboxRun) expedite(ctx context.Context) error {
	if o.Jobs.all.config.Outbox.Urgent == nil || !o.CursorLoaded {
		return nil
	}
	lines, err := o.matchUrgent(ctx)
	if err != nil {
		return err
	}
	var reads recentReads
	return forEachTarget(lines, func(line *targetBatch) (err error) {
		line.deliveries, err = o.Jobs.withhold(ctx, line.deliveries, &reads)
		if err != nil {
			return err
		}
		for i := range line.deliveries {
			line.deliveries[i].Early = true
		}
		o.deliverDirectly(ctx, line)
		return nil
	})
}

// matchUrgent returns the deliveries that expedite makes.
func (o *OutboxRun) matchUrgent(ctx context.Context) ([]*targetBatch, error) {
	view, err := requests.LocalView(ctx, o.Jobs.Replica)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if view.Place.Index < o.waits || o.Jobs.homeIn(view.State()) != o.claim {
		return nil, base.ErrNotLeader // the view may lack a queue
	}
	if o.cursor.After(o.searched) {
		o.searched = o.cursor
	}
	urgent, last, err := o.search(view, o.searched, o.Jobs.all.config.Outbox.Urgent)
	if err != nil {
		return nil, err
	}
	o.searched = last
	if len(urgent) == 0 {
		return nil, nil
	}
	lines, _, err := o.match(ctx, view, urgent, nil)
	if err != nil {
		return nil, err
	}
	subjects, targets := map[record.Subject]bool{}, map[record.Subject]bool{}
	for _, e := range urgent {
		subjects[e.Subject] = true
	}
	for _, line := range lines {
		targets[line.to] = !line.queued
	}
	related, _, err := o.search(view, o.cursor, func(e record.Event) bool { return subjects[e.Subject] })
	if err != nil {
		return nil, err
	}
	related = slices.DeleteFunc(related, func(e jobapi.Event) bool { return e.After(urgent[len(urgent)-1].EventID) })
	lines, _, err = o.match(ctx, view, related, targets)
	return lines, err
}

// search returns the wanted events after a position, and the last event that it examined.
func (o *OutboxRun) search(view *requests.View, at jobapi.EventID, wanted func(record.Event) bool) ([]jobapi.Event, jobapi.EventID, error) {
	var found []jobapi.Event
	examined, size := 0, 0
	for e, err := range EventsAfter(view, o.Jobs.Replica.ID, at) {
		if err != nil {
			return nil, at, err
		}
		if examined == searchLimit || size > outboxBytes {
			break
		}
		examined++
		at = e.EventID
		if originOf(e.EventID) == e.EventID && wanted(e.Event) {
			found = append(found, e)
			size += len(e.Body)
		}
	}
	return found, at, nil
}
