package people

import (
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// holderHint lists what [HolderOf] reads of an unrestricted patient.
var holderHint = &prefetch.Hint{Keys: []record.Key{Key("")}}

// numbersHint lists what [ViewFunc.Numbers] reads of an unrestricted patient.
var numbersHint = &prefetch.Hint{Keys: KeysOfEach()}

// KeysOfEach returns keys for a [prefetch.Hint]: those that [ViewFunc.Each] reads of an unrestricted patient, and more.
func KeysOfEach(more ...record.Key) []record.Key {
	return append([]record.Key{Key(""), MergeList{}.key()}, more...)
}
