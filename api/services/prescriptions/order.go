package prescriptions

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// postDatedAfter is how far in the future a prescription must start to be post-dated.
const postDatedAfter = 24 * time.Hour

// maxPlaceholders limits the items of a placeholder, whose real number is unknown until the order arrives.
const maxPlaceholders = 16

// order creates a prescription, or replaces its placeholder. version is the first version of a new record.
func order(tx *txn.Tx, o *Order, version uint64, now time.Time) (Result, error) {
	key := o.ID.key(o.Person)
	held, found, err := load(tx, key)
	if err != nil {
		return Result{}, err
	}
	if found {
		if earlier := held.findChange(o.Message, EventOrder); earlier != nil {
			return held.replayOrder(tx, o, earlier)
		}
		if !held.isPlaceholder() || held.Issues[0].Status != Placeholder { // an expired placeholder is final
			return Result{}, Duplicate
		}
	}
	if o.Rejection != nil {
		return Result{}, o.Rejection
	}
	dead, err := deceased(tx, o.Person)
	if err != nil {
		return Result{}, err
	}
	if dead || o.survivorIsDead {
		return Result{}, Deceased
	}
	p := o.prescription()
	d := p.begin(EventOrder, o.Message, o.By, 0, now)
	if o.Ownership.Secret && o.Ownership.Withholds(tx, o.guessesKey()) { // most orders are spared the key's digest
		d.change.Reason = reasonWithheld
	}
	if found {
		p.version, p.Changes = held.version, held.Changes
		// The early cancellations refer to items by their indexes in the placeholder.
		for i := range p.Changes {
			if c := &p.Changes[i]; c.Item >= 0 && c.Item < len(held.Items) {
				c.Item = p.itemIndex(held.Items[c.Item].ID)
			}
		}
		d.change.Sequence = len(p.Changes) + 1
		p.Issues[0].Status = Placeholder
	} else {
		p.version = version - 1
	}
	d.order(o)
	if found {
		d.applyEarly(held)
	}
	d.attach(documentOrder, o.Body)
	return Result{At: now, Prescription: p, Issue: 1, Item: -1}, d.finish(tx)
}

// replayOrder handles an order with a known message ID. Different content is rejected as a duplicate, because the
// prescriber would otherwise believe that the correction will be dispensed.
func (p *Prescription) replayOrder(r record.Reader, o *Order, earlier *Change) (Result, error) {
	same, err := p.matchesDocument(r, documentOrder, o.Same)
	switch {
	case err != nil:
		return Result{}, err
	case !same:
		return Result{}, Duplicate
	}
	return p.replay(r, earlier)
}

// matchesDocument reports whether a stored document matches a new message with the same ID. A missing document matches.
func (p *Prescription) matchesDocument(r record.Reader, name string, same func(body []byte) bool) (bool, error) {
	if same == nil {
		return true, nil
	}
	body, err := p.document(r, name)
	return err == nil && (body == nil || same(body)), err
}

// prescription converts an order to a prescription whose issues have no status yet.
func (o *Order) prescription() *Prescription {
	p := &Prescription{
		ID: o.ID, LongID: o.LongID, Person: o.Person, Course: o.Course, Type: o.Type,
		Written: o.Written, Start: o.Start, End: o.End, SupplyDays: o.SupplyDays, SiteType: o.SiteType,
		Prescriber: o.By, SignatureFails: o.SignatureFails, Nominated: o.Nominated,
	}
	issues := 1
	if o.Course == RepeatDispensing {
		issues = min(max(o.Issues, 1), MaxIssues)
	}
	for _, item := range o.Items {
		own := issues
		if item.Issues > 0 {
			own = min(item.Issues, issues)
		}
		p.Items = append(p.Items, Item{ID: item.ID, Code: item.Code, Medication: item.Medication, Issues: own})
	}
	p.Issues = make([]Issue, issues)
	for i := range p.Issues {
		p.Issues[i].Items = make([]ItemState, len(p.Items))
	}
	return p
}

// order sets the initial statuses. The first issue is ready unless it is post-dated, and the others wait. An item
// counts as expired in the issues that do not include it.
func (d *draft) order(o *Order) {
	first := ToBeDispensed
	if o.Start.Sub(d.now) > postDatedAfter || o.Written.Sub(d.now) > postDatedAfter {
		first = PostDated
	}
	for i := range d.prescription.Issues {
		to := FutureIssue
		if i == 0 {
			to = first
		} else {
			d.prescription.Issues[i].Status = NoStatus
		}
		items := make([]ItemStatus, len(d.prescription.Items))
		for k := range items {
			items[k] = ItemToBeDispensed
			if d.prescription.Items[k].Issues < i+1 {
				items[k] = ItemExpired
			}
		}
		d.applyStep(i, EventOrder, to, items)
	}
}

// applyEarly applies the cancellations that came before the order.
func (d *draft) applyEarly(early *Prescription) {
	asked := make([]Cancellation, len(d.prescription.Items))
	for i, item := range early.Items {
		if place := d.prescription.itemIndex(item.ID); place >= 0 {
			asked[place] = early.Issues[0].Items[i].Cancellation
		}
	}
	for i := range d.prescription.Issues {
		d.cancelAllIn(i, asked)
	}
	d.advance()
}

// deceased reports whether the patient has died. A patient who is unknown to demographics counts as alive.
func deceased(r record.Reader, person record.Subject) (bool, error) {
	rec, found, err := r.Get(people.Key(fhir.Number(person)))
	return found && people.DeathOf(rec.Body).Dead, err
}

// replay rebuilds the original result of a message from its log entry.
func (p *Prescription) replay(r record.Reader, c *Change) (Result, error) {
	if c.CancelCode == CodeUnknown { // the order had not arrived then
		return Result{At: c.At, Item: -1, CancelCode: CodeUnknown, Replayed: true}, nil
	}
	result := Result{
		At: c.At, Prescription: p, Issue: c.Issue, Item: c.Item, CancelCode: c.CancelCode, Replayed: true,
	}
	var err error
	switch {
	case c.Event == EventRelease:
		for _, step := range c.Steps {
			result.Failed = result.Failed || step.Event == EventReturn
		}
		result.Response, result.Holder.Actor, result.Items = c.Reference, c.By, c.finalItemStatuses()
		result.Body, err = p.OrderBody(r)
	case c.CancelCode == CodeMarked:
		result.Holder, err = p.holderBefore(r, c)
	case c.Event == EventReturn:
		result.Response, result.Subsequent = c.Reference, p.cancelledItems(c)
	}
	return result, err
}

// replayIf replays a retry, and rejects a different message with the same ID, which must not appear to succeed.
func (p *Prescription) replayIf(r record.Reader, c *Change, same bool) (Result, error) {
	if !same {
		return Result{}, InvalidTransition
	}
	return p.replay(r, c)
}

// sameIssue reports whether a change concerned the issue with the given number. 0 matches any issue.
func (p *Prescription) sameIssue(c *Change, number int) bool {
	return p.Course != RepeatDispensing || number == 0 || number == c.Issue
}
