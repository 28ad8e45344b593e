package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"vertebra/storage/record"
)

// RecoveredErasuresNote is the name of the stable value, in the control group's log, that holds a [RecoveredErasures]
// as JSON.
const RecoveredErasuresNote = "erasures.recovered"

// RecoveredErasures is what a recovery, or the restore of one shard, leaves in a stopped node's data directory. When
// the node starts, it has the cluster apply the erasures again.
type RecoveredErasures struct {
	// Since is a time up to which the shards have every change.
	Since time.Time `json:"since"`
	// Erasures and Unchecked are the results of FindErasures.
	Erasures  []record.Erasure `json:"erasures,omitempty"`
	Unchecked []string         `json:"unchecked,omitempty"`
}

// sweepMargin exceeds the time from an erasure until its traces have been removed from every shard.
const sweepMargin = 24 * time.Hour

// With returns the erasures that the shards may lack, from the archives and from a register, each once.
func (r RecoveredErasures) With(register []record.RegisteredErasure) []record.Erasure {
	all := slices.Clone(r.Erasures)
	for _, e := range register {
		if e.Time.Add(sweepMargin).After(r.Since) {
			all = append(all, e.Erasure)
		}
	}
	slices.SortFunc(all, func(a, b record.Erasure) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID)) })
	return slices.CompactFunc(all, func(a, b record.Erasure) bool { return a.ID == b.ID })
}

// submitRecovered passes the node's RecoveredErasures, if it has any, to the control group.
func (s *Service) submitRecovered(ctx context.Context) error {
	log := s.host.Store.Log(0)
	note, err := log.Stable(RecoveredErasuresNote)
	if err != nil || len(note) == 0 {
		return err
	}
	var recovered RecoveredErasures
	if err := json.Unmarshal(note, &recovered); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	if err := s.router.AwaitControl(ctx); err != nil {
		return err
	}
	register, err := s.register()
	if err != nil {
		return err
	}
	for some := range slices.Chunk(recovered.With(register), maxRestoredErasures) {
		body, _ := json.Marshal(some) // they were decoded from JSON
		key := record.Key{Subject: record.RestoredErasures, Table: record.Erasures, Rest: rand.Text()}
		if err := s.put(ctx, key, body); err != nil {
			return err
		}
	}
	if len(recovered.Unchecked) > 0 {
		if err := s.put(ctx, record.UncheckedErasuresKey(), []byte(strings.Join(recovered.Unchecked, "; "))); err != nil {
			return err
		}
	}
	return log.SetStable(RecoveredErasuresNote, nil)
}

// put replaces a record of the control group.
func (s *Service) put(ctx context.Context, key record.Key, body []byte) error {
	_, err := s.router.Update(ctx, key.Subject, record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
		old, _, err := r.Get(key)
		return record.Mutation{
			Reads:  []record.Read{{Key: key, Version: old.Version}},
			Writes: []record.Write{{Key: key, Version: old.Version + 1, Body: body}},
		}, err
	})
	return err
}
