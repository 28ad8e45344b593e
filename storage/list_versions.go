package storage

import (
	"bytes"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"vertebra/storage/record"
)

// listVersions holds the log index at which each of a shard's lists last changed (see record.HasListVersions). Lists share
// the entries by hash, so an index may be too high, but is never too low. Apply updates an entry before it publishes
// the index.
type listVersions [1024]atomic.Uint64

// of returns the entry of the list to which a posting's value belongs.
func (l *listVersions) of(field uint16, value []byte) *atomic.Uint64 {
	list, _, _ := bytes.Cut(value, []byte{0})
	return &l[(xxhash.Sum64(list)+uint64(field))%uint64(len(l))]
}

// applyPostings records that a record has gained or lost some postings, or that its document has changed.
func (l *listVersions) applyPostings(postings []record.Posting, index uint64) {
	for _, p := range postings {
		if record.HasListVersions(p.Field) {
			l.of(p.Field, p.Value).Store(index)
		}
	}
}

// reset records that any list may have changed.
func (l *listVersions) reset(index uint64) {
	for i := range l {
		l[i].Store(index)
	}
}

// ListVersion identifies the state of some lists in one shard of a store. Two views that give the same lists the same
// version have the same current postings in them, with the same documents.
type ListVersion struct {
	Shard        ShardID
	epoch, index uint64
}

// ListVersion returns the version of the lists to which the given postings would belong. It reports false if that is
// unknown, as it is once a list has changed since the view's index.
func (v *View) ListVersion(lists []record.Posting) (ListVersion, bool) {
	version := ListVersion{Shard: v.shard.id, epoch: v.epoch}
	for _, list := range lists {
		if !record.HasListVersions(list.Field) {
			return ListVersion{}, false
		}
		version.index = max(version.index, v.shard.lists.of(list.Field, list.Value).Load())
	}
	return version, version.index <= v.at
}
