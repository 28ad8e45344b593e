package summaries

import (
	"vertebra/api/framework/people"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// The records that finding and getting a summary usually read. The key of the current summary's event is not known in
// advance, so they list its table.
var (
	findHint = &prefetch.Hint{Keys: people.KeysOfEach(stateKey("")), Tables: []record.Table{record.SummaryEvents}}
	getHint  = &prefetch.Hint{Keys: people.KeysOfEach(stateKey(""), summaryKey("")), Tables: findHint.Tables}
)
