package audit

import vertebrav1 "vertebra/api/proto/vertebra/v1"

// Kinds is a set of the Locator's kinds of record. Bit n stands for the kind with the number n.
//
// The set is stored in bits 1 to 7 of an entry's flags. Earlier releases ignore those bits, so every node of a mixed
// cluster can read the entry. An eighth kind needs a new entry version.
type Kinds uint8

// lastKind is the highest kind that fits in the set.
const lastKind vertebrav1.Kind = 7

// With returns the set with kind added.
func (k Kinds) With(kind vertebrav1.Kind) Kinds {
	if kind < 1 || kind > lastKind {
		return k
	}
	return k | 1<<kind
}

// details returns one AuditEvent detail for each kind in the set.
func (k Kinds) details() []detail {
	var details []detail
	for kind := vertebrav1.Kind(1); kind <= lastKind; kind++ {
		if k&(1<<kind) != 0 {
			details = append(details, detail{Type: "kind", ValueString: kind.String()})
		}
	}
	return details
}
