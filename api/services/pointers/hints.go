package pointers

import (
	"vertebra/api/framework/people"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// searchHint lists the records that a search usually reads.
var searchHint = &prefetch.Hint{Keys: people.KeysOfEach(), Tables: []record.Table{record.Pointers}}
