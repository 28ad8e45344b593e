package storage

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/storage/record"
)

// ShardID identifies a shard. The control group is shard 0.
type ShardID uint16

// Shard is the state of one replica. Only one goroutine may apply entries; the other methods are safe for concurrent
// use.
type Shard struct {
	store  *Store
	db     database
	id     ShardID
	bounds atomic.Pointer[Bounds]
	// applying is held while a batch is built and committed. It is acquired after Store.merging and before Store.mu.
	applying channelLock

	applied, term, floor, durable atomic.Uint64
	time                          atomic.Int64
	queued                        atomic.Uint64 // index up to which the queue was dropped since Open
	collected, expired            atomic.Uint64 // indexes up to which garbage and expiry markers were removed since Open
	installs                      atomic.Uint64 // counts the starts and ends of installations; see installedSince
	dropped                       atomic.Bool   // DropShard was called
	absorbed, released            atomic.Bool   // see [Shard.AbsorbedShard]
	taken                         atomic.Pointer[Shard]
	failed                        error        // permanent error from Apply
	heads                         headCache    // used only by Apply
	scratch                       applyScratch // used only by Apply
	recent                        recentKeys   // used only by Apply
	writes                        stripeWrites // used by the store's readCache
	gaps                          postingGaps
	lists                         listChanges

	sameTerms atomic.Pointer[SameTermsFunc] // see CompareTerms
}

// shardOfState returns the shard ID in a per-shard key.
func shardOfState(key []byte) ShardID { return ShardID(uint16(key[1])<<8 | uint16(key[2])) }

// OpenAllShards opens and returns every shard that has state in the store.
func (s *Store) OpenAllShards() (shards []*Shard, err error) {
	for kv, err := range scan(s.state, within([]byte{spaceState})) {
		if err != nil {
			return nil, fmt.Errorf("storage: %w", err)
		}
		kept, err := decodeShardMeta(kv.value)
		if err != nil {
			return nil, err
		}
		shard, err := s.Replica(shardOfState(kv.key), kept.Bounds)
		if err != nil {
			return nil, err
		}
		shards = append(shards, shard)
	}
	return shards, nil
}

// readMeta reads the shard's metadata using the given iterator options.
func (s *Shard) readMeta(o *pebble.IterOptions) (k shardMeta, found bool, err error) {
	it, err := openIterator(s.db, o)
	if err != nil {
		return k, false, fmt.Errorf("storage: %w", err)
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	if !it.SeekPrefixGE(appendSpace(nil, spaceState, s.id)) {
		return k, false, it.Error()
	}
	value, err := it.ValueAndErr()
	if err != nil {
		return k, false, err
	}
	k, err = decodeShardMeta(value)
	return k, true, err
}

// publish makes the applied state visible to readers.
func (s *Shard) publish(k shardMeta) {
	if cleared := s.gaps.advance(k, s.store.reads.epoch.Load()); cleared {
		s.lists.reset(k.index)
	}
	if was := s.bounds.Load(); was == nil || *was != k.Bounds { // before the index, so that a view at it sees them
		bounds := k.Bounds
		s.bounds.Store(&bounds)
	}
	s.floor.Store(k.floor)
	s.time.Store(k.time)
	s.term.Store(k.term)
	s.applied.Store(k.index)
}

// ID returns the shard's ID.
func (s *Shard) ID() ShardID { return s.id }

// Slots returns the shard's inclusive slot range.
func (s *Shard) Slots() (low, high record.Slot) {
	b := s.Bounds()
	return b.Low, b.High
}

// Bounds returns the shard's bounds at, or slightly ahead of, the applied index. The caller must not modify them.
func (s *Shard) Bounds() *Bounds { return s.bounds.Load() }

// AppliedIndex returns the index of the last applied entry, or 0 if there is none.
func (s *Shard) AppliedIndex() uint64 { return s.applied.Load() }

// AppliedTerm returns the term of the last applied entry.
func (s *Shard) AppliedTerm() uint64 { return s.term.Load() }

// Time returns the latest time of any applied mutation, in Unix microseconds. Only a wipe makes it decrease.
func (s *Shard) Time() int64 { return s.time.Load() }

// Floor returns the garbage collection floor, the lowest index at which a view can be opened.
func (s *Shard) Floor() uint64 { return s.floor.Load() }

// DurableIndex returns an applied index that would survive a power loss. It lags AppliedIndex until the database
// flushes. It reads the flushed data rather than counting flushes, which other shards can also trigger.
func (s *Shard) DurableIndex() uint64 {
	k, found, err := s.readMeta(&pebble.IterOptions{OnlyReadGuaranteedDurable: true})
	if err == nil && found {
		for have := s.durable.Load(); have < k.index && !s.durable.CompareAndSwap(have, k.index); {
			have = s.durable.Load()
		}
	}
	return s.durable.Load()
}

// Flush makes all entries applied before the call durable.
func (s *Shard) Flush() error {
	if s.DurableIndex() >= s.AppliedIndex() {
		return nil
	}
	return s.store.Flush()
}

// SetLocal stores a node-local value for the shard. Local values are not replicated or checksummed, and survive a wipe.
// The value becomes durable at the next flush.
func (s *Shard) SetLocal(name string, value []byte) error {
	if s.dropped.Load() {
		return fmt.Errorf("%w: shard %d", ErrDropped, s.id)
	}
	key := append(appendSpace(nil, spaceLocal, s.id), name...)
	if err := s.db.Set(key, value, pebble.NoSync); err != nil {
		return fmt.Errorf("storage: note: %w", err)
	}
	return nil
}

// Local returns a value stored by SetLocal, or nil.
func (s *Shard) Local(name string) ([]byte, error) {
	value, closer, err := s.db.Get(append(appendSpace(nil, spaceLocal, s.id), name...))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("storage: note: %w", err)
	}
	defer closer.Close()
	return append(make([]byte, 0, len(value)), value...), nil
}

// CheckMutation returns [record.ErrMisplaced] if any key in m is outside the shard's slots or in a table reserved for
// this package.
// Such a mutation can stop Apply permanently, so call CheckMutation before proposing.
func (s *Shard) CheckMutation(m *record.Mutation) error { return s.Bounds().accepts(m) }

func (b *Bounds) accepts(m *record.Mutation) error {
	if !b.Owns(m.Subject.Slot()) {
		return misplaced(record.Key{Subject: m.Subject})
	}
	for i := range m.Reads {
		if err := b.accept(m.Reads[i].Key); err != nil {
			return err
		}
	}
	for i := range m.Writes {
		if err := b.accept(m.Writes[i].Key); err != nil {
			return err
		}
	}
	for i := range m.Appends {
		if err := b.accept(m.Appends[i].Key); err != nil {
			return err
		}
	}
	return nil
}

func (b *Bounds) accept(k record.Key) error {
	if !b.Owns(k.Slot()) || k.Table >= record.Documents {
		return misplaced(k)
	}
	return nil
}
