package prescriptions

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// maxProgress limits the status updates that are kept for one item.
const maxProgress = 16

// progress holds the status updates of one item that its patient may still come to see. ItemState.Update is not enough
// for that: it has no sender, and an update for a future time replaces the one that is in effect.
//
// It is a document of the prescription, which earlier releases ignore and purge with the others. Repeat dispensing has
// none, because patients do not see it.
type progress struct {
	// updates are in the order of arrival.
	updates []sentUpdate
	// known is ItemState.Update as of the last save. If the two differ, an earlier release has stored an update since.
	known ItemUpdate
}

// sentUpdate is a status update with the ODS code of its sender.
type sentUpdate struct {
	ItemUpdate
	pharmacy string
}

func (u sentUpdate) isFrom(pharmacy string) bool {
	return pharmacy != "" && strings.EqualFold(u.pharmacy, pharmacy)
}

func (g *progress) code(c *coder) {
	c.itemUpdate(&g.known)
	list(c, &g.updates, maxProgress, func(u *sentUpdate) {
		c.itemUpdate(&u.ItemUpdate)
		text(c, &u.pharmacy)
	})
}

// UpdateInEffect returns the latest status update of the k-th item that comes from the pharmacy that holds the
// prescription, and whose time has come. It returns the zero value if there is none, and for repeat dispensing.
func UpdateInEffect(r record.Reader, p *Prescription, k int, now time.Time) (ItemUpdate, error) {
	issue := p.CurrentIssue()
	if p.Course == RepeatDispensing || issue.Items[k].Update.Status == "" {
		return ItemUpdate{}, nil
	}
	g, err := loadProgress(r, p, k)
	if i := g.inEffect(issue.Dispenser.Organisation, now); i >= 0 {
		return g.updates[i].ItemUpdate, err
	}
	return ItemUpdate{}, err
}

// loadProgress reads the updates of the k-th item. Earlier releases did not store the sender of an update, so it is
// taken to be the holder, unless the prescription has been released more than once.
func loadProgress(r record.Reader, p *Prescription, k int) (g progress, err error) {
	body, err := p.document(r, documentProgress+p.Items[k].ID)
	if err == nil && body != nil {
		err = decode(body, g.code)
	}
	issue := p.CurrentIssue()
	last := issue.Items[k].Update
	if err != nil || last.Status == "" || last.Status == g.known.Status && last.At.Equal(g.known.At) {
		return g, err
	}
	releasedBefore := func(c Change) bool { return c.Event == EventRelease && !sameUUID(c.Reference, issue.Release) }
	if issue.Release != "" && !slices.ContainsFunc(p.Changes, releasedBefore) {
		g.updates = append(g.updates, sentUpdate{last, issue.Dispenser.Organisation})
	}
	return g, nil
}

// saveProgress stores the updates of the k-th item.
func saveProgress(tx *txn.Tx, p *Prescription, k int, g progress) error {
	g.known = p.CurrentIssue().Items[k].Update
	body, err := encode(g.code)
	if err == nil {
		tx.Put(record.Write{Key: p.documentKey(documentProgress + p.Items[k].ID), Body: body})
	}
	return err
}

// inEffect returns the index of a pharmacy's latest update whose time has come, or -1. Arrival decides a tie.
func (g *progress) inEffect(pharmacy string, now time.Time) int {
	latest := -1
	for i, u := range g.updates {
		if u.isFrom(pharmacy) && !u.At.After(now) && (latest < 0 || !u.At.Before(g.updates[latest].At)) {
			latest = i
		}
	}
	return latest
}

// add adds an update, and drops those that can no longer take effect. A final update also withdraws its sender's
// unfinished ones for future times: an item that was collected early must not become ready to collect again.
//
// Beyond maxProgress it drops the updates of pharmacies other than the holder, and then the holder's furthest ahead.
func (g *progress) add(added sentUpdate, holder string, now time.Time) {
	g.updates = append(g.updates, added)
	var kept []sentUpdate
	for i, u := range g.updates {
		withdrawn := added.Terminal && !added.At.After(now) && !u.Terminal && u.isFrom(added.pharmacy)
		if u.At.After(now) && !withdrawn || i == g.inEffect(u.pharmacy, now) {
			kept = append(kept, u)
		}
	}
	for len(kept) > maxProgress {
		i := slices.IndexFunc(kept, func(u sentUpdate) bool { return !u.isFrom(holder) })
		if i < 0 {
			i = slices.Index(kept, slices.MaxFunc(kept, func(a, b sentUpdate) int { return a.At.Compare(b.At) }))
		}
		kept = slices.Delete(kept, i, i+1)
	}
	g.updates = kept
}
