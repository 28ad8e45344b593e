package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/server/backend"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// This file builds large groups cheaply: it creates one member through the API, and stores edited copies of its records.

// template returns writes that reproduce a subject's records in the given tables, without their timers.
func (s *spine) template(subject string, tables ...record.Table) (writes []record.Write) {
	s.t.Helper()
	view, err := s.Node.Node.View(s.t.Context(), record.Subject(subject), base.Freshness{})
	if err != nil {
		s.t.Fatal(err)
	}
	defer view.Close()
	for _, table := range tables {
		for rec, err := range view.Scan(record.Subject(subject), table) {
			if err != nil {
				s.t.Fatal(err)
			}
			document, postings, _, err := view.State().SearchRecord(rec.Key)
			if err != nil {
				s.t.Fatal(err)
			}
			w := record.Write{Key: rec.Key, Version: rec.Version, Attributes: rec.Attributes, Body: rec.Body, Document: document}
			for _, p := range postings {
				if p.Field != record.FieldDue {
					w.Postings = append(w.Postings, p)
				}
			}
			writes = append(writes, w)
		}
	}
	return writes
}

// storeCopies stores copies 1 to n of a template. edits returns pairs of an old and a new text of the same length.
func (s *spine) storeCopies(template []record.Write, n int, edits func(i int) []string) {
	s.t.Helper()
	var batch []backend.Transaction
	for i := 1; i <= n; i++ {
		var m record.Mutation
		for _, w := range template {
			m.Writes = append(m.Writes, editedWrite(w, edits(i)))
		}
		m.Subject = m.Writes[0].Key.Subject
		rule := func(record.Reader) (record.Mutation, error) { return m, nil }
		if batch = append(batch, backend.Transaction{Subject: m.Subject, Rule: rule}); len(batch) < 250 && i < n {
			continue
		}
		for _, result := range s.UpdateAll(s.t.Context(), batch) {
			if result.Err != nil {
				s.t.Fatal(result.Err)
			}
		}
		batch = nil
	}
}

func editedWrite(w record.Write, edits []string) record.Write {
	edit := func(text string) string {
		for i := 0; i < len(edits); i += 2 {
			text = strings.ReplaceAll(text, edits[i], edits[i+1])
		}
		return text
	}
	w.Key.Subject, w.Key.Rest = record.Subject(edit(string(w.Key.Subject))), edit(w.Key.Rest)
	w.Body, w.Document = []byte(edit(string(w.Body))), []byte(edit(string(w.Document)))
	postings := w.Postings
	w.Postings = nil
	for _, p := range postings {
		p.Value = []byte(edit(string(p.Value)))
		w.Postings = append(w.Postings, p)
	}
	return w
}

// storeList is like storeCopies. It returns a function that writes the first copies again, which changes their list in
// nearly every shard.
func (s *spine) storeList(template []record.Write, n int, edits func(i int) []string) (change func()) {
	s.storeCopies(template, n, edits)
	return func() { s.storeCopies(template, min(n, 32), edits) }
}

// fillPractice registers citizens 0 to n-1 with A83008. None has an email address.
func (s *spine) fillPractice(n int) (change func()) {
	first := citizenNumber(0)
	s.load(details{first, "Bancroft", "Sheila", "female", "1950-03-02", "LS6 3HN"}.line("U", mobileOnly, ""))
	s.pass(time.Minute) // completes the duplicate check
	return s.storeList(s.template(first, record.Demographics, record.Quality), n-1, func(i int) []string {
		return []string{first, citizenNumber(i)}
	})
}

// fillWorkList gives B86016 an application from each of n citizens, and rejects the oldest of them.
func (s *spine) fillWorkList(n, rejected int) (change func()) {
	first, rig := citizenNumber(0), registryRig{s}
	s.change(string(mailboxes.RegistrySubject("B86016A")), practiceMailbox("B86016A"))
	path := rig.apply(0)
	open := s.template(first, record.RegistrationTasks)[1:] // the first record guards the patient's Tasks
	s.expect(rig.put(newGP, path, taskStatus("rejected"), 1), 200)
	ended := s.template(first, record.RegistrationTasks)[1:]
	ended[0].KeepHistory = true
	id := open[0].Key.Rest
	ids := taskIDs(n, id[8:])
	edits := func(i int) []string { return []string{first, citizenNumber(i), id, ids[i]} }
	s.storeCopies(open, n-1, edits)
	return s.storeList(ended, rejected-1, edits)
}

// taskIDs returns an ID with the given end for each of n citizens. As for a real Task, its alias is in their slot.
func taskIDs(n int, end string) []string {
	ids, waiting := make([]string, n), map[record.Slot][]int{}
	for i := range n {
		slot := record.Subject(citizenNumber(i)).Slot()
		waiting[slot] = append(waiting[slot], i)
	}
	for next := 0; n > 0; next++ {
		name := alias.Name{Kind: "Task", ID: fmt.Sprintf("%08x%s", next, end)}
		if slot := name.Subject().Slot(); len(waiting[slot]) > 0 {
			ids[waiting[slot][0]], waiting[slot] = name.ID, waiting[slot][1:]
			n--
		}
	}
	return ids
}

// fillDeathList stores n unresolved registrations, received a second apart.
func (s *spine) fillDeathList(n int) (change func()) {
	const first = 700_000_000
	unknown := details{"", "Nemo", "Ann", "female", "1931-05-06", "HX1 2AB"}
	s.expect(s.register(first, "", "2024-05-01", unknown), 201, "status", "unresolved")
	template := s.template(fmt.Sprint("death/", first), record.DeathRegistrations)
	received, now := regexp.MustCompile(`\d{17}-`).FindString(string(template[0].Document)), s.Now().UnixMicro()
	return s.storeList(template, n-1, func(i int) []string {
		return []string{fmt.Sprint(first), fmt.Sprint(first + i), received, fmt.Sprintf("%017d-", now-int64(i)*1e6)}
	})
}

// fillPharmacy nominates n prescriptions to VNE51, written step apart, and releases the oldest of them. The copies have
// no stored order.
func (s *spine) fillPharmacy(n, released int, step time.Duration) {
	const id, layout = "E725A8-A83008-E4287S", "20060102150405"
	s.prescribe("user:prescriber", "/$process-message", "order.json")
	waiting := s.template(prescribed, record.Prescriptions)
	s.prescribe("user:dispenser", "/Task/$release", "release.json")
	written := regexp.MustCompile(`\d{14}`).FindString(string(waiting[0].Document))
	oldest := s.Now().UTC().Add(-time.Duration(n) * step)
	edits := func(i int) []string {
		newID := prescriptionID(i)
		return []string{written, oldest.Add(time.Duration(i) * step).Format(layout), prescribed, citizenNumber(i),
			id, newID, id[:len(id)-1], newID[:len(id)-1]}
	}
	s.storeCopies(waiting, n, edits)
	s.storeCopies(s.template(prescribed, record.Prescriptions), released, edits)
}
