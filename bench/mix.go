package bench

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"vertebra/bench/outcome"
)

// Mix is a workload made of weighted operations.
type Mix struct {
	// Name identifies the mix on the command line and in reports.
	Name string
	// Description is a short description.
	Description string `json:"Says"`
	// Shares are its operations.
	Shares []Share
	// If Day is set, an open loop follows a daily curve that peaks at the configured rate.
	Day bool
}

// Share is an operation and its relative weight in a mix.
type Share struct {
	Operation string
	Weight    int
}

// Mixes returns the predefined mixes.
func Mixes() []Mix {
	alone := func(operation string) []Share { return []Share{{operation, 1}} }
	return []Mix{
		{"reads", "point reads by NHS number", alone(opRead), false},
		{"everything", "reads of all of a patient's records (Locator.Get)", alone(opEverything), false},
		{"traces", "demographic searches: half exact, half partial or misspelt", []Share{
			{"trace-exact", 50}, {"trace-postcode", 10}, {"trace-prefix", 10}, {"trace-year", 10},
			{"trace-sound", 8}, {"trace-typo", 6}, {"trace-transposed", 3}, {"trace-wildcard", 3}}, false},
		{"compare-and-set", "patient updates, conditional on the version last read", alone(opUpdate), false},
		{"demographics", "reads, exact and fuzzy searches, creates and updates of patients", []Share{
			{opRead, 60}, {"trace-exact", 15}, {"trace-sound", 5}, {"trace-typo", 5}, {opCreate, 5}, {opUpdate, 10}}, false},
		{"bulk", "batch loads of new patients", alone(opPut), false},
		{"prescriptions", "orders, releases, dispense notifications and tracker queries", []Share{{opOrder, 1}, {opRelease, 1}, {opNotify, 1}, {opTrack, 1}}, false},
		{"events", "patient updates, with a subscriber polling its mailbox for the events", []Share{{opUpdate, 4}, {opInbox, 1}}, false},
		{"records", "pointers and summaries", []Share{
			{"pointer-search", 40}, {"summary-get", 30}, {opEverything, 29}, {"summary-upload", 1}}, false},
		{SpineDay, "a day of national traffic that peaks at the given rate", spineShares(), true},
		{"care", "vaccinations, deaths, data quality, referrals, bookings and reads; operations have equal weight", careShares(1, Share{opRead, 1}), false},
		{"whole-spine", "spine-day, with about one request in thirty from the care workload", careShares(20, spineShares()...), true},
	}
}

// SpineDay names the mix that models a day of national traffic.
const SpineDay = "spine-day"

// spineShares returns weights per 10,000 messages. Reports on the real services give a mean of 672 messages/s (1.8
// billion in December 2021), which divides as follows:
//
//   - Prescriptions: 15 per year for 90 million patients is 43/s. With an order, a release, a notification and a
//     tracker query each, that is 26%.
//   - Summary views: 290,000 per week is 0.5/s, or weight 7.
//   - Event notifications: 85,000 per day is 1/s, or weight 15, modelled as inbox polls.
//   - Practice registrations: 6 million per year is 0.2/s, or weight 3. All updates together are assumed to be ten
//     times that.
//   - Pointers: 400,000 exist. Searches are assumed to be as frequent as summary views.
//
// The rest is demographics. No report gives the share of traces; the mix assumes one in eight, two thirds of them
// exact.
func spineShares() []Share {
	return []Share{
		{opRead, 6_190}, {opEverything, 200},
		{"trace-exact", 600}, {"trace-postcode", 90}, {"trace-prefix", 60}, {"trace-sound", 60}, {"trace-typo", 60}, {"trace-year", 30}, {"trace-wildcard", 10},
		{opOrder, 650}, {opRelease, 650}, {opNotify, 650}, {opTrack, 690},
		{opUpdate, 30}, {"summary-get", 7}, {"summary-upload", 1}, {"pointer-search", 7}, {opInbox, 15},
	}
}

// careShares appends every operation of careOperations with the given weight.
func careShares(weight int, beside ...Share) []Share {
	for _, name := range slices.Sorted(maps.Keys(careOperations())) {
		beside = append(beside, Share{name, weight})
	}
	return beside
}

// Names of the operations that have no Workload.
const (
	opRead       = "patient-read"
	opEverything = "person-read"
	opUpdate     = "patient-update"
	opCreate     = "patient-create"
	opPut        = "person-load"
	opOrder      = "prescription-order"
	opRelease    = "prescription-release"
	opNotify     = "prescription-dispensed"
	opTrack      = "prescription-track"
	opInbox      = "mailbox-look"
	opNominated  = "prescription-nominated"
	opPoint      = "pointer-create"
	opSupersede  = "pointer-supersede"
	opInventory  = "pointer-inventory"
)

// kindOf classifies an operation as a read, a search or a write.
func kindOf(operation string) outcome.Kind {
	switch operation {
	case opCreate, opUpdate, opPut, opOrder, opRelease, opNotify, "summary-upload", opVaccinate, opCorrectVaccination, opDeleteVaccination,
		opRegisterDeath, opCancelDeath, opConfirm, opRefer, opRevoke, opBook, opCancelBooking, opCollectEvent, opEventDelay,
		opNominated, opPoint, opSupersede:
		return outcome.KindWrite
	case "pointer-search", opInventory, opTrack, opVaccinations, opPracticeIssues, opReferrals, opEncounters, opSlots:
		return outcome.KindSearch
	}
	if strings.HasPrefix(operation, "trace-") {
		return outcome.KindSearch
	}
	return outcome.KindRead
}

// UnknownMixError reports an unknown mix name.
type UnknownMixError struct{ Name string }

// Error implements error.
func (e *UnknownMixError) Error() string {
	var names []string
	for _, m := range Mixes() {
		names = append(names, m.Name)
	}
	return fmt.Sprintf("there is no workload %q; there are %s, and the operations %s",
		e.Name, strings.Join(names, ", "), strings.Join(OperationNames(), ", "))
}

// OperationNames returns the sorted names of the operations that a mix can have.
func OperationNames() []string { return slices.Sorted(maps.Keys(operations())) }

// LookupMix returns the named mix. The name of an operation gives a mix of only that operation, and a list such as
// "patient-read=80,patient-update=20" gives one with those relative weights.
func LookupMix(name string) (Mix, error) {
	for _, m := range Mixes() {
		if m.Name == name {
			return m, nil
		}
	}
	if strings.ContainsAny(name, "=,") {
		return parseMix(name)
	}
	if operations()[name] == nil {
		return Mix{}, &UnknownMixError{name}
	}
	return Mix{Name: name, Description: "nothing but " + name, Shares: []Share{{name, 1}}}, nil
}

// maxWeight keeps the sum of a mix's weights far from overflowing.
const maxWeight = 1_000_000

// parseMix parses a list of operations with weights. It omits those whose weight is 0.
func parseMix(list string) (Mix, error) {
	mix := Mix{Description: "a custom mix"}
	known := operations()
	var seen, parts []string
	for part := range strings.SplitSeq(list, ",") {
		name, text, _ := strings.Cut(part, "=")
		name = strings.TrimSpace(name)
		weight, err := strconv.Atoi(strings.TrimSpace(text))
		switch {
		case known[name] == nil:
			return Mix{}, fmt.Errorf("there is no operation %q; there are %s", name, strings.Join(OperationNames(), ", "))
		case err != nil, weight < 0, weight > maxWeight:
			return Mix{}, fmt.Errorf("%s needs a weight that is a whole number from 0 to %d, as in %[1]s=20", name, maxWeight)
		case slices.Contains(seen, name):
			return Mix{}, fmt.Errorf("%s is listed twice", name)
		case weight > 0:
			mix.Shares = append(mix.Shares, Share{name, weight})
			parts = append(parts, name+"="+strconv.Itoa(weight))
		}
		seen = append(seen, name)
	}
	if len(parts) == 0 {
		return Mix{}, errors.New("every weight is 0")
	}
	if mix.has(opEventDelay) && mix.has(opCollectEvent) {
		return Mix{}, errCollectsAwaitedEvents
	}
	if mix.has(opNominated) && mix.has(opRelease, opNotify) {
		return Mix{}, errReleasesAwaitedOrders
	}
	mix.Name = strings.Join(parts, ",")
	return mix, nil
}

// has reports whether the mix contains any of the operations.
func (m Mix) has(operations ...string) bool {
	for _, s := range m.Shares {
		for _, o := range operations {
			if s.Operation == o {
				return true
			}
		}
	}
	return false
}

// NeedsRecords reports whether people must have pointers and summaries.
func (m Mix) NeedsRecords() bool {
	return m.has(opEverything, "pointer-search", "summary-get", "summary-upload", opPoint, opSupersede, opInventory)
}

// NeedsVaccinations reports whether each person must have care.VaccinationsEach.
func (m Mix) NeedsVaccinations() bool { return m.has(opVaccinations) }

// NeedsMailbox reports whether there must be a subscriber with a mailbox.
func (m Mix) NeedsMailbox() bool { return m.has(opInbox, opListMailbox, opCollectEvent, opEventDelay) }
