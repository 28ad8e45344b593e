package prescriptions

// Status is the business status of an issue. Its values are stored.
type Status uint8

// The statuses of an issue.
const (
	NoStatus Status = iota
	// AwaitingRelease (0000): the current issue of a repeat whose download date has not come.
	AwaitingRelease
	// ToBeDispensed (0001): any pharmacy may release it.
	ToBeDispensed
	// WithDispenser (0002): released to a pharmacy.
	WithDispenser
	// Active (0003): partly dispensed.
	Active
	// Expired (0004).
	Expired
	// Cancelled (0005).
	Cancelled
	// Dispensed (0006): awaiting a claim.
	Dispensed
	// NotDispensed (0007).
	NotDispensed
	// Claimed (0008).
	Claimed
	// NoClaimed (0009): the claim period has run out.
	NoClaimed
	// FutureIssue (9000): a later issue of a repeat.
	FutureIssue
	// PostDated (9001): its start is more than a day ahead.
	PostDated
	// Placeholder (9005): the cancellation came before the order.
	Placeholder
	endOfStatuses
)

// statuses holds the code, display name and Task.status of each status.
var statuses = [endOfStatuses]struct{ code, display, task string }{
	AwaitingRelease: {"0000", "Awaiting Release Ready", "requested"},
	ToBeDispensed:   {"0001", "To be Dispensed", "requested"},
	WithDispenser:   {"0002", "With Dispenser", "accepted"},
	Active:          {"0003", "With Dispenser - Active", "in-progress"},
	Expired:         {"0004", "Expired", "failed"},
	Cancelled:       {"0005", "Cancelled", "cancelled"},
	Dispensed:       {"0006", "Dispensed", "completed"},
	NotDispensed:    {"0007", "Not Dispensed", "completed"},
	Claimed:         {"0008", "Claimed", "completed"},
	NoClaimed:       {"0009", "No-Claimed", "completed"},
	FutureIssue:     {"9000", "Repeat Dispense future instance", "requested"},
	PostDated:       {"9001", "Prescription future instance", "requested"},
	Placeholder:     {"9005", "Cancelled future instance", "cancelled"},
}

func (s Status) known() bool { return s > NoStatus && s < endOfStatuses }

// Code returns the four-digit EPS-task-business-status, or "-" for NoStatus.
func (s Status) Code() string {
	if !s.known() {
		return "-"
	}
	return statuses[s].code
}

// String returns the code.
func (s Status) String() string { return s.Code() }

// Display returns the display name.
func (s Status) Display() string {
	if !s.known() {
		return ""
	}
	return statuses[s].display
}

// TaskStatus returns the corresponding FHIR Task.status.
func (s Status) TaskStatus() string {
	if !s.known() {
		return ""
	}
	return statuses[s].task
}

// ParseStatus returns the status with the given code, or NoStatus.
func ParseStatus(code string) Status {
	for s := NoStatus + 1; s < endOfStatuses; s++ {
		if statuses[s].code == code {
			return s
		}
	}
	return NoStatus
}

// statusSet is a set of statuses.
type statusSet uint32

func (set statusSet) has(s Status) bool { return set&(1<<s) != 0 }

const completed = statusSet(1<<Expired | 1<<Cancelled | 1<<Dispensed | 1<<NotDispensed | 1<<Claimed | 1<<NoClaimed)

// Completed reports whether dispensing is over, as it is for the codes 0004 to 0009.
func (s Status) Completed() bool { return completed.has(s) }

// ItemStatus is the status of a line item. Its values are stored.
type ItemStatus uint8

// The statuses of a line item.
const (
	NoItemStatus ItemStatus = iota
	// ItemDispensed (0001): fully dispensed.
	ItemDispensed
	// ItemNotDispensed (0002).
	ItemNotDispensed
	// ItemPartial (0003): partly dispensed.
	ItemPartial
	// ItemOwing (0004): owed by the pharmacy.
	ItemOwing
	// ItemCancelled (0005).
	ItemCancelled
	// ItemExpired (0006).
	ItemExpired
	// ItemToBeDispensed (0007).
	ItemToBeDispensed
	// ItemWithDispenser (0008).
	ItemWithDispenser
	endOfItemStatuses
)

// itemStatuses holds the code, display name and MedicationRequest.status of each status.
var itemStatuses = [endOfItemStatuses]struct{ code, display, request string }{
	ItemDispensed:     {"0001", "Item fully dispensed", "completed"},
	ItemNotDispensed:  {"0002", "Item not dispensed", "stopped"},
	ItemPartial:       {"0003", "Item dispensed - partial", "active"},
	ItemOwing:         {"0004", "Item not dispensed - owing", "active"},
	ItemCancelled:     {"0005", "Item cancelled", "cancelled"},
	ItemExpired:       {"0006", "Expired", "stopped"},
	ItemToBeDispensed: {"0007", "Item to be dispensed", "active"},
	ItemWithDispenser: {"0008", "Item with dispenser", "active"},
}

func (s ItemStatus) known() bool { return s > NoItemStatus && s < endOfItemStatuses }

// Code returns the four-digit medicationdispense-type, or "-" for NoItemStatus.
func (s ItemStatus) Code() string {
	if !s.known() {
		return "-"
	}
	return itemStatuses[s].code
}

// String returns the code.
func (s ItemStatus) String() string { return s.Code() }

// Display returns the display name.
func (s ItemStatus) Display() string {
	if !s.known() {
		return ""
	}
	return itemStatuses[s].display
}

// RequestStatus returns the corresponding FHIR MedicationRequest.status.
func (s ItemStatus) RequestStatus() string {
	if !s.known() {
		return ""
	}
	return itemStatuses[s].request
}

// ParseItemStatus returns the status with the given code, or NoItemStatus.
func ParseItemStatus(code string) ItemStatus {
	for s := NoItemStatus + 1; s < endOfItemStatuses; s++ {
		if itemStatuses[s].code == code {
			return s
		}
	}
	return NoItemStatus
}

// itemSet is a set of item statuses.
type itemSet uint16

func (set itemSet) has(s ItemStatus) bool { return set&(1<<s) != 0 }
