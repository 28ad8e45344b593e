package recovery

import (
	"context"
	"errors"
	"iter"
	"slices"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/datadir"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Downgrade keeps data from before an upgrade readable by the previous release. A later protection in the control group
// may need a newer format, and then has to be expressed by changes in every shard.
//
// It receives the control group's records of its table, with the protections reapplied. It returns the rule to apply to
// every record of the table, or nil if there is nothing to rewrite.
type Downgrade func(control iter.Seq2[record.Record, error]) (RecordRule, error)

// RecordRule returns the change that a stored record needs, if any. It must be idempotent.
type RecordRule func(record.Reader, record.Record) (record.Mutation, error)

// tableRewrite is the result of a Downgrade.
type tableRewrite struct {
	table record.Table
	rule  RecordRule
}

// planRewrites calls each Downgrade with the records of a control group.
func planRewrites(tables []TableComparison, control *storage.Shard) (all []tableRewrite, _ error) {
	view, err := control.View(control.AppliedIndex())
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for _, c := range tables {
		if c.Downgrade == nil {
			continue
		}
		rule, err := c.Downgrade(view.Records(c.Table, record.ControlSlot, record.ControlSlot))
		if err != nil {
			return nil, err
		}
		if rule != nil {
			all = append(all, tableRewrite{c.Table, rule})
		}
	}
	return all, nil
}

// rewriteShard passes apply a decision for each record of a shard that is in one of the tables.
func rewriteShard(
	ctx context.Context, state *storage.Shard, all []tableRewrite,
	apply func(func(*storage.View) (record.Mutation, error)) error,
) error {
	before, err := state.View(state.AppliedIndex())
	if err != nil {
		return err
	}
	defer before.Close()
	for _, rewrite := range all {
		for rec, err := range before.Records(rewrite.table, before.Bounds().Low, before.Bounds().High) {
			if err = errors.Join(err, ctx.Err()); err != nil {
				return err
			}
			if err := apply(func(v *storage.View) (record.Mutation, error) { return rewrite.rule(v, rec) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// planDowngrade returns the rewrites of a restore. It amends a control group of its own in memory, because a node's
// share may lack that group, and an interrupted attempt may have rewritten it.
func (r RestoreOptions) planDowngrade(ctx context.Context, control archive.Contents) (_ []tableRewrite, err error) {
	hasDowngrade := func(c TableComparison) bool { return c.Downgrade != nil }
	if r.Later == nil || !slices.ContainsFunc(r.Later.Tables, hasDowngrade) {
		return nil, nil
	}
	store, err := storage.Open("/control", storage.Options{FS: storage.NewMemFS()})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	states := make([]*storage.Shard, len(r.Moment.Cut.Shards))
	if states[0], err = loadShard(ctx, store, control, r.Moment.Cut.Shards[0]); err != nil {
		return nil, err
	}
	if err := states[0].Thaw(); err != nil {
		return nil, err
	}
	// The counts and omissions of this comparison must not be reported twice.
	r.Later = &LaterChanges{
		Sources: r.Later.Sources, Recorded: r.Later.Recorded, Tables: slices.Clone(r.Later.Tables), until: r.Later.until,
	}
	if err := r.compareLater(ctx, states); err != nil {
		return nil, err
	}
	return planRewrites(r.Later.Tables, states[0])
}

// downgrade applies the rewrites to restored shards. states is as in compareLater.
func (r RestoreOptions) downgrade(ctx context.Context, states []*storage.Shard) error {
	for i, state := range states {
		if state == nil {
			continue
		}
		err := rewriteShard(ctx, state, r.rewrites, func(rule func(*storage.View) (record.Mutation, error)) error {
			_, err := r.amender.apply(state, r.Moment.Cut.Shards[i].Index, rule)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// downgradeRecovered rewrites the shards of a cluster that has been recovered as a whole.
func downgradeRecovered(
	ctx context.Context, store *storage.Store, self datadir.Identity, tables []TableComparison,
) error {
	all, err := planRewrites(tables, store.LookupShard(0))
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return nil
	}
	rewrite := func(group *consensus.Group, state *storage.Shard) error {
		return rewriteShard(ctx, state, all, func(rule func(*storage.View) (record.Mutation, error)) error {
			change, err := decide(state, rule)
			if err != nil {
				return err
			}
			if change.IsZero() {
				return nil
			}
			return commit(ctx, group, state, change)
		})
	}
	// The control group comes last, so that a second attempt finds the same rewrites.
	for _, id := range slices.Backward(slices.Sorted(slices.Values(store.ShardIDs()))) {
		if err := withGroup(ctx, store, base.ShardID(id), self, rewrite); err != nil {
			return err
		}
	}
	return nil
}
