package txn

import (
	"cmp"
	"iter"
	"time"

	"vertebra/storage/record"
)

// Func is a transaction function. It may run more than once, and only its last run takes effect. If it returns an
// error, nothing is written.
type Func = func(*Tx) error

// Tx collects the preconditions and writes of one run of a transaction function. It implements record.Reader, and is
// not safe for concurrent use. The bytes of a record belong to the snapshot: copy any that a write includes.
type Tx struct {
	snapshot record.Reader
	mutation record.Mutation
	// versions indexes the first indexed entries of mutation.Reads. It is nil while a linear search is faster.
	versions map[record.Key]uint64
	indexed  int
	// jumpTime is zero until a version has jumped; see NextVersion.
	jumpTime time.Time
	// err is the first failure of a write method. It fails the transaction.
	err error
}

// maxLinearReads is the largest read set that is searched without an index.
const maxLinearReads = 16

// Begin starts a transaction about a subject, on a snapshot of its shard.
func Begin(snapshot record.Reader, subject record.Subject) *Tx {
	return &Tx{snapshot: snapshot, mutation: record.Mutation{Subject: subject}}
}

// End takes the transaction function's error and returns the mutation to propose, which is empty on failure.
func (tx *Tx) End(err error) (record.Mutation, error) {
	if err = cmp.Or(tx.err, err); err != nil {
		return record.Mutation{}, err
	}
	return tx.mutation, nil
}

// Run runs fn once and returns its mutation, without applying it.
func Run(snapshot record.Reader, subject record.Subject, fn Func) (record.Mutation, error) {
	tx := Begin(snapshot, subject)
	return tx.End(fn(tx))
}

// Rule converts fn to the form that the cluster runs.
func Rule(subject record.Subject, fn Func) func(record.Reader) (record.Mutation, error) {
	return func(snapshot record.Reader) (record.Mutation, error) { return Run(snapshot, subject, fn) }
}

// Repeatable marks a whole transaction as safe to run again when its outcome is unknown, as after the loss of a leader.
// One that calls [Tx.SetOutcome] needs no mark.
//
// The second run may or may not see the effect of the first, and must give the caller a correct result in both cases.
// The first mutation may also arrive after the second, so it must then conflict or be harmless.
func Repeatable(fn Func) Func {
	return func(tx *Tx) error {
		tx.mutation.Repeatable = true
		return fn(tx)
	}
}

// Subject returns the subject that the transaction is about.
func (tx *Tx) Subject() record.Subject { return tx.mutation.Subject }

// Untracked returns the snapshot itself, whose reads add no preconditions. Use it for records that never change, that
// a tracked record guards, or that only the response depends on.
func (tx *Tx) Untracked() record.Reader { return tx.snapshot }

// Get returns a record, and makes its version or its absence a precondition.
func (tx *Tx) Get(key record.Key) (record.Record, bool, error) {
	rec, found, err := tx.snapshot.Get(key)
	if err == nil {
		tx.Require(key, rec.Version)
	}
	return rec, found, err
}

// Scan yields a subject's records in a table, and makes each one that it yields a precondition.
func (tx *Tx) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return tx.track(tx.snapshot.Scan(subject, table))
}

// ScanFrom is like Scan, but starts at the first record whose Key.Rest is not less than from.
func (tx *Tx) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return tx.track(tx.snapshot.ScanFrom(subject, table, from))
}

func (tx *Tx) track(records iter.Seq2[record.Record, error]) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for rec, err := range records {
			if err == nil {
				tx.Require(rec.Key, rec.Version)
			}
			if !yield(rec, err) {
				return
			}
		}
	}
}

// History yields the retained versions of a record, and makes its current version a precondition.
func (tx *Tx) History(key record.Key) iter.Seq2[record.Record, error] {
	tx.Version(key)
	return tx.snapshot.History(key)
}

// Version returns a record's version in the snapshot, or 0 if it is absent, and makes that a precondition. It does
// not read a tracked record again. A read error fails the transaction.
func (tx *Tx) Version(key record.Key) uint64 {
	if version, ok := tx.Tracked(key); ok {
		return version
	}
	rec, _, err := tx.Get(key)
	tx.fail(err)
	return rec.Version
}

// Require adds a precondition without reading: for a record that came from Untracked, or with version 0 for a key
// that must be new. Do not pass a version from another snapshot, which could fail every retry; compare that with
// Version instead.
func (tx *Tx) Require(key record.Key, version uint64) {
	if known, ok := tx.Tracked(key); !ok || known != version {
		tx.mutation.Reads = append(tx.mutation.Reads, record.Read{Key: key, Version: version})
	}
}

// Tracked returns the version that the transaction requires of a record, if any. It reads nothing.
func (tx *Tx) Tracked(key record.Key) (version uint64, ok bool) {
	reads := tx.mutation.Reads
	if len(reads) <= maxLinearReads {
		for i := range reads {
			if reads[i].Key == key {
				return reads[i].Version, true
			}
		}
		return 0, false
	}
	if tx.versions == nil {
		tx.versions = make(map[record.Key]uint64, 2*len(reads))
	}
	for ; tx.indexed < len(reads); tx.indexed++ {
		tx.versions[reads[tx.indexed].Key] = reads[tx.indexed].Version
	}
	version, ok = tx.versions[key]
	return version, ok
}

// Put writes a record, provided that it has not changed since the snapshot, and returns the new version. If
// w.Version is 0, that is the current version plus one, or the result of [Tx.NextVersion] if w keeps the history.
func (tx *Tx) Put(w record.Write) uint64 {
	w.Version = cmp.Or(w.Version, tx.versionAfter(w.Key, w.KeepHistory))
	tx.BlindWrite(w)
	return w.Version
}

// Delete deletes a record, provided that it has not changed since the snapshot.
func (tx *Tx) Delete(key record.Key) {
	tx.Version(key)
	tx.BlindDelete(key)
}

// BlindWrite adds writes as they are, without a read or a precondition. A write with version 0 is a deletion.
func (tx *Tx) BlindWrite(writes ...record.Write) {
	tx.mutation.Writes = append(tx.mutation.Writes, writes...)
}

// BlindDelete deletes a record without a read or a precondition.
func (tx *Tx) BlindDelete(key record.Key) { tx.BlindWrite(record.Write{Key: key}) }

// Append adds a record whose key the shard makes unique, by appending the log position to key.Rest.
func (tx *Tx) Append(key record.Key, body []byte) {
	tx.mutation.Appends = append(tx.mutation.Appends, record.Append{Key: key, Body: body})
}

// Purge drops the history of records of the transaction's subject.
func (tx *Tx) Purge(p record.Purge) { tx.mutation.Purges = append(tx.mutation.Purges, p) }

// Emit publishes events atomically with the writes.
func (tx *Tx) Emit(events ...record.Event) {
	tx.mutation.Events = append(tx.mutation.Events, events...)
}

// SetOutcome stores a request's outcome with the writes, so that a retry is recognised and not applied again. Nothing
// is stored if the request ID is zero or the transaction changes nothing.
func (tx *Tx) SetOutcome(request record.RequestID, outcome record.Outcome) {
	tx.mutation.Request, tx.mutation.Outcome = request, outcome
}

// Pending returns the mutation so far, for code that reacts to what others have added. Callers must not modify it.
func (tx *Tx) Pending() *record.Mutation { return &tx.mutation }

func (tx *Tx) fail(err error) { tx.err = cmp.Or(tx.err, err) }
