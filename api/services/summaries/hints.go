package summaries

import (
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// The records that the operations usually read.
var (
	findHint = latestHint()
	getHint  = latestHint(summaryKey(""))
	// othersHint is for the numbers that an upload reads first.
	othersHint = latestHint(ordering.Key(""))
	// writeHint is for permissions and alerts.
	writeHint = &prefetch.Hint{Keys: people.KeysOfEach(people.DecisionKey(""), stateKey(""), ordering.Key(""))}
)

// latestHint lists a patient's numbers, the records that ReadLatest reads, and more.
func latestHint(more ...record.Key) *prefetch.Hint {
	currentEvent := prefetch.Link{From: record.SummaryStates, Member: "current", To: record.SummaryEvents}
	return &prefetch.Hint{Keys: people.KeysOfEach(append(more, stateKey(""))...), Links: []prefetch.Link{currentEvent}}
}

// hint lists the records that Store reads.
func (u Upload) hint() *prefetch.Hint {
	return latestHint(people.DecisionKey(""), ordering.Key(""), summaryKey(""), eventKey("", u.id),
		replacedKey("", u.id), replacedKey("", u.composition), replacedKey("", u.replaces))
}
