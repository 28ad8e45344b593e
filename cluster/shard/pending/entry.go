package pending

import (
	"slices"
	"sync"

	"vertebra/consensus"
	"vertebra/index"
	"vertebra/storage/record"
)

// entry is a log entry, which is decoded when a reader first needs more than its footprint.
type entry struct {
	index     uint64
	footprint consensus.Footprint
	data      []byte

	once    sync.Once
	decoded effects
}

// effects is what an entry may change. Its mutations may yet be rejected.
type effects struct {
	everything bool
	mutations  []*record.Mutation
	subjects   []record.Subject
	documents  []document
}

// document is a new search document.
type document struct {
	table   record.Table
	content index.Document
}

// above returns the entries after index. They must be in log order.
func above(entries []*entry, index uint64) []*entry {
	for len(entries) > 0 && entries[0].index <= index {
		entries = entries[1:]
	}
	return entries
}

func (e *entry) effects() *effects {
	e.once.Do(func() { e.decoded = decode(e.data) })
	return &e.decoded
}

func decode(data []byte) (all effects) {
	payloads, err := consensus.EntryPayloads(nil, data)
	if err != nil {
		return effects{everything: true}
	}
	for _, payload := range payloads {
		command, err := record.DecodeCommand(payload)
		if err != nil {
			return effects{everything: true}
		}
		switch command.Kind {
		case record.KindMarker, record.KindCollect, record.KindTrim, record.KindPrepareSplit, record.KindMigrateKeys:
		case record.KindMutation:
			all.add(&command.Mutation)
		default:
			return effects{everything: true}
		}
	}
	return all
}

// add records a mutation. A write that keeps its document needs only its subject: if that document matches a query, the
// search finds it as a hit.
func (all *effects) add(m *record.Mutation) {
	all.mutations = append(all.mutations, m)
	all.addSubject(m.Subject) // the request's outcome is stored under it
	for i := range m.Writes {
		w := &m.Writes[i]
		all.addSubject(w.Key.Subject)
		if len(w.Document) > 0 {
			all.documents = append(all.documents, document{w.Key.Table, w.Document})
		}
	}
	for i := range m.Appends {
		all.addSubject(m.Appends[i].Key.Subject)
	}
}

func (all *effects) addSubject(subject record.Subject) {
	if n := len(all.subjects); subject != "" && (n == 0 || all.subjects[n-1] != subject) {
		all.subjects = append(all.subjects, subject)
	}
}

// writesShard reports whether the entry may change any result.
func (e *entry) writesShard() bool {
	return !e.footprint.Whole || e.effects().everything || len(e.effects().mutations) > 0
}

// writesSlot reports whether the entry may change a slot. It decodes the entry only if the footprint does not say.
func (e *entry) writesSlot(slot record.Slot) bool {
	if !e.footprint.Whole {
		// A hash that is no slot conflicts, like anything else that cannot be classified.
		return slices.ContainsFunc(e.footprint.Hashes, func(h uint64) bool { return h == uint64(slot) || h >= record.Slots })
	}
	all := e.effects()
	return all.everything || slices.ContainsFunc(all.subjects, func(s record.Subject) bool { return s.Slot() == slot })
}

// writesSubject reports whether the entry may change a subject, which is in the given slot.
func (e *entry) writesSubject(subject record.Subject, slot record.Slot) bool {
	if !e.footprint.Whole && !e.writesSlot(slot) {
		return false
	}
	all := e.effects()
	return all.everything || slices.Contains(all.subjects, subject)
}

// writesKeys reports whether the entry may change one of some records of a subject. It ignores the Subject of the keys.
func (e *entry) writesKeys(subject record.Subject, keys []record.Key) bool {
	all := e.effects()
	if all.everything {
		return true
	}
	for _, key := range keys {
		key.Subject = subject
		if slices.ContainsFunc(all.mutations, func(m *record.Mutation) bool { return mayChange(m, key) }) {
			return true
		}
	}
	return false
}

// mayChange reports whether a mutation may change a record or its history.
func mayChange(m *record.Mutation, key record.Key) bool {
	if len(m.Purges) > 0 && m.Subject == key.Subject {
		return true
	}
	for i := range m.Writes {
		if m.Writes[i].Key == key {
			return true
		}
	}
	// The key of an appended record is complete only when it is applied.
	return slices.ContainsFunc(m.Appends, func(a record.Append) bool {
		return a.Key.Subject == key.Subject && a.Key.Table == key.Table
	})
}
