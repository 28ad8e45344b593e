package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"vertebra/cluster/backup"
	"vertebra/cluster/base"
	"vertebra/cluster/datadir"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// ErasureOptions holds the parameters for erasing people again in shards that have just been recovered, or restored on
// their own.
type ErasureOptions struct {
	// Dir is the data directory. Keys is nil if it is unencrypted.
	Dir  string
	Keys *sealed.Keyring
	// Shards lists those shards. If it is empty, the whole cluster was recovered.
	Shards []base.ShardID
	Found  backup.RecoveredErasures
	// Step returns the next mutation that erases a subject, or none once it is done.
	Step func(r record.Reader, subject record.Subject) (record.Mutation, error)
}

// ApplyErasures deletes the records of erased people before the node can serve them, because the other nodes do not
// wait for it. It uses the directory's own register too. It leaves what needs other shards to the running cluster, and
// returns the number of erasures.
func ApplyErasures(ctx context.Context, o ErasureOptions) (count int, err error) {
	store, err := datadir.OpenStopped(o.Dir, o.Keys)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := noteErasures(store.Log(0), o.Found); err != nil {
		return 0, err
	}
	surviving, err := inspectStore(store)
	if err != nil {
		return 0, err
	}
	register, err := registerIn(store)
	if err != nil {
		return 0, err
	}
	all := o.Found.With(register)
	for _, id := range store.ShardIDs() {
		subjects := subjectsIn(store.LookupShard(id), all)
		if len(subjects) == 0 || len(o.Shards) > 0 && !slices.Contains(o.Shards, base.ShardID(id)) {
			continue
		}
		erase := func(group *consensus.Group, state *storage.Shard) error {
			return o.erase(ctx, group, state, subjects)
		}
		if err := withGroup(ctx, store, base.ShardID(id), surviving.Identity, erase); err != nil {
			return 0, fmt.Errorf("shard %d: %w", id, err)
		}
	}
	return len(all), nil
}

// noteErasures adds to the note that the node reads when it starts. Several shards may be restored before that.
func noteErasures(log *storage.Log, found backup.RecoveredErasures) error {
	note := backup.RecoveredErasures{Since: found.Since}
	raw, err := log.Stable(backup.RecoveredErasuresNote)
	if len(raw) > 0 {
		err = json.Unmarshal(raw, &note)
	}
	if err != nil {
		return err
	}
	if found.Since.Before(note.Since) {
		note.Since = found.Since
	}
	note.Erasures = append(note.Erasures, found.Erasures...)
	note.Unchecked = append(note.Unchecked, found.Unchecked...)
	if raw, err = json.Marshal(note); err != nil {
		return err
	}
	return log.SetStable(backup.RecoveredErasuresNote, raw)
}

// registerIn returns the erasures that a stopped node knows.
func registerIn(store *storage.Store) ([]record.RegisteredErasure, error) {
	state := store.LookupShard(0)
	if state == nil {
		return nil, nil
	}
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return nil, err
	}
	defer view.Close()
	register, storedErr := record.ReadErasures(view)
	later, laterErr := unappliedWrites(store.Log(0), state, record.Erasures)
	for _, w := range later { // an erasure is final before it is registered, so even an uncommitted entry counts
		var e record.RegisteredErasure
		if w.Key.Subject == record.ErasureRegister && json.Unmarshal(w.Body, &e.Erasure) == nil {
			register = append(register, e)
		}
	}
	return register, errors.Join(storedErr, laterErr)
}

// subjectsIn returns the erased subjects that belong to a shard.
func subjectsIn(state *storage.Shard, all []record.Erasure) (subjects []record.Subject) {
	for _, e := range all {
		for _, name := range e.Subjects {
			if subject := record.Subject(name); state.Bounds().Owns(subject.Slot()) {
				subjects = append(subjects, subject)
			}
		}
	}
	return subjects
}

func (o ErasureOptions) erase(
	ctx context.Context, group *consensus.Group, state *storage.Shard, subjects []record.Subject,
) error {
	for len(subjects) > 0 {
		change, err := decide(state, func(v *storage.View) (record.Mutation, error) {
			return o.Step(v, subjects[0])
		})
		if err != nil {
			return err
		}
		if change.IsZero() {
			subjects = subjects[1:]
		} else if err := commit(ctx, group, state, change); err != nil {
			return err
		}
	}
	return nil
}
