package bench

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"vertebra/bench/outcome"
)

// Mix is operations in proportions, carried out by clients again and again: a workload
// as data. It is a value.
type Mix struct {
	// Name is what it is called on the command line and in reports.
	Name string
	// Says what it does in a few words.
	Says string
	// Shares are its operations.
	Shares []Share
	// Day: at a rate, the rate follows a day's curve and is its peak.
	Day bool
}

// Share is how often an operation is drawn: Weight of the sum of all weights.
type Share struct {
	Operation string
	Weight    int
}

// Mixes is the table of all mixes.
func Mixes() []Mix {
	alone := func(operation string) []Share { return []Share{{operation, 1}} }
	return []Mix{
		{"reads", "point reads by NHS number", alone(opRead), false},
		{"everything", "Locator.Get of all that is held about somebody", alone(opEverything), false},
		{"traces", "half exact, the rest as people ask when they are not sure", []Share{
			{"trace-exact", 50}, {"trace-postcode", 10}, {"trace-prefix", 10}, {"trace-year", 10},
			{"trace-sound", 8}, {"trace-typo", 6}, {"trace-transposed", 3}, {"trace-wildcard", 3}}, false},
		{"compare-and-set", "a change of one person for the version that was read", alone(opUpdate), false},
		{"bulk", "people who were not there, loaded in batches", alone(opPut), false},
		{"prescriptions", "order, release, dispensed, tracker, in turn", []Share{{opOrder, 1}, {opRelease, 1}, {opNotify, 1}, {opTrack, 1}}, false},
		{"events", "changes of which a subscriber is told, who looks into the mailbox", []Share{{opUpdate, 4}, {opInbox, 1}}, false},
		{"records", "pointers and summaries", []Share{
			{"pointer-search", 40}, {"summary-get", 30}, {opEverything, 29}, {"summary-upload", 1}}, false},
		{SpineDay, "a national spine's day: its peak is the rate", spineShares(), true},
		{"care", "vaccinations, deaths, data quality, referrals and bookings, each operation as often, beside point reads", careShares(1, Share{opRead, 1}), false},
		{"whole-spine", "the spine day, and one message in thirty of those of care", careShares(20, spineShares()...), true},
	}
}

// SpineDay is the name of the mix of a national spine's day.
const SpineDay = "spine-day"

// spineShares are of 10,000 messages. What the reports of the real services say is a mean
// of 672 messages a second (1.8 billion in December 2021), and of that
//   - prescriptions: 15 a year each of 90 million patients are 43 a second, with an order,
//     a release, a notification and a look at the tracker each: 26 %;
//   - views of summaries: 290,000 a week are 0.5 a second: 7 of 10,000;
//   - notifications of events: 85,000 a day are 1 a second: 15, here looks into a mailbox;
//   - registrations with a practice: 6 million a year are 0.2 a second: 3; with corrections
//     of addresses, telephones, deaths and next of kin ten times as many are taken;
//   - pointers: 400,000 are held; searches for them are taken to be as many as views.
//
// What is left is demographics. How much of it is a trace no report says: one of eight is
// taken, two thirds of those exact.
func spineShares() []Share {
	return []Share{
		{opRead, 6_190}, {opEverything, 200},
		{"trace-exact", 600}, {"trace-postcode", 90}, {"trace-prefix", 60}, {"trace-sound", 60}, {"trace-typo", 60}, {"trace-year", 30}, {"trace-wildcard", 10},
		{opOrder, 650}, {opRelease, 650}, {opNotify, 650}, {opTrack, 690},
		{opUpdate, 30}, {"summary-get", 7}, {"summary-upload", 1}, {"pointer-search", 7}, {opInbox, 15},
	}
}

// careShares are some shares, and every operation of careOperations with one weight.
func careShares(weight int, beside ...Share) []Share {
	for _, name := range slices.Sorted(maps.Keys(careOperations())) {
		beside = append(beside, Share{name, weight})
	}
	return beside
}

// The names of operations that are not those of a Workload.
const (
	opRead       = "patient-read"
	opEverything = "person-read"
	opUpdate     = "patient-update"
	opPut        = "person-load"
	opOrder      = "prescription-order"
	opRelease    = "prescription-release"
	opNotify     = "prescription-dispensed"
	opTrack      = "prescription-track"
	opInbox      = "mailbox-look"
)

// kindOf says what an operation is to its caller.
func kindOf(operation string) outcome.Kind {
	switch operation {
	case opUpdate, opPut, opOrder, opRelease, opNotify, "summary-upload", opVaccinate, opCorrectVaccination, opDeleteVaccination,
		opRegisterDeath, opCancelDeath, opConfirm, opRefer, opRevoke, opBook, opCancelBooking:
		return outcome.KindWrite
	case "pointer-search", opTrack, opVaccinations, opPracticeIssues, opReferrals, opEncounters, opSlots:
		return outcome.KindSearch
	}
	if strings.HasPrefix(operation, "trace-") {
		return outcome.KindSearch
	}
	return outcome.KindRead
}

// UnknownMixError is returned for a name that no mix has.
type UnknownMixError struct{ Name string }

// Error implements error.
func (e *UnknownMixError) Error() string {
	var names []string
	for _, m := range Mixes() {
		names = append(names, m.Name)
	}
	return fmt.Sprintf("there is no workload %q; there are %s", e.Name, strings.Join(names, ", "))
}

// MixOf returns the mix of a name: one of the table, or of the single operations, traces
// above all, that have a name of their own.
func MixOf(name string) (Mix, error) {
	for _, m := range Mixes() {
		if m.Name == name {
			return m, nil
		}
	}
	if operations()[name] == nil {
		return Mix{}, &UnknownMixError{name}
	}
	return Mix{Name: name, Says: "nothing but " + name, Shares: []Share{{name, 1}}}, nil
}

// Has reports whether an operation is in the mix.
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
	return m.has(opEverything, "pointer-search", "summary-get", "summary-upload")
}

// NeedsVaccinations reports whether each person must have care.VaccinationsEach.
func (m Mix) NeedsVaccinations() bool { return m.has(opVaccinations) }

// NeedsMailbox reports whether there must be a subscriber with a mailbox.
func (m Mix) NeedsMailbox() bool { return m.has(opInbox) }
