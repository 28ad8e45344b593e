package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/storage"
	"vertebra/storage/record"
)

const (
	// recordTimeout limits one attempt to write to a destination.
	recordTimeout = 20 * time.Second
	// recordRetry is the number of paces before a failed attempt is repeated.
	recordRetry = 10
)

// recorder copies the registers of erasures and of protections to every archive in which the cluster has a backup. It runs
// on the leader of the control group, and its progress is in the list of destinations. It writes to an archive without a
// claim, because the name of each object determines its content.
type recorder struct {
	service *Service
	// busy is set while a goroutine writes to the archives.
	busy atomic.Bool
	// checked is when the last check of the records began, and checkedFor the time of the newest backup then. checks
	// counts them.
	checked, checkedFor time.Time
	checks              int
}

// erasureState is what the control group knows about erasures.
type erasureState struct {
	// newest is the log index of the newest erasure, or 0.
	newest       uint64
	destinations []record.ErasureDestination
	// unprotected has the archives that lack a protection.
	unprotected []string
	// reapplying reports that a restore's erasures have not all been applied. unarmed is a list of them without a timer.
	reapplying bool
	unarmed    record.Record
	unchecked  string
}

// readControl calls read with a view of the local replica of the control group, which may be stale.
func (s *Service) readControl(read func(*storage.View) error) error {
	r := s.router.ShardByID(0).Local()
	if r == nil || r.State.AppliedIndex() == 0 {
		return errors.New("this node has no replica of the control group yet")
	}
	view, err := r.State.View(r.State.AppliedIndex())
	if err != nil {
		return err
	}
	defer view.Close()
	return read(view)
}

func (s *Service) erasureState() (state erasureState, err error) {
	err = s.readControl(func(v *storage.View) (err error) {
		head, _, headErr := v.Get(record.Key{Subject: record.ErasureRegister, Table: record.Erasures})
		unchecked, _, uncheckedErr := v.Get(record.UncheckedErasuresKey())
		state.newest, state.unchecked = head.Index, string(unchecked.Body)
		for list, err := range v.Scan(record.RestoredErasures, record.Erasures) {
			var postings []record.Posting
			if err == nil {
				_, postings, _, err = v.SearchRecord(list.Key)
			}
			if err != nil {
				return err
			}
			state.reapplying = true
			if len(postings) == 0 {
				state.unarmed = list
			}
		}
		state.destinations, _, err = readRecord[[]record.ErasureDestination](v, record.ErasureDestinationsKey())
		if err := cmp.Or(headErr, uncheckedErr, err); err != nil {
			return err
		}
		for _, d := range state.destinations {
			lacks, err := lacksProtection(v, d)
			if err != nil {
				return err
			}
			if lacks && d.Forgotten.IsZero() {
				state.unprotected = append(state.unprotected, d.Archive)
			}
		}
		return nil
	})
	return state, err
}

// isBehind reports whether a destination lacks an erasure.
func (e erasureState) isBehind(d record.ErasureDestination) bool {
	return d.Forgotten.IsZero() && d.Index < e.newest
}

// risks returns what an operator must know about erasures.
func (e erasureState) risks() (risks []string) {
	if e.reapplying {
		risks = append(risks, "erasures are being applied again, which needs every shard available; "+
			"after a restore, no client is served until then")
	}
	if e.unchecked != "" {
		risks = append(risks, "the restore could not check for erased people ("+e.unchecked+
			"): erase them again, and then run vertebra erasure checked")
	}
	for _, d := range e.destinations {
		const risk = "%s is not recorded in %s, so a restore from there would undo it: %s"
		switch {
		case d.Problem == "":
		case e.isBehind(d):
			risks = append(risks, fmt.Sprintf(risk, "an erasure", d.Archive, d.Problem))
		case slices.Contains(e.unprotected, d.Archive):
			risks = append(risks, fmt.Sprintf(risk, "a restriction, opt-out or revocation", d.Archive, d.Problem))
		}
	}
	return risks
}

// step does the leader's work for one pace. It waits for the control group, but never for an archive.
func (r *recorder) step(life context.Context, p Plan) error {
	s := r.service
	ctx, cancel := context.WithTimeout(life, probeTimeout)
	defer cancel()
	state, err := s.erasureState()
	if err == nil && state.unarmed.Version != 0 {
		err = r.arm(ctx, state.unarmed)
	}
	if err != nil {
		return err
	}
	if p.Schedule == nil && p.Last == nil && len(state.destinations) == 0 {
		return r.trim(ctx, "") // a cluster without a backup may have no ID yet
	}
	id, err := s.clusterID(ctx)
	if err != nil {
		return err
	}
	if !slices.Equal(state.destinations, withDestinations(state.destinations, p, id)) {
		return r.update(ctx, func(all *[]record.ErasureDestination) { *all = withDestinations(*all, p, id) })
	}
	behind := slices.DeleteFunc(slices.Clone(state.destinations), func(d record.ErasureDestination) bool {
		return !state.isBehind(d) && !slices.Contains(state.unprotected, d.Archive)
	})
	r.checkIfDue(life, p, state)
	if len(behind) > 0 && r.busy.CompareAndSwap(false, true) {
		s.host.Background.Run(func() {
			defer r.busy.Store(false)
			if each(behind, func(d record.ErasureDestination) error { return r.record(life, d) }) != nil {
				s.wait(life, recordRetry*s.pace)
			}
		})
	}
	return r.trim(ctx, id)
}

// arm sets the timer of a list of erasures that a restore has written.
func (r *recorder) arm(ctx context.Context, list record.Record) error {
	due := []record.Posting{record.Due(r.service.host.Clock.Now())}
	rule := func(v record.Reader) (record.Mutation, error) {
		current, _, err := v.Get(list.Key)
		if err != nil || current.Index != list.Index {
			return record.Mutation{}, err
		}
		return record.Mutation{
			Reads:  []record.Read{{Key: list.Key, Version: list.Version}},
			Writes: []record.Write{{Key: list.Key, Version: list.Version + 1, Body: list.Body, Postings: due}},
		}, nil
	}
	_, err := r.service.router.Update(ctx, list.Key.Subject, record.RequestID{}, rule)
	return err
}

// withDestinations returns a copy of the destinations that has the plan's archives, and none of another cluster: a
// restored cluster may be a trial, which must not write to the original's archives.
func withDestinations(all []record.ErasureDestination, p Plan, cluster string) []record.ErasureDestination {
	all = slices.DeleteFunc(slices.Clone(all), func(d record.ErasureDestination) bool { return d.Cluster != cluster })
	add := func(archive string, usedAfter func(time.Time) bool) {
		at := slices.IndexFunc(all, func(d record.ErasureDestination) bool { return d.Archive == archive })
		if at < 0 {
			all = append(all, record.ErasureDestination{Archive: archive, Cluster: cluster})
		} else if !all[at].Forgotten.IsZero() && usedAfter(all[at].Forgotten) {
			all[at] = record.ErasureDestination{Archive: archive, Cluster: cluster}
		}
	}
	if p.Schedule != nil {
		add(p.Schedule.Archive, func(time.Time) bool { return true })
	}
	if p.Last != nil {
		add(p.Last.Archive, p.Last.Time.After)
	}
	return all
}

func (r *recorder) update(ctx context.Context, change func(*[]record.ErasureDestination)) error {
	return updateRecord(ctx, r.service.router.Update, record.ErasureDestinationsKey(),
		func(all *[]record.ErasureDestination) error {
			change(all)
			return nil
		})
}

// record writes what a destination lacks, and stores how far it came.
func (r *recorder) record(life context.Context, d record.ErasureDestination) error {
	writing, cancel := context.WithTimeout(life, recordTimeout)
	defer cancel()
	reached := d
	failed := r.write(writing, &reached)
	reached.Problem = ""
	if failed != nil {
		reached.Problem = failed.Error()
	}
	ctx, cancel := context.WithTimeout(life, probeTimeout)
	defer cancel()
	return errors.Join(failed, r.update(ctx, func(all *[]record.ErasureDestination) {
		at := slices.Index(*all, d)
		if at < 0 {
			return // an operator or another leader has changed it
		}
		(*all)[at] = reached
	}))
}

// write writes erasures in the order of the log, and then protections. It advances the progress in d.
func (r *recorder) write(ctx context.Context, d *record.ErasureDestination) error {
	at, err := r.service.open(ctx, d.Archive)
	if err != nil {
		return err
	}
	exists, err := at.Exists(ctx)
	if err == nil && !exists {
		err = errors.New("it has no backup of this cluster: mount it, take a backup there, " +
			"or run vertebra erasure forget-destination")
	}
	if err == nil {
		_, err = r.service.owner.checkOwner(ctx, at, false)
	}
	if err != nil {
		return err
	}
	all, err := r.service.register()
	if err != nil {
		return err
	}
	for _, e := range all {
		if e.Index <= d.Index {
			continue
		}
		if err := at.PutErasure(ctx, e.Erasure); err != nil {
			return err
		}
		d.Index = e.Index
	}
	return r.writeProtections(ctx, at, d)
}

// register returns the erasures in this node's replica of the control group.
func (s *Service) register() (all []record.RegisteredErasure, err error) {
	err = s.readControl(func(v *storage.View) (err error) {
		all, err = record.ReadErasures(v)
		return err
	})
	return all, err
}
