package prescriptions

import (
	"time"

	"vertebra/api/framework/txn"
)

// notify applies a dispense notification, or an amendment of the latest one.
func notify(tx *txn.Tx, p *Prescription, n *Notification, now time.Time) (Result, error) {
	if earlier := p.findChange(n.Message, EventNotify, EventAmend); earlier != nil {
		same, err := p.matchesDocument(tx, documentNotification+string(n.Message), n.Same)
		if err != nil {
			return Result{}, err
		}
		return p.replayIf(tx, earlier, same && p.sameIssue(earlier, n.Issue) && !p.releasedSince(earlier, n.Release))
	}
	// The notification must list each item exactly once. Put them in the prescription's order.
	sent := make([]NotifiedItem, len(p.Items))
	for _, item := range n.Items {
		place := p.itemIndex(item.ID)
		if place < 0 || sent[place].ID != "" {
			return Result{}, ItemsDiffer
		}
		sent[place] = item
	}
	if len(n.Items) != len(p.Items) {
		return Result{}, ItemsDiffer
	}
	place, err := p.notificationIssue(n)
	if err != nil {
		return Result{}, err
	}
	issue, event := &p.Issues[place], EventNotify
	if n.Replaces != "" {
		event = EventAmend
		if !notifiedLast(n.Replaces)(issue) {
			return Result{}, NotTheLast
		}
	}
	if _, ok := rowFor(event, issue.Status, n.Status); !ok {
		return Result{}, InvalidTransition
	}
	// Pharmacies send release IDs of their own, so the ID is checked only if the message names no organisation.
	if n.By.Organisation == "" && n.Release != "" && !sameUUID(issue.Release, n.Release) {
		return Result{}, InvalidTransition
	}
	if err := p.checkHolder(tx, place, n.By); err != nil {
		return Result{}, err
	}
	d := p.begin(event, n.Message, n.By, place, now)
	d.change.Reference = string(n.Replaces)
	d.dispense(place, event, n, sent)
	d.attach(documentNotification+string(n.Message), n.Body)
	return Result{At: now, Prescription: p, Issue: number(place), Item: -1}, d.finish(tx)
}

// notificationIssue returns the index of a notification's issue. It tries the issue number, the replaced notification, the
// release ID and the pharmacy, and defaults to the current issue.
func (p *Prescription) notificationIssue(n *Notification) (int, error) {
	if p.Course != RepeatDispensing {
		return 0, nil
	}
	if n.Issues != 0 && n.Issues != len(p.Issues) {
		return 0, RepeatsDiffer
	}
	return p.issueOf(n.Issue, notifiedLast(n.Replaces), releasedBy(n.Release), func(i *Issue) bool {
		return isValidFrom(EventNotify, i.Status) && i.dispensedBy(n.By)
	})
}

// notifiedLast returns a predicate for the issue whose latest notification has the given ID.
func notifiedLast(message MessageID) func(*Issue) bool {
	return func(i *Issue) bool {
		last := i.last()
		return message != "" && last != nil && sameUUID(string(last.Message), string(message))
	}
}

// releasedBy returns a predicate for the issue that was released under the given ID and has not been returned.
func releasedBy(release string) func(*Issue) bool {
	return func(i *Issue) bool { return release != "" && sameUUID(i.Release, release) }
}

// issueOf returns the index of the issue with the given number. If number is 0, it uses the first predicate that
// matches any issue, preferring the current issue and then the latest. It defaults to the current issue.
func (p *Prescription) issueOf(number int, fits ...func(*Issue) bool) (int, error) {
	switch {
	case p.Course != RepeatDispensing:
		return 0, nil
	case number > len(p.Issues):
		return 0, RepeatsDiffer
	case number > 0:
		return number - 1, nil
	}
	for _, fit := range fits {
		if fit(p.CurrentIssue()) {
			break
		}
		for i := len(p.Issues) - 1; i >= 0; i-- {
			if fit(&p.Issues[i]) {
				return i, nil
			}
		}
	}
	return p.Current, nil
}

// dispense applies a notification to an issue. An amendment starts from the state before the notification it replaces.
func (d *draft) dispense(place int, event Event, n *Notification, sent []NotifiedItem) {
	issue := &d.prescription.Issues[place]
	base := issue.snapshot()
	if event == EventAmend {
		base = issue.last().before
	}
	statuses := make([]ItemStatus, len(sent))
	for k, item := range sent {
		statuses[k] = item.Status
		was := base.items[k].status
		if (was == ItemCancelled || was == ItemExpired) && item.Status != was {
			d.reject(InvalidItemTransition)
			return
		}
	}
	if !d.applyStep(place, event, n.Status, statuses) {
		return
	}
	at := n.HandedOver
	if at.IsZero() {
		at = d.now
	}
	for k := range issue.Items {
		item := &issue.Items[k]
		item.Dispensed, item.Reason = base.items[k].dispensed, sent[k].Reason
		step := ItemStep{base.items[k].status, item.Status}
		if !step.IsSupply(sent[k].Positive) {
			continue
		}
		item.Dispensed = latest(item.Dispensed, at)
		if sent[k].Zero && step.From != step.To { // only an item that keeps its status may have no quantity
			d.reject(NothingHandedOver)
		}
	}
	if event == EventAmend {
		issue.Notifications = issue.Notifications[:len(issue.Notifications)-1]
	}
	issue.Notifications = append(issue.Notifications, AppliedNotification{
		Message: n.Message, At: d.now, HandedOver: at, Status: n.Status, before: base, packs: d.prescription.packsOf(sent),
	})
	d.settle(place)
}

// settle updates the current issue after an issue has been completed or reopened.
func (d *draft) settle(place int) {
	if !d.prescription.Issues[place].Status.Completed() {
		d.revert(place)
	}
	d.advance()
}

// withdraw restores an issue to its state before the latest notification.
func withdraw(tx *txn.Tx, p *Prescription, w *Withdraw, now time.Time) (Result, error) {
	if earlier := p.findChange(w.Message, EventWithdraw); earlier != nil {
		return p.replayIf(tx, earlier, sameUUID(earlier.Reference, string(w.Notification)))
	}
	place, err := p.withdrawalIssue(w)
	if err != nil {
		return Result{}, err
	}
	issue := &p.Issues[place]
	if !notifiedLast(w.Notification)(issue) || !isValidFrom(EventWithdraw, issue.Status) {
		return Result{}, InvalidTransition
	}
	if err := p.checkThirdParty(tx, place, w.By, w.Sender); err != nil {
		return Result{}, err
	}
	last := issue.last()
	d := p.begin(EventWithdraw, w.Message, w.By, place, now)
	d.change.Reason, d.change.Reference = w.Reason, string(last.Message)
	before := last.before
	statuses := make([]ItemStatus, len(before.items))
	for k := range before.items {
		statuses[k] = before.items[k].status
	}
	if d.applyStep(place, EventWithdraw, before.status, statuses) {
		issue.Status, issue.Completed = before.status, before.completed
		for k, was := range before.items[:min(len(issue.Items), len(before.items))] {
			issue.Items[k].Status, issue.Items[k].Dispensed, issue.Items[k].Reason = was.status, was.dispensed, was.reason
		}
		issue.Notifications = issue.Notifications[:len(issue.Notifications)-1]
		d.settle(place)
	}
	d.attach(documentWithdrawal+string(w.Message), w.Body)
	return Result{At: now, Prescription: p, Issue: number(place), Item: -1}, d.finish(tx)
}

// withdrawalIssue returns the index of the issue that has the withdrawn notification. The message's issue number may be one
// too high, because some pharmacies include the issue itself in numberOfRepeatsIssued.
func (p *Prescription) withdrawalIssue(w *Withdraw) (int, error) {
	place, err := p.issueOf(0, notifiedLast(w.Notification))
	if err != nil || w.Issue == 0 || w.Issue == number(place) || w.Issue == number(place+1) {
		return place, err
	}
	return p.issueOf(w.Issue)
}
