package summaries

import (
	"vertebra/api/framework/people"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// The records that the operations usually read.
var (
	findHint = latestHint()
	getHint  = latestHint(summaryKey(""))
	// writeHint is for permissions and alerts.
	writeHint = &prefetch.Hint{Keys: []record.Key{people.Key(""), people.DecisionKey(""), stateKey("")}}
)

// latestHint lists a patient's numbers, the records that ReadLatest reads, and more.
func latestHint(more ...record.Key) *prefetch.Hint {
	currentEvent := prefetch.Link{From: record.SummaryStates, Member: "current", To: record.SummaryEvents}
	return &prefetch.Hint{Keys: people.KeysOfEach(append(more, stateKey(""))...), Links: []prefetch.Link{currentEvent}}
}

// hint lists the records that Store reads.
func (u Upload) hint() *prefetch.Hint {
	return latestHint(people.DecisionKey(""), summaryKey(""), eventKey("", u.id),
		replacedKey("", u.id), replacedKey("", u.composition), replacedKey("", u.replaces))
}
