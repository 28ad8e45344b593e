package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// checkOwner checks that a response about n's patient discloses nothing of another patient or identity, and that a
// former identity has no records.
func (w *lifeWorld) checkOwner(what string, n *lifeNumber, response string) lifeMentions {
	found := w.mentions(response)
	for other, word := range found.identities {
		if other.survivor() != n.survivor() {
			w.t.Errorf("%s of %s: %q belongs to %s: %s", what, n.number, word, other.number, excerpt(response, word))
		}
	}
	for r := range found.records {
		if r.under.survivor() != n.survivor() || n.successor != nil {
			w.t.Errorf("%s of %s: shows %s, one of the %s of %s", what, n.number, r.mark(), r.kind.Description, r.under.number)
		}
	}
	return found
}

// excerpt returns the surroundings of a lower-case word.
func excerpt(text, word string) string {
	at := max(0, strings.Index(strings.ToLower(text), word))
	return text[max(0, at-250):min(len(text), at+100)]
}

// checkUnlinked checks that a text does not mention both a former and a later identity.
func (w *lifeWorld) checkUnlinked(what, text string) {
	found := w.mentions(text)
	for r := range found.records {
		if r.kind.Life.NewIdentity == service.NewIdentityLeaves {
			found.identities[r.under] = r.mark()
		}
	}
	for former, word := range found.identities {
		for later := range found.identities {
			if former.precedes(later) {
				w.t.Errorf("%s links %s to %s: %s", what, former.number, later.number, excerpt(text, word))
			}
		}
	}
}

// checkNumber compares everything that a number leads to with the model.
func (w *lifeWorld) checkNumber(n *lifeNumber) {
	w.checkPatient(n)
	for kind, response := range w.checkViews(n) {
		if n.isVisible() {
			w.checkComplete(kind, n, response)
		}
	}
	for _, r := range w.records {
		if r.sentFor == n && r.kind.readByID != nil {
			status, response := r.kind.readByID(w, r.id)
			w.checkOwner("an ID of "+r.kind.Description, n, response)
			if n.isVisible() && status != 200 {
				w.t.Errorf("the ID of %s, one of the %s: %d %.300s", r.mark(), r.kind.Description, status, response)
			}
		}
		if r.under == n && r.kind.check != nil {
			r.kind.check(w, r)
		}
	}
}

func (w *lifeWorld) checkPatient(n *lifeNumber) {
	resp, survivor := w.readPatient(n.number), n.survivor()
	patient := gjson.Parse(resp.Body.String())
	got := fmt.Sprint(resp.Code, " ", patient.Get("id"), " ", cmp.Or(patient.Get("meta.security.0.code").Str, "U"),
		" dead: ", patient.Get("deceasedDateTime").Exists())
	want := fmt.Sprint("200 ", survivor.number, " ", survivor.security, " dead: ", w.isDead(n) && survivor.security != "V")
	if n.isValid() && got != want || !n.isValid() && resp.Code != 404 {
		w.t.Errorf("the Patient of %s (valid: %t) is %s, want %s", n.number, n.isValid(), got, want)
	}
	if n.registration != 0 && n.isVisible() {
		entry := w.registration(n.registration, "status", "matched")
		w.checkOwner("the registration", n, entry.Get("nhsNumber").Str)
	}
}

// checkViews checks the owner of all that the reads and searches by a number return. It returns the response for each
// kind of record.
func (w *lifeWorld) checkViews(n *lifeNumber) map[*lifeKind]string {
	responses := map[*lifeKind]string{}
	for _, kind := range w.kinds {
		if kind.read != nil {
			responses[kind] = kind.read(w, n)
			w.checkOwner(kind.Description, n, responses[kind])
		}
	}
	for _, path := range []string{
		recordPath + n.number + "/$everything", recordPath + n.number + "/$summary",
		recordSearchPath + n.number + "?_content=seen", qualityPath + "/Patient/" + n.number,
	} {
		w.checkOwner(path, n, w.body(w.get(path)))
	}
	w.checkLogs()
	return responses
}

// checkComplete checks that a response has exactly the current records of a kind, each open or ended as in the model.
func (w *lifeWorld) checkComplete(kind *lifeKind, n *lifeNumber, response string) {
	marks := func(records []*lifeRecord, wanted func(*lifeRecord) bool) (all []string) {
		for _, r := range records {
			if r.kind == kind && wanted(r) {
				all = append(all, r.mark())
			}
		}
		slices.Sort(all)
		return all
	}
	shown := func(text string) []string {
		return marks(slices.Collect(maps.Keys(w.mentions(text).records)), func(*lifeRecord) bool { return true })
	}
	current := w.current(kind, n)
	got, want := shown(response), marks(current, func(*lifeRecord) bool { return true })
	oneOfThem := len(got) > 0 && !slices.ContainsFunc(got, func(mark string) bool { return !slices.Contains(want, mark) })
	if !slices.Equal(got, want) && !(kind.showsOne && oneOfThem) {
		w.t.Errorf("%s of %s are %v, want %v: %.300s", kind.Description, n.number, got, want, response)
	}
	if kind.Life.Death != service.DeathEnds {
		return
	}
	got = shown(gjson.Get(response, `entry.#(resource.status=="`+kind.openStatus+`")#`).Raw)
	want = marks(current, func(r *lifeRecord) bool { return !r.ended && (!r.mayEnd || slices.Contains(got, r.mark())) })
	if !slices.Equal(got, want) {
		w.t.Errorf("the open %s of %s are %v, want %v", kind.Description, n.number, got, want)
	}
}

// checkRecall checks that the lot of a record leads to its patient only.
func (w *lifeWorld) checkRecall(r *lifeRecord) {
	resp := w.expect(w.ask("app:recall", "GET", recallPath+"?lot="+r.mark(), ""), 200)
	got, want := resp.Get("people.#.nhsNumber").Raw, `["`+r.under.survivor().number+`"]`
	mayHide := !r.under.isVisible() || w.isDead(r.under)
	if got != want && (got != "[]" || !mayHide) || !mayHide && resp.Get("withheld").Int() != 0 {
		w.t.Errorf("the recall of %s, one of the %s, is %s, want %s", r.mark(), r.kind.Description, resp.Raw, want)
	}
}

// checkTraces looks for a new identity with the details of each former one, and for those details in its record.
func (w *lifeWorld) checkTraces(next *lifeNumber) {
	for _, n := range w.numbersWhere(func(n *lifeNumber) bool { return n.precedes(next) }) {
		search := pds + "/Patient?family=" + n.family + "&given=" + n.given + "&birthdate=eq" + n.birth
		for _, path := range []string{search, search + "&_history=true", search + "&_fuzzy-match=true"} {
			w.checkOwner("a search", n, w.expect(w.get(path), 200).Raw)
		}
		for _, d := range []details{n.details, unnumbered(n.details)} {
			w.checkOwner("$match", n, w.expect(w.ask("user:clinician", "POST", pds+"/Patient/$match", matchBody(d)), 200).Raw)
		}
		born := strings.ReplaceAll(n.birth, "-", "")
		w.sendTrace(traceFile("a,"+n.number+",,,,,"+born, "b,,"+n.family+","+n.given+",,2,"+born))
		reply, _ := w.traceReply()
		w.checkOwner("a batch trace", n, reply)
		for _, word := range []string{n.family, n.number} {
			if hits := w.body(w.get(recordSearchPath + next.number + "?_content=" + word)); gjson.Get(hits, "total").Int() != 0 {
				w.t.Errorf("the record of %s is found by %s: %.500s", next.number, word, hits)
			}
		}
	}
}

// checkExport checks that each exported resource belongs to one patient, and that no record is missing.
func (w *lifeWorld) checkExport() {
	exported := map[*lifeRecord]bool{}
	for _, line := range w.extract("app:bulk", "/$export").output {
		found, what := w.mentions(line.Raw), "an exported "+line.Get("resourceType").Str
		for n := range found.identities {
			w.checkOwner(what, n, line.Raw)
		}
		maps.Copy(exported, found.records)
	}
	for _, r := range w.records {
		if r.kind.Export.Resources != nil && !r.kind.replaces && r.under.isVisible() && !exported[r] {
			w.t.Errorf("the export lacks %s, one of the %s of %s", r.mark(), r.kind.Description, r.under.number)
		}
	}
}

// checkAudit checks the true counts of a clinical audit. It must count each living, unrestricted patient without an
// opt-out once, with the vaccinations under all their numbers.
func (w *lifeWorld) checkAudit() {
	has := func(n *lifeNumber, table record.Table) bool {
		return slices.ContainsFunc(w.kinds, func(k *lifeKind) bool { return k.Table == table && len(w.current(k, n)) > 0 })
	}
	var got, want [2]int
	for _, n := range w.numbers {
		if n.into == nil && n.isVisible() && !w.isDead(n) && !has(n, record.Preferences) {
			want[0]++
			if has(n, record.Immunisations) {
				want[1]++
			}
		}
	}
	const modelled = "Patient?address-postalcode=HX" // proxies live elsewhere
	_, tally := w.awaitAudit(w.startAudit(auditPeriod, measureGroup{modelled, "Immunization?date=ge1900", "Patient"}))
	for _, counts := range tally {
		got[0], got[1] = got[0]+counts[0], got[1]+counts[1]
	}
	if got != want {
		w.t.Errorf("an audit counts %v patients and vaccinated patients, want %v", got, want)
	}
}

// checkLogs checks the events and the audit entries since the last call. An access record shows the entries that have
// its number among their subjects.
func (w *lifeWorld) checkLogs() {
	w.mu.Lock()
	events, accesses := w.events, w.accesses
	w.events, w.accesses = nil, nil
	w.mu.Unlock()
	for _, e := range events {
		w.checkUnlinked("the event "+e.Type, string(e.Subject)+" "+string(e.Body))
	}
	for _, e := range accesses {
		w.checkUnlinked("the audit entry of "+e.Operation, fmt.Sprintf("%+v", e))
	}
}

// checkMail checks what the practice has newly received as a subscriber, a requester and the patients' practice.
func (w *lifeWorld) checkMail() {
	const inbox = "/messageexchange/" + lifeMailbox + "/inbox"
	for ; ; w.happened["message"]++ {
		id := w.expect(w.ask(lifeMailbox, "GET", inbox+"?max_results=10", ""), 200).Get("messages.0").Str
		if id == "" {
			return
		}
		message := w.ask(lifeMailbox, "GET", inbox+"/"+id, "")
		w.checkUnlinked("a message", fmt.Sprint(message.Header(), message.Body))
		w.expect(w.ask(lifeMailbox, "PUT", inbox+"/"+id+"/status/acknowledged", ""), 200)
	}
}
