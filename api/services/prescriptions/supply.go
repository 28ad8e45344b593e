package prescriptions

import (
	"iter"
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Pack is a product that a notification names for an item. It is often more exact than what was ordered.
type Pack struct{ Code, Lot string }

// MaxPacks is how many lines a notification may have.
const MaxPacks = 100

// Supply is one dispensing of an item.
type Supply struct {
	// Pack is zero if the notification names no product.
	Pack
	// Ordered is the code of the item.
	Ordered  string
	At       time.Time
	Pharmacy string
	// Withheld is set if the prescription is; see [Prescription.IsWithheld].
	Withheld bool
}

// codePacks describes a record's attributes, which hold the packs of each notification. They are outside the body so
// that earlier releases can read it. Those releases drop the attributes when they write, so attributes are never stale.
func (p *Prescription) codePacks(c *coder) {
	for n := range p.notifications() {
		list(c, &n.packs, maxPlaceholders, func(packs *[]Pack) {
			list(c, packs, MaxPacks, func(pack *Pack) {
				text(c, &pack.Code)
				text(c, &pack.Lot)
			})
		})
	}
}

func (p *Prescription) notifications() iter.Seq[*AppliedNotification] {
	return func(yield func(*AppliedNotification) bool) {
		for i := range p.Issues {
			for k := range p.Issues[i].Notifications {
				if !yield(&p.Issues[i].Notifications[k]) {
					return
				}
			}
		}
	}
}

// attributes encodes the packs, or returns nil if there are none.
func (p *Prescription) attributes() ([]byte, error) {
	for n := range p.notifications() {
		if n.packs != nil {
			return encode(p.codePacks)
		}
	}
	return nil, nil
}

// packsOf puts the packs of a notification into the order of the prescription's items.
func (p *Prescription) packsOf(items []NotifiedItem) [][]Pack {
	packs := make([][]Pack, len(p.Items))
	for _, item := range items {
		if place := p.itemIndex(item.ID); place >= 0 {
			packs[place] = item.Packs
		}
	}
	return packs
}

// Supplies returns everything that was dispensed for a prescription, even a deleted one. It ignores notifications that
// were withdrawn or replaced, and prescriptions that were copied to a new identity.
func Supplies(rec record.Record) (all []Supply) {
	p, err := parseWith(rec, (*Prescription).codeForSupplies)
	if err != nil {
		return nil // vertebra check reports it
	}
	withheld := p.IsWithheld()
	if p.isRetired() && !withheld { // a withheld order has no copy
		return nil
	}
	for _, issue := range p.Issues {
		for k, n := range issue.Notifications {
			for place := range p.Items {
				if !issue.mayHandOver(k, place) {
					continue
				}
				packs := []Pack{{}}
				if place < len(n.packs) && len(n.packs[place]) > 0 {
					packs = n.packs[place]
				}
				for _, pack := range packs {
					all = append(all, Supply{
						Pack: pack, Ordered: p.Items[place].Code, At: n.HandedOver,
						Pharmacy: issue.Dispenser.Organisation, Withheld: withheld,
					})
				}
			}
		}
	}
	return all
}

// IsSupply reports whether a notification that moves an item in this way hands some of it over, and does not only
// repeat its status. positive says whether it has a quantity above zero, which marks a further instalment.
func (s ItemStep) IsSupply(positive bool) bool {
	return s.To == ItemPartial && positive || s.From != s.To && (s.To == ItemPartial || s.To == ItemDispensed)
}

// DateInstalments corrects, in memory, when each item of the current issue was last handed over. Releases before 0.5
// did not date a further instalment. read parses a stored notification.
func (p *Prescription) DateInstalments(r record.Reader, read func(body []byte) []NotifiedItem) error {
	issue := p.CurrentIssue()
	for _, n := range slices.Backward(issue.Notifications) {
		var sent []NotifiedItem
		for k, was := range n.before.items[:min(len(issue.Items), len(n.before.items))] {
			if was.status != ItemPartial || !n.HandedOver.After(issue.Items[k].Dispensed) {
				continue
			}
			if sent == nil {
				body, err := p.NotificationBody(r, n.Message)
				if err != nil {
					return err
				}
				sent = read(body)
			}
			for _, item := range sent {
				if item.ID == p.Items[k].ID && (ItemStep{was.status, item.Status}).IsSupply(item.Positive) {
					issue.Items[k].Dispensed = n.HandedOver
				}
			}
		}
	}
	return nil
}

// mayHandOver reports whether a notification can have supplied an item. Both are indexes. It counts every partial
// supply, because the record has no quantities and a recall must miss no patient.
func (i *Issue) mayHandOver(notification, item int) bool {
	before, after := i.Notifications[notification].before.items, i.snapshot().items
	if notification+1 < len(i.Notifications) {
		after = i.Notifications[notification+1].before.items
	}
	if item >= min(len(before), len(after)) {
		return false
	}
	was, is := before[item], after[item]
	// An item that has expired since keeps its dispensing time.
	return !is.dispensed.Equal(was.dispensed) || is.status == ItemPartial ||
		is.status == ItemDispensed && was.status != ItemDispensed
}

// BackfillPacks returns a transaction function that reads the packs of a prescription's notifications again, and stores those
// that an earlier release omitted. It returns nil if every pack has its code and lot. read parses a stored notification.
func BackfillPacks(rec record.Record, read func(body []byte) []NotifiedItem) txn.Func {
	lacking := func(p *Prescription) []*AppliedNotification {
		return slices.DeleteFunc(slices.Collect(p.notifications()), func(n *AppliedNotification) bool {
			incomplete := func(pack Pack) bool { return pack.Code == "" || pack.Lot == "" }
			return n.packs != nil && !slices.ContainsFunc(slices.Concat(n.packs...), incomplete)
		})
	}
	if p, err := parse(rec); err != nil || len(lacking(p)) == 0 {
		return nil
	}
	key := rec.Key
	return func(tx *txn.Tx) error {
		p, found, err := load(tx, key)
		if !found || len(lacking(p)) == 0 {
			return err
		}
		changed := false
		for _, n := range lacking(p) {
			body, err := p.NotificationBody(tx.Untracked(), n.Message)
			if err != nil {
				return err
			}
			items := read(body)
			packs := p.packsOf(items)
			if n.packs == nil || items != nil && !slices.EqualFunc(packs, n.packs, slices.Equal) {
				n.packs, changed = packs, true
			}
		}
		if changed {
			p.save(tx)
		}
		return nil
	}
}
