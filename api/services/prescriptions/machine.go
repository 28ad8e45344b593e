package prescriptions

import "strings"

// Event is what makes an issue change. The numbers are on disk.
type Event uint8

// The events. Those up to EventRevert are rows of the table; the others change no
// status.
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
	// EventCurrent: the issue before is completed (contract 2.10).
	EventCurrent
	// EventRevert: the issue before is not completed after all.
	EventRevert
	// EventDeath: the patient has died; its steps are cancellations.
	EventDeath
	// EventDelete: the prescription is not shown any more.
	EventDelete
	// EventUpdate: the pharmacy's app has told how far an item is. Only old logs hold it.
	EventUpdate
	endOfEvents
)

var events = [endOfEvents]string{
	EventOrder: "order", EventStart: "start date reached", EventRelease: "release", EventNotify: "dispense notification",
	EventAmend: "amended notification", EventClaim: "claim", EventAmendClaim: "amended claim", EventReturn: "return",
	EventWithdraw: "withdraw", EventCancel: "cancel", EventExpire: "expiry timer", EventNoClaim: "no-claim timer",
	EventCurrent: "becomes current", EventRevert: "is not current yet", EventDeath: "death", EventDelete: "deletion", EventUpdate: "pharmacy's update",
}

// String names the event as the contract does.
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
	// moves are what items become. An item without a move stays what it is.
	moves []itemMove
	// sent: the items are as the message says, but that what is cancelled or expired stays
	// so. before: they are as they were before the last notification.
	sent, before bool
}

type itemMove struct{ from, to itemSet }

// table is that of contract 2.3, and behind it what 2.6 to 2.10 add to it. An event
// that finds no row here is PRESCRIPTION_INVALID_STATE_TRANSITION.
//
// It is written in codes, as the contract is, so that it can be held against it line
// by line. "-" is what is not there yet.
var table = []transition{
	//  event            from                             to                items
	row(EventOrder, "-", "0001 9001 9000", "- > 0007 0006"),
	row(EventStart, "9001 0000", "0001", ""),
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

	// 2.6: an amendment takes the place of the last notification.
	row(EventAmend, "0003 0006 0007", "0003 0006 0007", "as sent"),
	// 2.8: a claim may be amended until the 5th of the month after.
	row(EventAmendClaim, "0008", "0008", ""),
	// 2.9: a cancellation that comes before the order, and the order behind it.
	row(EventCancel, "- 9005", "9005", "- > 0005"),
	row(EventOrder, "9005", "0001 9001 9000", "- 0005 > 0007 0006"),
	// 2.10: an issue becomes current when the one before is completed, and is not when that
	// one's last notification is withdrawn before anybody has released this one.
	row(EventCurrent, "9000", "0000 0001", ""),
	row(EventRevert, "0000 0001", "9000", ""),
}

// allowedItems is the sentence of contract 2.3 on which items there may be under
// which status. Of 9005 nothing is known but what was cancelled.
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

// activeItems are those of which something may still be dispensed.
const activeItems = itemSet(1<<ItemToBeDispensed | 1<<ItemWithDispenser | 1<<ItemPartial | 1<<ItemOwing)

// atDispenser are those of the active items that a dispenser has.
const atDispenser = activeItems &^ (1 << ItemToBeDispensed)

// row makes a transition of its text. Items are moves "from > to" with commas
// between, "as sent" or "as before".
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
		set |= 1 << ParseStatus(code) // "-" is no code, and so is NoStatus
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

// starts reports whether there is a row for the event from a status, wherever it
// leads to.
func starts(e Event, from Status) bool {
	for _, t := range table {
		if t.event == e && t.from.has(from) {
			return true
		}
	}
	return false
}

// admits reports whether the row lets an item go from one status to another. Where
// the items are as sent or as before, that is the caller's to know; what is cancelled
// or expired stays so in any message, unless an amendment takes back that it is.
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

// move is what an item becomes by the row where there is one answer: the first of the
// moves that fits.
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
