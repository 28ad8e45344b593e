package requests

import (
	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// freshness is a read's requirement together with what only this package may choose. A service that could set the scope
// could narrow what it waits for.
type freshness struct {
	base.Freshness
	scope    scope
	patience shard.Patience
	// If set, hint may narrow scopeConflicts from a view's subject to some of its records.
	hint *prefetch.Hint
}

// onlyKeys returns the only records of its subject for which a view waits, or nil if it waits for all.
func (f freshness) onlyKeys() []record.Key {
	if f.scope != scopeConflicts || f.hint == nil || !f.hint.OnlyKeys {
		return nil
	}
	return f.hint.Keys
}

// scope selects the pending writes for which a leased reader waits.
type scope uint8

const (
	// scopeUsual is the slot for a view, and the whole shard for a search.
	scopeUsual scope = iota
	// scopeConflicts is the subject for a view, and the writes that could change the result for a search.
	scopeConflicts
	// scopeShard is the whole shard. It is never sent to another node.
	scopeShard
)

// forPeer returns f as another node may receive it.
func (f freshness) forPeer() freshness {
	if f.scope != scopeConflicts {
		f.scope = scopeUsual
	}
	return f
}

// linearizable returns the freshness with which a remote read is repeated if its result was too old.
func (f freshness) linearizable() freshness {
	return freshness{Freshness: base.Freshness{Position: f.Position}, scope: f.scope}
}

// onRoutes upgrades f to linearizable if its position comes from a generation that the routes lack. Such a position may
// refer to a write in an unknown shard. A linearizable read discovers the split and so sees that write.
func (f freshness) onRoutes(r *shard.Routes) freshness {
	for _, at := range f.Position.Places() {
		if at.Generation > 0 && at.Generation > r.Claim(at.Shard).Generation {
			f.Level = base.Linearizable
		}
	}
	return f
}
