package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"vertebra/cluster/shard"
	"vertebra/cluster/shard/candidates"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// CheckReport holds the totals of [Node.Check].
type CheckReport struct {
	storage.CheckReport
	// Indexed counts the documents in bleve.
	Indexed uint64
}

// CheckOptions configures [Node.Check].
type CheckOptions struct {
	// If set, OnFinding is called with each finding, as one line without patient data.
	OnFinding func(string)
	// MaxFindings bounds how many findings are reported; the report counts them all. 0
	// means storage.DefaultFindings.
	MaxFindings int
	// RecordChecks holds optional service-specific checks.
	RecordChecks RecordChecks
}

// Check verifies that the node's records, search records, postings, raft logs and bleve index agree. The node must not
// accept writes during the check.
//
// It runs on a started node, which has replayed its logs, so that it sees the data that clients would. In the files
// left by a crash, bleve and the state are normally at different log indexes, and comparing them would report false
// findings.
func (n *Node) Check(ctx context.Context, o CheckOptions) (CheckReport, error) {
	if o.MaxFindings == 0 {
		o.MaxFindings = storage.DefaultFindings
	}
	if o.OnFinding == nil {
		o.OnFinding = func(string) {}
	}
	var dismissed uint64
	stored, err := n.host.Store.Check(storage.CheckOptions{
		MaxFindings: o.MaxFindings,
		OnFinding: func(f storage.Finding) {
			if f.Problem == storage.ProblemLogShort && n.replicas.snapshotCoversGap(f) {
				dismissed++
				return
			}
			o.OnFinding(f.String())
		},
	})
	stored.Findings -= dismissed
	report := CheckReport{CheckReport: stored}
	if err != nil {
		return report, err
	}
	if err := n.host.Workers.Indexer.Sync(ctx); err != nil {
		return report, shard.FromIndex(err)
	}
	c := &indexCheck{options: o, report: &report, expected: map[indexedID]index.TermDigest{}}
	if err := n.compareIndex(ctx, c); err != nil {
		return report, err
	}
	_, err = n.CheckRecords(ctx, o.RecordChecks, c.addFinding)
	return report, err
}

// snapshotCoversGap reports whether the entries between a finding's applied index and the start of the log are covered
// by the raft snapshot. Membership changes do not advance the applied index, so a new replica of an idle shard can
// have such a gap. It lacks no command, because an open group has restored the state that its snapshot requires.
func (rs *replicaSet) snapshotCoversGap(f storage.Finding) bool {
	r := rs.replica(uint32(f.Shard))
	if r == nil || r.Group() == nil {
		return false
	}
	log := r.Group().Stats()
	return f.Index < log.FirstIndex && log.FirstIndex <= log.SnapshotIndex+1
}

// RecordChecks maps tables to functions that validate one record. Each returns a line per problem, without patient data.
type RecordChecks map[record.Table]func(record.Record) []string

// CheckRecords validates the records of every local replica at its visible index, calls found for each problem, and returns
// the number of records checked. It is safe to run while the node serves requests.
func (n *Node) CheckRecords(ctx context.Context, checks RecordChecks, found func(string)) (records uint64, err error) {
	for _, s := range n.table.Shards() {
		r := s.Local()
		if r == nil {
			continue
		}
		count, err := checks.of(ctx, r, found)
		records += count
		if err != nil {
			return records, err
		}
	}
	return records, nil
}

func (checks RecordChecks) of(ctx context.Context, r *shard.Replica, found func(string)) (records uint64, err error) {
	view, _, err := r.StateView(ctx)
	if err != nil {
		return 0, r.NoReplicaIfClosed(shard.AsNoReplica(err))
	}
	defer view.Close()
	low, high := r.State.Slots()
	for table, check := range checks {
		for held, err := range view.Records(table, low, high) {
			if err != nil || ctx.Err() != nil {
				return records, cmp.Or(err, ctx.Err())
			}
			records++
			for _, problem := range check(held) {
				found(fmt.Sprintf("shard %d, table %d, %v: %s", r.ID, table, held.Key.Subject, problem))
			}
		}
	}
	return records, nil
}

// indexedID names a document in bleve.
type indexedID struct {
	slot    uint16
	profile uint8
	id      string
}

// indexCheck compares bleve with the search records in the store. It holds a digest of each document, about 100 bytes
// per patient.
type indexCheck struct {
	options  CheckOptions
	report   *CheckReport
	expected map[indexedID]index.TermDigest
}

func (n *Node) compareIndex(ctx context.Context, c *indexCheck) error {
	for _, s := range n.table.Shards()[1:] {
		r := s.Local()
		if r == nil {
			continue
		}
		if err := c.expect(ctx, r); err != nil {
			return err
		}
	}
	err := n.host.Index.Digests(ctx, func(slot uint16, profile uint8, id string, digest index.TermDigest) bool {
		c.report.Indexed++
		at := indexedID{slot, profile, id}
		want, found := c.expected[at]
		switch delete(c.expected, at); {
		case !found && !n.holds(record.Slot(slot)): // never searched, and erased before the node owns the slot again
		case !found:
			c.find(at, "bleve has a duplicate document, or one that is not in the store")
		case want != digest:
			c.find(at, "bleve's terms differ from the search record")
		}
		return true
	})
	for at := range c.expected {
		c.find(at, "bleve lacks a document")
	}
	return err
}

// holds reports whether the node has a replica of a slot's shard.
func (n *Node) holds(slot record.Slot) bool {
	return slices.ContainsFunc(n.table.Shards(), func(s *shard.Shard) bool {
		r := s.Local()
		return r != nil && r.State.Bounds().Owns(slot) && r.State.Bounds().MergeTarget == 0
	})
}

// expect records the documents that bleve should have for the replica.
func (c *indexCheck) expect(ctx context.Context, r *shard.Replica) error {
	view, _, err := r.StateView(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	low, high := r.State.Slots()
	for slot := low; slot <= high && view.Bounds().MergeTarget == 0; slot++ {
		updates, err := r.Host.Workers.Indexer.Documents(view, slot)
		if err != nil {
			return err
		}
		for _, u := range updates {
			key, _ := candidates.DocumentKey(u.ID)
			c.expected[indexedID{u.Slot, u.Profile, u.ID}] = r.Host.Workers.Indexer.Profile(key.Table).Digest(u.Document)
		}
	}
	return nil
}

func (c *indexCheck) find(at indexedID, problem string) {
	var subject record.Subject
	if key, ok := candidates.DocumentKey(at.id); ok {
		subject = key.Subject
	}
	c.addFinding(fmt.Sprintf("slot %d %v: %s", at.slot, subject, problem))
}

// addFinding counts a finding and reports it, up to MaxFindings.
func (c *indexCheck) addFinding(finding string) {
	if c.report.Findings++; c.report.Findings <= uint64(c.options.MaxFindings) {
		c.options.OnFinding(finding)
	}
}
