package jobs

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/storage"
	"vertebra/storage/record"
)

// OutboxRequest is an administrative request to a shard's leader. By default it lists dead letters.
type OutboxRequest struct {
	Shard base.ShardID `json:"shard"`
	Limit int          `json:"limit,omitempty"`
	// Replay, if set, is a target to which events are resent, starting at the time Since.
	Replay string `json:"replay,omitempty"`
	Since  int64  `json:"since,omitempty"`
	// Behind is the event after which this page of the replay starts.
	Behind jobapi.EventID `json:"behind"`
	// About asks for the recent events of a subject.
	About string `json:"about,omitempty"`
}

// OutboxResponse is the response to an OutboxRequest.
type OutboxResponse struct {
	Letters  []jobapi.DeadLetter  `json:"letters,omitempty"`
	Events   []jobapi.RecentEvent `json:"events,omitempty"`
	Replayed int                  `json:"replayed,omitempty"`
	// Behind is the cursor for the next page, or nil after the last.
	Behind *jobapi.EventID `json:"behind,omitempty"`
	// Generation is that of the shard whose letters were listed.
	Generation uint32 `json:"generation"`
	// NotLeading means that the node is not the shard's leader.
	NotLeading bool `json:"notLeading,omitempty"`
}

// DeadLetters returns up to limit dead letters from all shards. It starts again if a split or merge overlaps the
// listing, so that no letter is missed or listed twice.
func (a *Supervisor) DeadLetters(ctx context.Context, limit int) ([]jobapi.DeadLetter, error) {
	clock := a.Host.Clock.Base
	for deadline := clock.Now().Add(shard.LeaderTimeout); ; {
		claims := a.Claims()
		all, err := a.listDeadLetters(ctx, limit)
		switch {
		case !slices.Equal(claims, a.Claims()):
			continue
		case err == nil, errors.Is(err, storage.ErrCorrupt), !clock.Now().Before(deadline):
			return all, err
		}
		// An absorbed replica closes, and its successor serves, before the new routes reach every node.
		if !pacing.SleepOn(ctx, clock, shard.LeaderPoll) {
			return nil, err
		}
	}
}

// listDeadLetters asks each shard once. It returns shard.ErrMoved if a shard's slots differ from the node's routes.
func (a *Supervisor) listDeadLetters(ctx context.Context, limit int) (all []jobapi.DeadLetter, err error) {
	for _, s := range a.Shards() {
		if len(all) >= limit {
			break
		}
		resp, err := callOutbox(ctx, s, OutboxRequest{Shard: s.ID, Limit: limit - len(all)})
		if err != nil {
			return nil, err
		}
		if resp.Generation != s.Claim().Generation {
			return nil, base.ErrMoved
		}
		all = append(all, resp.Letters...)
	}
	return all, nil
}

// Replay matches the retained events since a time again, and queues the resulting deliveries for one target. It returns
// their number.
func (a *Supervisor) Replay(ctx context.Context, to record.Subject, since time.Time) (deliveries int, err error) {
	for behind := (&jobapi.EventID{}); behind != nil && err == nil; {
		var some int
		some, behind, err = a.ReplayPart(ctx, to, since, *behind)
		deliveries += some
	}
	return deliveries, err
}

// ReplayTime is the approximate duration of one page of a replay. A full replay can take too long for one request.
const ReplayTime = 2 * time.Second

// ReplayPart replays one page of events after the given cursor, which starts as the zero EventID. It returns the next
// cursor, or nil after the last page.
func (a *Supervisor) ReplayPart(ctx context.Context, to record.Subject, since time.Time, behind jobapi.EventID) (deliveries int, next *jobapi.EventID, err error) {
	shards := a.Shards()
	at := slices.IndexFunc(shards, func(s *shard.Shard) bool { return s.ID == behind.Shard })
	if at < 0 && a.Claims() != nil {
		return 0, nil, fmt.Errorf("shard %d was merged meanwhile, so the replay has to begin again: %w", behind.Shard, base.ErrMoved)
	} else if at < 0 {
		return 0, nil, nil
	}
	resp, err := callOutbox(ctx, shards[at],
		OutboxRequest{Shard: behind.Shard, Replay: string(to), Since: since.UnixMicro(), Behind: behind})
	if next = resp.Behind; next == nil && at+1 < len(shards) {
		next = &jobapi.EventID{Shard: shards[at+1].ID}
	}
	return resp.Replayed, next, err
}

// errReaddressed ends the transaction of a resend whose delivery has a new target.
var errReaddressed = errors.New("cluster: the dead letter has a new target")

// Resend moves a dead letter back into its target's queue, or into that of the target which Outbox.Readdress chooses.
func (a *Supervisor) Resend(ctx context.Context, id string) error {
	var d jobapi.Delivery
	var name string
	err := a.changeDeadLetter(ctx, id, func(v record.Reader, letter record.Record) (_ record.Mutation, err error) {
		if d, err = deliveryOf(letter); err != nil {
			return record.Mutation{}, err
		}
		name = strings.Clone(letter.Key.Rest)
		if former, outbox := d.To, a.config.Outbox; outbox != nil && outbox.Readdress != nil {
			if d, err = outbox.Readdress(d, a.Host.Clock.Now()); err != nil {
				return record.Mutation{}, err
			}
			if d.To != former {
				return record.Mutation{}, errReaddressed
			}
		}
		return a.enqueueLetter(v, letter.Key.Subject, name, d)
	})
	if !errors.Is(err, errReaddressed) {
		return err
	}
	// The new target may be in another shard. The letter is deleted last, so that a failure in between cannot lose it.
	_, err = a.UpdateIn(ctx, a.ShardOf(d.To), d.To, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		return a.enqueueLetter(v, d.To, name, d)
	})
	if err != nil {
		return err
	}
	if err := a.Discard(ctx, id); !errors.Is(err, jobapi.ErrNoDeadLetter) {
		return err
	}
	return nil
}

// deliveryOf returns the delivery that resends a dead letter.
func deliveryOf(letter record.Record) (jobapi.Delivery, error) {
	var stored struct {
		jobapi.Delivery
		Target record.Subject `json:"to"`
	}
	if err := json.Unmarshal(letter.Body, &stored); err != nil {
		return jobapi.Delivery{}, fmt.Errorf("%w: dead letter: %w", record.ErrCorrupt, err)
	}
	stored.To, stored.Resent = stored.Target, true
	return stored.Delivery, nil
}

// enqueueLetter returns the mutation that adds a resent delivery to the queue under a subject.
func (a *Supervisor) enqueueLetter(v record.Reader, under record.Subject, name string,
	d jobapi.Delivery) (record.Mutation, error) {
	queue := record.Key{Subject: under, Table: record.OutboxTargets}
	return EnqueueMutation(v, queue, string(d.To), a.Host.Clock.Now(), 0, []string{name}, []jobapi.Delivery{d})
}

// Discard deletes a dead letter.
func (a *Supervisor) Discard(ctx context.Context, id string) error {
	return a.changeDeadLetter(ctx, id, func(_ record.Reader, letter record.Record) (record.Mutation, error) {
		return record.Mutation{Writes: []record.Write{{Key: letter.Key}}}, nil
	})
}

// changeDeadLetter runs a transaction that depends on a dead letter.
func (a *Supervisor) changeDeadLetter(
	ctx context.Context, id string, change func(record.Reader, record.Record) (record.Mutation, error),
) error {
	s, key, err := a.parseDeadLetterID(id)
	if err != nil {
		return err
	}
	_, err = a.UpdateIn(ctx, s, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		letter, found, err := v.Get(key)
		if err != nil {
			return record.Mutation{}, err
		}
		if !found {
			return record.Mutation{}, jobapi.ErrNoDeadLetter
		}
		m, err := change(v, letter)
		m.Reads = append(m.Reads, record.Read{Key: key, Version: letter.Version})
		return m, err
	})
	return err
}

func (a *Supervisor) parseDeadLetterID(id string) (*shard.Shard, record.Key, error) {
	parts := strings.SplitN(id, "-", 2)
	number, err := strconv.ParseUint(parts[0], 10, 16)
	if err != nil || len(parts) != 2 {
		return nil, record.Key{}, jobapi.ErrNoDeadLetter
	}
	for i := range parts[1] { // both parts may have hyphens
		if parts[1][i] != '-' {
			continue
		}
		subject, err1 := base64.RawURLEncoding.Strict().DecodeString(parts[1][:i])
		rest, err2 := base64.RawURLEncoding.Strict().DecodeString(parts[1][i+1:])
		key := record.Key{Subject: record.Subject(subject), Table: record.DeadLetters, Rest: string(rest)}
		s := a.ShardOf(key.Subject) // may have changed through a split or merge since the listing
		if err1 == nil && err2 == nil && (s.ID == base.ShardID(number) || s.Claim().Generation > 0) {
			return s, key, nil
		}
	}
	return nil, record.Key{}, jobapi.ErrNoDeadLetter
}

// callOutbox runs q on the shard's leader.
func callOutbox(ctx context.Context, s *shard.Shard, q OutboxRequest) (resp OutboxResponse, err error) {
	err = s.AtLeader(ctx,
		func(r *shard.Replica) error {
			resp, err = Of(r).runOutboxRequest(ctx, q)
			return err
		},
		func(leader string) error {
			resp = OutboxResponse{}
			if err := s.Host.CallJSON(ctx, leader, rpc.CallOutbox, q, &resp); err != nil {
				s.SetLeaderHint("")
				return base.ErrNotLeader
			}
			if resp.NotLeading {
				return base.ErrNotLeader
			}
			return nil
		})
	return resp, err
}

// HandleOutbox handles shard.CallOutbox.
func (a *Supervisor) HandleOutbox(ctx context.Context, q OutboxRequest) (OutboxResponse, error) {
	s := a.ShardByID(q.Shard)
	if s == nil {
		return OutboxResponse{}, rpc.ErrPeerCodec
	}
	r := s.LocalLeader()
	if r == nil {
		return OutboxResponse{NotLeading: true}, nil
	}
	return Of(r).runOutboxRequest(ctx, q)
}

func (j *jobs) runOutboxRequest(ctx context.Context, q OutboxRequest) (resp OutboxResponse, err error) {
	if _, err := j.Replica.ConfirmLeadership(ctx); err != nil {
		return resp, err
	}
	switch {
	case q.Replay != "":
		resp.Replayed, resp.Behind, err = j.replay(ctx, record.Subject(q.Replay), q.Since, q.Behind)
	case q.About != "":
		resp.Events, err = j.recentEvents(ctx, record.Subject(q.About))
	default:
		resp, err = j.deadLetters(ctx, q.Limit)
	}
	return resp, err
}

func (j *jobs) deadLetters(ctx context.Context, limit int) (resp OutboxResponse, err error) {
	view, at, err := j.Replica.StateView(ctx)
	if err != nil {
		return resp, err
	}
	defer view.Close()
	resp.Generation = at.Generation
	for found, err := range view.Records(record.DeadLetters, view.Bounds().Low, view.Bounds().High) {
		if err != nil || len(resp.Letters) >= limit {
			return resp, err
		}
		letter, err := jobapi.ReadDeadLetter(j.Replica.ID, found)
		if err != nil {
			return resp, fmt.Errorf("%w: %w", storage.ErrCorrupt, err)
		}
		resp.Letters = append(resp.Letters, letter)
	}
	return resp, nil
}

// replay queues a target's deliveries for one page of the events since a time, which starts after the cursor at. It
// returns the next cursor, or nil after the last page.
func (j *jobs) replay(ctx context.Context, to record.Subject, since int64, at jobapi.EventID) (replayed int, next *jobapi.EventID, err error) {
	if j.all.config.Outbox == nil {
		return 0, nil, nil
	}
	run, began := &OutboxRun{Jobs: j, replays: true}, j.Replica.Clock.Base.Now()
	for {
		view, err := requests.LocalView(ctx, j.Replica)
		if err != nil {
			return replayed, nil, err
		}
		if view.State().Bounds().Folding() { // the absorbed shard's events are still being merged in
			view.Close()
			pacing.SleepOn(ctx, run.Jobs.Replica.Clock.Base, splitEvery)
			if ctx.Err() != nil || j.Replica.Clock.Base.Now().Sub(began) >= ReplayTime {
				return replayed, &at, ctx.Err()
			}
			continue
		}
		run.cursor = at
		events, more, err := run.read(view)
		var lines []*targetBatch
		if err == nil && len(events) > 0 {
			at = events[len(events)-1].EventID
			events = slices.DeleteFunc(events, func(e jobapi.Event) bool { return e.Time < since })
			var matched int
			if lines, matched, err = run.match(ctx, view, events, nil); err == nil && matched < len(events) {
				at, more = events[matched-1].EventID, true
			}
		}
		view.Close()
		if err != nil {
			return replayed, nil, err
		}
		for _, line := range lines {
			if line.to != to {
				continue
			}
			if err := j.enqueueAgain(ctx, line); err != nil {
				return replayed, nil, err
			}
			replayed += len(line.deliveries)
		}
		switch {
		case !more:
			return replayed, nil, nil
		case j.Replica.Clock.Base.Now().Sub(began) >= ReplayTime:
			return replayed, &at, nil
		}
	}
}

func (j *jobs) enqueueAgain(ctx context.Context, line *targetBatch) error {
	for i := range line.deliveries {
		line.deliveries[i].Resent = true
	}
	for left := line.deliveries; len(left) > 0; {
		some := nextBatch(left, jobapi.DeliveryCount)
		if _, err := j.enqueue(ctx, line, some); err != nil {
			return err
		}
		left = left[len(some):]
	}
	return nil
}
