package ods

import (
	"context"
	"strings"

	"golang.org/x/sync/semaphore"

	"vertebra/api/framework/directory"
	"vertebra/storage/record"
)

// listing holds the fields of an organisation that a search compares. name and postcode are normalised.
type listing struct {
	code, name, postcode         string
	primaryRole, otherRole       string
	closed, changed              string
	parent, parentType, leftDate string
	markedInactive               bool
}

func listingOf(o directory.Organisation) listing {
	return listing{
		code: o.Code, name: strings.ToUpper(o.Name), postcode: withoutSpaces(o.Postcode),
		primaryRole: o.PrimaryRole, otherRole: o.OtherRole, closed: o.Closed, changed: o.Changed,
		parent: o.Parent.Code, parentType: o.Parent.Type, leftDate: o.Parent.Left, markedInactive: o.MarkedInactive,
	}
}

func withoutSpaces(text string) string { return strings.ReplaceAll(text, " ", "") }

// catalogue searches a copy of the listings in memory. A search matches any part of a name and counts all matches, so
// an index would not spare it from visiting every organisation. The first search after a change reads the
// organisations that changed.
type catalogue struct {
	// turn guards the other fields. It also confines searches, which need no token, to one core.
	turn *semaphore.Weighted
	// edition identifies the version of the count record for which listings was built.
	edition  edition
	listings []*listing
}

// edition includes the log index because versions restart when a sandbox is reset.
type edition struct{ version, index uint64 }

func newCatalogue() *catalogue { return &catalogue{turn: semaphore.NewWeighted(1)} }

// use calls fn with the listings as of r, ordered by code. They are never modified, so fn may keep them.
func (c *catalogue) use(ctx context.Context, r record.Reader, fn func([]*listing)) error {
	if err := c.turn.Acquire(ctx, 1); err != nil {
		return err
	}
	defer c.turn.Release(1)
	err := c.refresh(r)
	if err == nil {
		fn(c.listings)
	}
	return err
}

// find returns the codes on the requested page, and the number of all matches.
func (c *catalogue) find(ctx context.Context, r record.Reader, q search) (codes []string, total int, err error) {
	err = c.use(ctx, r, func(listings []*listing) {
		for i := range listings {
			if q.matches(listings[i]) {
				if total++; total > q.offset && len(codes) < q.limit {
					codes = append(codes, listings[i].code)
				}
			}
		}
	})
	return codes, total, err
}

func (c *catalogue) refresh(r record.Reader) error {
	count, _, err := r.Get(countKey())
	current := edition{count.Version, count.Index}
	if err != nil || current == c.edition {
		return err
	}
	codes, known, err := changedBetween(r, c.edition, current)
	if err != nil {
		return err
	}
	if known {
		listings, err := withChanges(r, c.listings, codes)
		if err == nil {
			c.edition, c.listings = current, listings
		}
		return err
	}
	listings := make([]*listing, 0, len(c.listings))
	for rec, err := range r.Scan(directory.Subject, organisations.ID) {
		if err != nil {
			return err
		}
		o, err := organisations.Value(rec)
		if err != nil {
			return err
		}
		if o.Listed() {
			listings = append(listings, new(listingOf(o)))
		}
	}
	c.edition, c.listings = current, listings
	return nil
}
