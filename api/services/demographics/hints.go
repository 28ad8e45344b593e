package demographics

import (
	"vertebra/api/framework/people"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// The records that the frequent operations usually read, including those that other services' hooks read.
var (
	readHint  = &prefetch.Hint{Keys: []record.Key{people.Key("")}}
	patchHint = &prefetch.Hint{RejectsRepeats: true, Keys: []record.Key{
		people.Key(""), people.DecisionKey(""), {Table: record.Register}, {Table: record.Quality},
	}}
)
