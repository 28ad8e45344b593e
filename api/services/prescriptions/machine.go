package prescriptions

import "strings"

// Event is the cause of a change. Its values are stored.
type Event uint8

// The events. Only those up to EventRevert appear in the transition table.
const (
	EventOrder Event = iota + 1
	EventStart
	EventRelease
	EventNotify
	EventAmend
	EventClaim
	EventAmendClaim
	EventReturn
	EventWithdraw
	EventCancel
	EventExpire
	EventNoClaim
	// EventCurrent occurs when the previous issue is completed.
	EventCurrent
	// EventRevert occurs when the previous issue is reopened.
	EventRevert
	// EventDeath records the patient's death. Its steps are cancellations.
	EventDeath
	// EventDelete hides the prescription.
	EventDelete
	// EventUpdate is a pharmacy's progress report. Only earlier releases logged it.
	EventUpdate
	endOfEvents
)

var events = [endOfEvents]string{
	EventOrder: "order", EventStart: "start date reached", EventRelease: "release", EventNotify: "dispense notification",
	EventAmend: "amended notification", EventClaim: "claim", EventAmendClaim: "amended claim", EventReturn: "return",
	EventWithdraw: "withdraw", EventCancel: "cancel", EventExpire: "expiry timer", EventNoClaim: "no-claim timer",
	EventCurrent: "becomes current", EventRevert: "is not current yet", EventDeath: "death", EventDelete: "deletion", EventUpdate: "pharmacy's update",
}

// String returns the name of the event.
func (e Event) String() string {
	if e <= 0 || e >= endOfEvents {
		return "-"
	}
	return events[e]
}

// transition is one row of the table.
type transition struct {
	event    Event
	from, to statusSet
	// moves lists the changes of item status. Other items keep theirs.
	moves []itemMove
	// If sent is set, the message supplies the item statuses. If before is set, they revert to those before the latest
	// notification.
	sent, before bool
}

type itemMove struct{ from, to itemSet }

// table lists all valid transitions. Any other is rejected with PRESCRIPTION_INVALID_STATE_TRANSITION.
//
// It uses the national status codes, so that a pharmacist can review it. "-" means that the issue or item is new.
var table = []transition{
	//  event            from                             to                items
	row(EventOrder, "-", "0001 9001 9000", "- > 0007 0006"),
	row(EventStart, "9001 0000", "0001", ""), // a release by ID starts an issue in 0000 early
	row(EventRelease, "0001", "0002", "0007 > 0008"),
	row(EventNotify, "0002 0003", "0003 0006 0007", "as sent"),
	row(EventClaim, "0006", "0008", ""),
	row(EventReturn, "0002", "0001", "0008 > 0007"),
	row(EventWithdraw, "0003 0006 0007", "0002 0003", "as before"),
	row(EventCancel, "0000", "0000 0005", "0007 > 0005"),
	row(EventCancel, "0001", "0001 0005", "0007 > 0005"),
	row(EventCancel, "9000", "9000 0005", "0007 > 0005"),
	row(EventCancel, "9001", "9001 0005", "0007 > 0005"),
	row(EventExpire, "0000 0001 0002 9000 9001 9005", "0004", "0007 0008 > 0006"),
	row(EventExpire, "0003", "0006", "0007 0008 > 0006, 0003 > 0001, 0004 > 0002"),
	row(EventNoClaim, "0006", "0009", ""),

	// An amendment replaces the latest notification.
	row(EventAmend, "0003 0006 0007", "0003 0006 0007", "as sent"),
	// A claim can be amended until the 5th of the following month.
	row(EventAmendClaim, "0008", "0008", ""),
	// A cancellation can arrive before its order.
	row(EventCancel, "- 9005", "9005", "- > 0005"),
	row(EventOrder, "9005", "0001 9001 9000", "- 0005 > 0007 0006"),
	// An issue becomes current when the previous one is completed. A withdrawal undoes that unless it has been
	// released.
	row(EventCurrent, "9000", "0000 0001", ""),
	row(EventRevert, "0000 0001", "9000", ""),
}

// allowedItems lists the item statuses that are valid for each issue status.
var allowedItems = [endOfStatuses]itemSet{
	AwaitingRelease: itemCodes("0005 0006 0007"),
	ToBeDispensed:   itemCodes("0005 0006 0007"),
	FutureIssue:     itemCodes("0005 0006 0007"),
	PostDated:       itemCodes("0005 0006 0007"),
	WithDispenser:   itemCodes("0005 0006 0008"),
	Active:          itemCodes("0001 0002 0003 0004 0005 0006 0008"),
	Expired:         itemCodes("0005 0006"),
	Cancelled:       itemCodes("0005 0006"),
	Dispensed:       itemCodes("0001 0002 0005 0006"),
	Claimed:         itemCodes("0001 0002 0005 0006"),
	NoClaimed:       itemCodes("0001 0002 0005 0006"),
	NotDispensed:    itemCodes("0002 0005 0006"),
	Placeholder:     itemCodes("0005"),
}

// activeItems holds the statuses of items that can still be dispensed.
const activeItems = itemSet(1<<ItemToBeDispensed | 1<<ItemWithDispenser | 1<<ItemPartial | 1<<ItemOwing)

// atDispenser holds the statuses of active items that a dispenser has.
const atDispenser = activeItems &^ (1 << ItemToBeDispensed)

// row parses a transition. items is "as sent", "as before", or a comma-separated list of "from > to".
func row(e Event, from, to, items string) transition {
	t := transition{event: e, from: statusCodes(from), to: statusCodes(to)}
	switch items {
	case "":
	case "as sent":
		t.sent = true
	case "as before":
		t.before = true
	default:
		for move := range strings.SplitSeq(items, ",") {
			a, b, _ := strings.Cut(move, ">")
			t.moves = append(t.moves, itemMove{itemCodes(a), itemCodes(b)})
		}
	}
	return t
}

func statusCodes(codes string) (set statusSet) {
	for code := range strings.FieldsSeq(codes) {
		set |= 1 << ParseStatus(code) // "-" parses as NoStatus
	}
	return set
}

func itemCodes(codes string) (set itemSet) {
	for code := range strings.FieldsSeq(codes) {
		set |= 1 << ParseItemStatus(code)
	}
	return set
}

// rowFor returns the row of an event that leads from one status to another.
func rowFor(e Event, from, to Status) (transition, bool) {
	for _, t := range table {
		if t.event == e && t.from.has(from) && t.to.has(to) {
			return t, true
		}
	}
	return transition{}, false
}

// isValidFrom reports whether the event is valid in the given status.
func isValidFrom(e Event, from Status) bool {
	for _, t := range table {
		if t.event == e && t.from.has(from) {
			return true
		}
	}
	return false
}

// admits reports whether the transition allows an item's change of status. Only an amendment or a withdrawal can revive
// a cancelled or expired item. For "as before", the caller must check the earlier status.
func (t *transition) admits(from, to ItemStatus) bool {
	if t.before || from == to && from != NoItemStatus {
		return true
	}
	if t.sent {
		return from != ItemCancelled && from != ItemExpired || t.event == EventAmend
	}
	for _, m := range t.moves {
		if m.from.has(from) && m.to.has(to) {
			return true
		}
	}
	return false
}

// move returns an item's new status, according to the first matching move.
func (t *transition) move(from ItemStatus) ItemStatus {
	for _, m := range t.moves {
		if m.from.has(from) {
			for s := NoItemStatus + 1; s < endOfItemStatuses; s++ {
				if m.to.has(s) {
					return s
				}
			}
		}
	}
	return from
}
