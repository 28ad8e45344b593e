package jobs

import (
	"context"

	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/storage/record"
)

// Events are not indexed by subject, so RecentEvents scans only the end of the log.
const (
	recentEntries = 5000
	recentMost    = 100
)

// RecentEvents lists the newest events about a subject, in their order: up to 100, of the last 5,000 entries of its shard.
func (a *Supervisor) RecentEvents(ctx context.Context, about record.Subject) ([]jobapi.RecentEvent, error) {
	s := a.ShardOf(about)
	resp, err := callOutbox(ctx, s, OutboxRequest{Shard: s.ID, About: string(about)})
	return resp.Events, err
}

func (j *jobs) recentEvents(ctx context.Context, about record.Subject) (all []jobapi.RecentEvent, err error) {
	view, err := requests.LocalView(ctx, j.Replica)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for e, err := range EventsAfter(view, j.Replica.ID, jobapi.EventID{Index: max(view.Place.Index, recentEntries) - recentEntries}) {
		if err != nil {
			return nil, err
		}
		if e.Subject == about {
			all = append(all[max(len(all)+1-recentMost, 0):], jobapi.RecentEvent{Type: e.Type, Time: e.Time})
		}
	}
	return all, nil
}
