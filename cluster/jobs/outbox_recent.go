package jobs

import (
	"context"

	"vertebra/storage/record"
)

// Events are kept in the order of the log and not by subject, so only the end of the log is looked at.
const (
	recentEntries = 5000
	recentMost    = 100
)

// RecentEvent says that there was an event, and nothing of its content.
type RecentEvent struct {
	Type string `json:"type"`
	// Time is cluster time in microseconds since 1970.
	Time int64 `json:"time"`
}

// RecentEvents lists the newest events about a subject, in their order: up to 100, of the last 5,000 entries of its shard.
func (a *All) RecentEvents(ctx context.Context, about record.Subject) ([]RecentEvent, error) {
	s := a.ShardOf(about)
	answer, err := askOutbox(ctx, s, OutboxRequest{Shard: s.ID, About: string(about)})
	return answer.Events, err
}

func (j *jobs) recentEvents(ctx context.Context, about record.Subject) (all []RecentEvent, err error) {
	view, err := j.View(ctx)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for e, err := range EventsBehind(view, j.ID, EventID{Index: max(view.Place.Index, recentEntries) - recentEntries}) {
		if err != nil {
			return nil, err
		}
		if e.Subject == about {
			all = append(all[max(len(all)+1-recentMost, 0):], RecentEvent{e.Type, e.Time})
		}
	}
	return all, nil
}
