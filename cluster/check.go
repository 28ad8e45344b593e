package cluster

import (
	"cmp"
	"context"
	"fmt"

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
	if err := n.Index.Flush(ctx); err != nil {
		return report, shard.FromIndex(err)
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
	shard   uint16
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
	err := n.Index.Digests(ctx, func(shard uint16, profile uint8, id string, digest index.TermDigest) bool {
		c.report.Indexed++
		at := indexedID{shard, profile, id}
		want, found := c.expected[at]
		switch delete(c.expected, at); {
		case !found && n.isGivenAway(at): // it is lent to the shard that has it now, or being removed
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

// isGivenAway reports whether a split or a merge has taken a document's record from the shard under which bleve has it.
func (n *Node) isGivenAway(at indexedID) bool {
	r := n.replica(uint32(at.shard))
	key, ok := shard.DocumentKey(at.id)
	return r != nil && ok && (r.Shard.IsRetired() || r.State.Bounds().Generation > 0 && !r.State.Bounds().Owns(key.Slot()))
}

// expect notes what bleve should have of the replica.
func (c *indexCheck) expect(ctx context.Context, r *shard.Replica) error {
	view, _, err := r.StateView(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	low, high := r.State.Slots()
	for table, profile := range r.Host.Profiles {
		for found, err := range view.Records(table, low, high) {
			if err != nil {
				return err
			}
			document, err := view.Document(found.Key)
			if err != nil {
				return err
			}
			if len(document) > 0 {
				at := indexedID{uint16(r.ID), profile.Number, shard.DocumentID(found.Key)}
				c.expected[at] = profile.Digest(uint16(r.ID), document)
			}
		}
	}
	return nil
}

func (c *indexCheck) find(at indexedID, problem string) {
	var subject record.Subject
	if key, ok := shard.DocumentKey(at.id); ok {
		subject = key.Subject
	}
	c.tell(fmt.Sprintf("shard %d %v: %s", at.shard, subject, problem))
}

// tell counts a finding, and reports it while there are not too many.
func (c *indexCheck) tell(finding string) {
	if c.report.Findings++; c.report.Findings <= uint64(c.options.MaxFindings) {
		c.options.Found(finding)
	}
}
