package prescriptions

import (
	"slices"
	"time"

	"vertebra/storage/record"
)

// The bounds of a prescription.
const (
	// MaxItems is how many line items an order may have.
	MaxItems = 4
	// MaxIssues is how many issues a prescription may have: 99 repeats and the first.
	MaxIssues = 100
	// MaxChanges is how often messages may change a prescription.
	MaxChanges = 512
	// MaxNominated is the maximum number of prescriptions in one nominated release.
	MaxNominated = 25
)

// Prescription is the state and log of a prescription. The original messages are stored as separate records.
type Prescription struct {
	ID     ID
	LongID string
	Person record.Subject
	Course Course
	Type   string
	// Written, Start and End are as in Order, except that releases before 0.5 stored End as it was sent.
	Written, Start, End time.Time
	SupplyDays          int
	SiteType            string
	Prescriber          Actor
	SignatureFails      bool
	Items               []Item
	// Nominated is the ODS code of the nominated pharmacy, if any.
	Nominated string
	// Nominations lists the former nominations.
	Nominations []Nomination
	Issues      []Issue
	// Current is the index of the current issue.
	Current int
	// Changes is the log, oldest first.
	Changes []Change
	// Deleted is when the trackers stopped showing the prescription, or zero. The whole record has it until its purge.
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

// Nomination is a former nomination. Pharmacy is empty for a period without one.
type Nomination struct {
	Pharmacy string
	Until    time.Time
}

// Issue is one issue of a prescription.
type Issue struct {
	Status Status
	// Items are in the order of Prescription.Items.
	Items []ItemState
	// Release is the ID of the release response, and Released is its time.
	Release   string
	Released  time.Time
	Dispenser Actor
	// Completed is when the issue was completed, or when its claim period ran out.
	Completed time.Time
	// Notifications lists those in effect. Withdrawn and amended ones appear only in the log.
	Notifications []AppliedNotification
	Claims        []AcceptedClaim
}

// ItemState is a line item in one issue.
type ItemState struct {
	Status ItemStatus
	// Dispensed is when it was last handed over.
	Dispensed time.Time
	// Reason is why it was not dispensed.
	Reason string
	// Cancellation is the requested cancellation, if any. It is pending while a dispenser has the item, and becomes
	// pending again if the dispensing is withdrawn.
	Cancellation Cancellation
	// Update is the pharmacy's latest progress report.
	Update ItemUpdate
}

// Pending reports whether the item is marked for cancellation while a dispenser has it.
func (s *ItemState) Pending() bool {
	return s.Cancellation.IsRequested() && atDispenser.has(s.Status)
}

// Cancellation is a request to cancel an item.
type Cancellation struct {
	Message               MessageID
	Reason, ReasonDisplay string
	By                    Actor
	At                    time.Time
}

// IsRequested reports whether a cancellation was requested.
func (c *Cancellation) IsRequested() bool { return !c.At.IsZero() }

// ItemUpdate is a pharmacy's progress report for an item.
type ItemUpdate struct {
	Status   string
	Terminal bool
	At       time.Time
}

// AppliedNotification is a dispense notification that is in effect.
type AppliedNotification struct {
	Message    MessageID
	At         time.Time
	HandedOver time.Time
	Status     Status
	// before is the state that a withdrawal restores.
	before snapshot
	// packs is indexed by item. It is nil if an earlier release stored the notification.
	packs [][]Pack
}

// AcceptedClaim is an accepted claim.
type AcceptedClaim struct {
	Message MessageID
	At      time.Time
}

// snapshot holds the parts of an issue that a notification changes.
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

// Change is a log entry, which records the effect of one message or timer.
type Change struct {
	// Sequence counts from one.
	Sequence int
	At       time.Time
	Event    Event
	Message  MessageID
	By       Actor
	// Issue is the 1-based number of the issue.
	Issue int
	// Item is the index of the item, or -1.
	Item       int
	CancelCode CancelCode `json:"Answer"`
	// Reason is the reason code from the message.
	Reason string
	// Reference is the ID of the release response, or of the message that is amended or withdrawn.
	Reference string
	// Steps lists the transitions in order.
	Steps []Step
}

// Step is one transition of one issue.
type Step struct {
	// Issue is an index into Prescription.Issues.
	Issue    int
	Event    Event
	From, To Status
	// Items is in the order of Prescription.Items.
	Items []ItemStep
}

// finalItemStatuses returns the item statuses after the last step.
func (c *Change) finalItemStatuses() (items []ItemStatus) {
	if len(c.Steps) == 0 {
		return nil
	}
	for _, item := range c.Steps[len(c.Steps)-1].Items {
		items = append(items, item.To)
	}
	return items
}

// ItemStep is the transition of one item.
type ItemStep struct{ From, To ItemStatus }

// number converts the index of an issue to its 1-based number.
func number(place int) int { return place + 1 }

// Arrived returns when the order was received. That is not the first change if a cancellation overtook the order.
func (p *Prescription) Arrived() time.Time {
	for i := range p.Changes {
		if p.Changes[i].Event == EventOrder {
			return p.Changes[i].At
		}
	}
	return time.Time{}
}

// IsOutstanding reports whether any issue can still be dispensed.
func (p *Prescription) IsOutstanding() bool {
	return slices.ContainsFunc(p.Issues, func(i Issue) bool { return !i.Status.Completed() })
}

// IssueNumber returns the 1-based number of the current issue.
func (p *Prescription) IssueNumber() int { return number(p.Current) }

// Total returns the number of issues, including future ones.
func (p *Prescription) Total() int { return number(len(p.Issues) - 1) }

// CurrentIssue returns the current issue.
func (p *Prescription) CurrentIssue() *Issue { return &p.Issues[p.Current] }

// IssueAt returns the issue with the given 1-based number, or nil.
func (p *Prescription) IssueAt(number int) *Issue {
	place := number - 1
	if place < 0 || place >= len(p.Issues) {
		return nil
	}
	return &p.Issues[place]
}

// itemIndex returns the index of an item, or -1.
func (p *Prescription) itemIndex(id string) int {
	for i := range p.Items {
		if p.Items[i].ID == id {
			return i
		}
	}
	return -1
}

// last returns the latest notification in effect, or nil.
func (i *Issue) last() *AppliedNotification {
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

// findChange returns the log entry of a message, or nil. It matches only the given events, because senders may reuse an ID
// for another kind of message.
func (p *Prescription) findChange(message MessageID, kinds ...Event) *Change {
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
