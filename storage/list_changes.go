package storage

import (
	"bytes"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"vertebra/storage/record"
)

// maxListChanges is the number of changes that a shard keeps, at about 200 bytes each.
const maxListChanges = 1024

// ListChange is a document that has entered or left a list (see record.HasListChanges). A document that is replaced
// leaves, and its successor enters. The slices must not be modified.
type ListChange struct {
	Posting  record.Posting
	Subject  record.Subject
	Document []byte
	Left     bool

	index  uint64
	bucket *listBucket
}

// listChanges keeps the latest changes to the lists that a search watches, so that the totals of a list can be updated
// without reading it. Apply records a change before it publishes the index.
type listChanges struct {
	mu sync.Mutex
	// Lists share the buckets by hash.
	buckets [1024]listBucket
	// log is in the order of applying.
	log []ListChange
}

type listBucket struct {
	watched bool
	// since is an index after which the log has every change to the bucket's lists.
	since uint64
}

// bucketOf returns the bucket of the list to which a posting belongs.
func (l *listChanges) bucketOf(p record.Posting) *listBucket {
	list, _, _ := bytes.Cut(p.Value, []byte{0})
	return &l.buckets[(xxhash.Sum64(list)+uint64(p.Field))%uint64(len(l.buckets))]
}

// apply records that a document has entered or left the lists of its postings. It sets the Posting of the change.
func (l *listChanges) apply(change ListChange, postings []record.Posting) {
	for i, p := range postings {
		if record.HasListChanges(p.Field) && !containsPosting(postings[:i], p) {
			change.Posting = p
			l.add(change)
		}
	}
}

func (l *listChanges) add(c ListChange) {
	c.bucket = l.bucketOf(c.Posting)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !c.bucket.watched {
		c.bucket.since = c.index
		return
	}
	if len(l.log) == maxListChanges {
		const dropped = maxListChanges / 8
		for _, old := range l.log[:dropped] {
			old.bucket.since = old.index
		}
		l.log = slices.Delete(l.log, 0, dropped)
	}
	// The originals may be parts of a large log entry.
	c.Posting.Value = bytes.Clone(c.Posting.Value)
	c.Document = bytes.Clone(c.Document)
	l.log = append(l.log, c)
}

// reset records that any list may have changed.
func (l *listChanges) reset(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.log = nil
	for i := range l.buckets {
		l.buckets[i].since = index
	}
}

// ListMark identifies a state of a shard, from which [View.ListChanges] can start.
type ListMark struct {
	bounds       Bounds
	epoch, index uint64
}

// Shard returns the ID of the view's shard.
func (v *View) Shard() ShardID { return v.shard.id }

// WatchLists makes the shard keep the changes to the lists to which the given postings would belong, and returns the
// view's mark. It reports false if a field has no changes.
func (v *View) WatchLists(lists []record.Posting) (ListMark, bool) {
	if slices.ContainsFunc(lists, func(p record.Posting) bool { return !record.HasListChanges(p.Field) }) {
		return ListMark{}, false
	}
	l := &v.shard.lists
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, list := range lists {
		l.bucketOf(list).watched = true
	}
	return ListMark{*v.bounds, v.epoch, v.at}, true
}

// ListChanges returns the changes that lead from a mark of the same lists to the view, in order. It may include changes
// to other lists. It reports false if some changes are no longer known, or if the view precedes them.
func (v *View) ListChanges(lists []record.Posting, from ListMark) (changes []ListChange, known bool) {
	if from.bounds != *v.bounds || from.epoch != v.epoch {
		return nil, false
	}
	low, high := min(from.index, v.at), max(from.index, v.at)
	l := &v.shard.lists
	buckets := make([]*listBucket, len(lists))
	for i, list := range lists {
		buckets[i] = l.bucketOf(list)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if slices.ContainsFunc(buckets, func(b *listBucket) bool { return b.since > low }) {
		return nil, false
	}
	for i := len(l.log) - 1; i >= 0 && l.log[i].index > low; i-- {
		if c := &l.log[i]; c.index <= high && slices.Contains(buckets, c.bucket) {
			changes = append(changes, *c)
		}
	}
	if len(changes) > 0 && v.at < from.index {
		return nil, false
	}
	slices.Reverse(changes)
	return changes, true
}
