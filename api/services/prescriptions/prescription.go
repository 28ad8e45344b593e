package prescriptions

import (
	"time"

	"vertebra/storage/record"
)

// The bounds of a prescription.
const (
	// MaxItems is how many line items an order may have.
	MaxItems = 4
	// MaxIssues is how many issues a prescription may have: 99 repeats and the first.
	MaxIssues = 100
	// MaxChanges is how often messages may change a prescription (contract 2.3).
	MaxChanges = 512
	// MaxNominated is how many prescriptions one nominated release gives (contract 2.5).
	MaxNominated = 25
)

// Prescription is all that is known of one prescription but what was sent: the
// documents are records of their own.
type Prescription struct {
	ID     ID
	LongID string
	Person record.Subject
	Course Course
	Type   string
	// Written, Start and End are as in Order.
	Written, Start, End time.Time
	SupplyDays          int
	SiteType            string
	Prescriber          Actor
	SignatureFails      bool
	Items               []Item
	// Nominated is the pharmacy that may release it unasked; empty for none.
	Nominated string
	// Nominations are former ones.
	Nominations []Nomination
	Issues      []Issue
	// Current is the place in Issues of the current one.
	Current int
	// Changes is the log, oldest first.
	Changes []Change
	// Deleted is since when it is not shown; zero: it is.
	Deleted time.Time

	version uint64
}

// Item is a line item as it was ordered.
type Item struct {
	ID               string
	Code, Medication string
	// Issues is how many issues it is part of.
	Issues int
}

// Nomination is a former nomination.
type Nomination struct {
	Pharmacy string
	Until    time.Time
}

// Issue is one issue of a prescription.
type Issue struct {
	Status Status
	// Items are in the order of Prescription.Items.
	Items []ItemState
	// Release is the id of the release response by which it was given out, Released when.
	Release   string
	Released  time.Time
	Dispenser Actor
	// Completed is since when nothing is to be dispensed, or nobody has claimed in time.
	Completed time.Time
	// Notifications that stand: withdrawn and amended ones are in the log only.
	Notifications []Notified
	Claims        []ClaimMade
}

// ItemState is a line item in one issue.
type ItemState struct {
	Status ItemStatus
	// Dispensed is when it was last handed over.
	Dispensed time.Time
	// Reason is why it was not dispensed.
	Reason string
	// Cancellation is that which was asked for: done when the item is cancelled, pending
	// while it is with a dispenser, and again when what was handed over is withdrawn.
	Cancellation Cancellation
	// Update is what the pharmacy's app has said last.
	Update ItemUpdate
}

// Pending reports whether the item is marked for cancellation while a dispenser has it.
func (s *ItemState) Pending() bool {
	return s.Cancellation.Asked() && atDispenser.has(s.Status)
}

// Cancellation is who wants an item cancelled, and why.
type Cancellation struct {
	Message               MessageID
	Reason, ReasonDisplay string
	By                    Actor
	At                    time.Time
}

// Asked reports whether there is one.
func (c *Cancellation) Asked() bool { return !c.At.IsZero() }

// ItemUpdate is how far an item is, in the words of the pharmacy's app.
type ItemUpdate struct {
	Status   string
	Terminal bool
	At       time.Time
}

// Notified is a dispense notification that stands.
type Notified struct {
	Message    MessageID
	At         time.Time
	HandedOver time.Time
	Status     Status
	// before is the issue as it was.
	before snapshot
	// packs are those of each item; nil where an earlier build took the notification.
	packs [][]Pack
}

// ClaimMade is a claim that was made.
type ClaimMade struct {
	Message MessageID
	At      time.Time
}

// snapshot is what a notification changes of an issue.
type snapshot struct {
	status    Status
	completed time.Time
	items     []itemSnapshot
}

type itemSnapshot struct {
	status    ItemStatus
	dispensed time.Time
	reason    string
}

// Change is one line of the log: what one message, or the clock, has done.
type Change struct {
	// Sequence counts from one.
	Sequence int
	At       time.Time
	Event    Event
	Message  MessageID
	By       Actor
	// Issue is the number of the issue that it was about.
	Issue int
	// Item is the place of the item that it was about; -1 for none.
	Item   int
	Answer Answer
	// Reason is the code that was given.
	Reason string
	// Reference is the release response of a release, what an amendment replaces, what a
	// withdrawal takes back.
	Reference string
	// Steps are what it did to issues, in order.
	Steps []Step
}

// Step is a row of the table, taken by one issue.
type Step struct {
	// Issue is its place in Prescription.Issues.
	Issue    int
	Event    Event
	From, To Status
	// Items are what became of them, in the order of Prescription.Items.
	Items []ItemStep
}

// leaves is what the items of the issue that was changed last became.
func (c *Change) leaves() (items []ItemStatus) {
	if len(c.Steps) == 0 {
		return nil
	}
	for _, item := range c.Steps[len(c.Steps)-1].Items {
		items = append(items, item.To)
	}
	return items
}

// ItemStep is what became of an item.
type ItemStep struct{ From, To ItemStatus }

// Issues are numbered from one, their places counted from zero.
func number(place int) int { return place + 1 }

// IssueNumber is the number of the current issue, as trackers show it.
func (p *Prescription) IssueNumber() int { return number(p.Current) }

// Total is the number of issues that there are, or will be.
func (p *Prescription) Total() int { return number(len(p.Issues) - 1) }

// CurrentIssue is the current issue.
func (p *Prescription) CurrentIssue() *Issue { return &p.Issues[p.Current] }

// IssueAt returns the issue of a number, nil when there is none.
func (p *Prescription) IssueAt(number int) *Issue {
	place := number - 1
	if place < 0 || place >= len(p.Issues) {
		return nil
	}
	return &p.Issues[place]
}

// itemPlace is the place of an item, -1 when there is none.
func (p *Prescription) itemPlace(id string) int {
	for i := range p.Items {
		if p.Items[i].ID == id {
			return i
		}
	}
	return -1
}

// last is the last notification that stands, nil when there is none.
func (i *Issue) last() *Notified {
	if len(i.Notifications) == 0 {
		return nil
	}
	return &i.Notifications[len(i.Notifications)-1]
}

func (i *Issue) snapshot() snapshot {
	s := snapshot{status: i.Status, completed: i.Completed, items: make([]itemSnapshot, len(i.Items))}
	for k, item := range i.Items {
		s.items[k] = itemSnapshot{item.Status, item.Dispensed, item.Reason}
	}
	return s
}

// said returns the change that a message made, nil when it is not known. A message
// counts as the same only for the same kind of event: ids of one sender's orders and
// claims are not told apart by anybody else.
func (p *Prescription) said(message MessageID, kinds ...Event) *Change {
	if message == "" {
		return nil
	}
	for i := range p.Changes {
		if p.Changes[i].Message != message {
			continue
		}
		for _, e := range kinds {
			if p.Changes[i].Event == e {
				return &p.Changes[i]
			}
		}
	}
	return nil
}
