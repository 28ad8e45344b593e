package pointers

import (
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// hint lists the records that a search for the wanted pointers usually reads, and more.
func (w wanted) hint(more ...record.Key) *prefetch.Hint {
	h := &prefetch.Hint{Keys: people.KeysOfEach(more...), Selection: w.selection()}
	if h.Selection == nil {
		h.Tables = []record.Table{record.Pointers}
	}
	return h
}

// hintFor lists the records that reading or changing some pointers reads, under an alias or the patient.
func hintFor(ids ...ID) *prefetch.Hint {
	keys := people.KeysOfEach(people.DecisionKey(""))
	for _, id := range ids {
		keys = append(append(keys, id.name().HintKeys()...), pointerKey("", id))
	}
	return &prefetch.Hint{Keys: keys}
}

// deletionHint lists the records that deleting a pointer reads.
func deletionHint(id ID) *prefetch.Hint {
	h := hintFor(id)
	h.Keys = append(h.Keys, receiptKey("", id))
	return h
}

// hint lists the records that storing a draft reads.
func (d Draft) hint() *prefetch.Hint {
	var ids []ID
	if d.ID != "" {
		ids = append(ids, d.ID)
	}
	for _, related := range d.relations {
		if id, valid := ParseID(related.target); valid {
			ids = append(ids, id)
		}
	}
	h := hintFor(ids...)
	if d.yields {
		h.Selection = d.successors().selection()
	}
	if len(d.relations) > 0 {
		h.Keys = append(h.Keys, ordering.Key(""))
	}
	return h
}
