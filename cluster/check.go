package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// CheckReport sums up what a check compared.
type CheckReport struct {
	storage.CheckReport
	// Indexed counts the documents in bleve.
	Indexed uint64
}

// CheckOptions say how to report what a check finds.
type CheckOptions struct {
	// Found is told of each finding, one line without anything about a person; may be nil.
	Found func(string)
	// MaxFindings bounds how many findings are reported; the report counts them all. 0
	// means storage.DefaultFindings.
	MaxFindings int
	// Audits are of the services; may be nil.
	Audits Audits
}

// Check compares all that the node holds: records, search records and postings
// in the store, the logs, and bleve. Nothing may be decided meanwhile: it is for a
// node that serves nobody.
//
// The node has replayed its logs by then, so that what the check sees is what
// clients would be served: comparing the files as a crash left them was tried, and
// says of every crash that bleve and state are not at the same index, which is
// neither wrong nor of use.
func (n *Node) Check(ctx context.Context, o CheckOptions) (CheckReport, error) {
	if o.MaxFindings == 0 {
		o.MaxFindings = storage.DefaultFindings
	}
	if o.Found == nil {
		o.Found = func(string) {}
	}
	stored, err := n.Store.Check(storage.CheckOptions{
		MaxFindings: o.MaxFindings,
		Found:       func(f storage.Finding) { o.Found(f.String()) },
	})
	report := CheckReport{CheckReport: stored}
	if err != nil {
		return report, err
	}
	if err := n.Indexer.Settle(ctx); err != nil {
		return report, err
	}
	c := &indexCheck{options: o, report: &report, expected: map[indexedID]index.TermDigest{}}
	if err := n.compareIndex(ctx, c); err != nil {
		return report, err
	}
	_, err = n.Audit(ctx, o.Audits, c.tell)
	return report, err
}

// Audits are what services know of their own records, by table: each says what is
// wrong with one, a line each without anything about a person.
type Audits map[record.Table]func(record.Record) []string

// Audit has the services look at all of their records that this node has, each
// replica's at its visible index; clients may go on meanwhile. It returns how many
// records that were, and is told of each finding.
func (n *Node) Audit(ctx context.Context, audits Audits, found func(string)) (records uint64, err error) {
	for _, s := range n.Shards() {
		r := s.Held.Load()
		if r == nil {
			continue
		}
		count, err := audits.of(ctx, r, found)
		if records += count; err != nil {
			return records, err
		}
	}
	return records, nil
}

func (audits Audits) of(ctx context.Context, r *shard.Replica, found func(string)) (records uint64, err error) {
	view, _, err := r.StateView(ctx)
	if err != nil {
		return 0, r.Gone(shard.HeldNoMore(err))
	}
	defer view.Close()
	low, high := r.State.Slots()
	for table, audit := range audits {
		for held, err := range view.Records(table, low, high) {
			if err != nil || ctx.Err() != nil {
				return records, cmp.Or(err, ctx.Err())
			}
			records++
			for _, wrong := range audit(held) {
				found(fmt.Sprintf("shard %d, table %d, %v: %s", r.ID, table, held.Key.Subject, wrong))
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

// indexCheck compares bleve with the documents that state has. It holds a
// fingerprint for each document: a hundred bytes a person.
type indexCheck struct {
	options  CheckOptions
	report   *CheckReport
	expected map[indexedID]index.TermDigest
}

func (n *Node) compareIndex(ctx context.Context, c *indexCheck) error {
	for _, s := range n.Shards()[1:] {
		r := s.Held.Load()
		if r == nil {
			continue
		}
		if err := c.expect(ctx, r); err != nil {
			return err
		}
	}
	err := n.Index.Digests(ctx, func(slot uint16, profile uint8, id string, digest index.TermDigest) bool {
		c.report.Indexed++
		at := indexedID{slot, profile, id}
		want, found := c.expected[at]
		switch delete(c.expected, at); {
		case !found && !n.holds(record.Slot(slot)): // no search looks at it, and it goes before the slot comes back
		case !found:
			c.find(at, "bleve has a document that state does not have, or has it twice")
		case want != digest:
			c.find(at, "bleve has other terms than the search record")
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
	return slices.ContainsFunc(n.Shards(), func(s *shard.Shard) bool {
		r := s.Held.Load()
		return r != nil && r.State.Bounds().Owns(slot) && r.State.Bounds().Into == 0
	})
}

// expect notes what bleve should have of the replica.
func (c *indexCheck) expect(ctx context.Context, r *shard.Replica) error {
	view, _, err := r.StateView(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	low, high := r.State.Slots()
	for slot := low; slot <= high && view.Bounds().Into == 0; slot++ {
		updates, err := r.Host.Indexer.Documents(view, slot)
		if err != nil {
			return err
		}
		for _, u := range updates {
			key, _ := shard.DocumentKey(u.ID)
			c.expected[indexedID{u.Slot, u.Profile, u.ID}] = r.Host.Indexer.Profile(key.Table).Digest(u.Document)
		}
	}
	return nil
}

func (c *indexCheck) find(at indexedID, problem string) {
	var subject record.Subject
	if key, ok := shard.DocumentKey(at.id); ok {
		subject = key.Subject
	}
	c.tell(fmt.Sprintf("slot %d %v: %s", at.slot, subject, problem))
}

// tell counts a finding, and reports it while there are not too many.
func (c *indexCheck) tell(finding string) {
	if c.report.Findings++; c.report.Findings <= uint64(c.options.MaxFindings) {
		c.options.Found(finding)
	}
}
