package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// lifeWorld applies each life event and each write to a node and to the model.
type lifeWorld struct {
	clinicalRig
	lifeModel
	rng   *rand.Rand
	kinds []*lifeKind
	store service.Store
	// story lists the events so far, for the report of a failure.
	story []string
	// happened counts the messages, and the acknowledged writes by the description of their kind.
	happened map[string]int
}

// lifeEvent is something that can happen to a number for which applies holds.
type lifeEvent struct {
	name    string
	applies func(*lifeNumber) bool
	run     func(*lifeNumber)
}

const (
	// lifePatients is the number of valid, living patients that a world keeps at least.
	lifePatients  = 3
	lifeDeathDate = "2024-05-02"
)

func newLifeWorld(t *testing.T, seed uint64, kinds []*lifeKind) *lifeWorld {
	s := newIdentitySpine(t)
	(&secretWorld{spine: s}).register()
	for _, id := range []string{"CLINIC", "B86016GP"} {
		s.change(string(mailboxes.RegistrySubject(id)), practiceMailbox(id))
	}
	return &lifeWorld{
		clinicalRig: clinicalRig{spine: s}, rng: rand.New(rand.NewPCG(seed, 0)), kinds: kinds, store: s.env().Store,
		lifeModel: lifeModel{owners: map[string]*lifeNumber{}, marks: map[string]*lifeRecord{}},
		happened:  map[string]int{},
	}
}

func (w *lifeWorld) lifeEvents() []lifeEvent {
	valid := (*lifeNumber).isValid
	surviving := func(n *lifeNumber) bool { return valid(n) && n.into == nil }
	living := func(n *lifeNumber) bool { return valid(n) && !w.isDead(n) }
	mergedByLoad := func(n *lifeNumber) bool { return valid(n) && n.into != nil && !n.byOffice }
	// Merges are listed twice, so that most other events meet a patient with several numbers.
	merges := []lifeEvent{{"merge by a load", surviving, w.mergeByLoad}, {"merge", surviving, w.mergeByOffice}}
	return slices.Concat(merges, merges, []lifeEvent{
		{"unmerge by a load", mergedByLoad, w.reload},
		{"restriction and unmerge by a load", mergedByLoad, func(n *lifeNumber) {
			w.restrict(n, "R")
			w.reload(n)
		}},
		{"unmerge", func(n *lifeNumber) bool { return valid(n) && n.into != nil }, w.unmergeByOffice},
		{"registered death", living, w.registerDeath},
		{"loaded death", func(n *lifeNumber) bool { return living(n) && n.into == nil }, w.loadDeath},
		{"cancelled registration", func(n *lifeNumber) bool { return valid(n) && n.registration != 0 }, w.cancelDeath},
		{"withdrawn death", func(n *lifeNumber) bool {
			others := slices.ContainsFunc(w.numbersOf(n), func(o *lifeNumber) bool { return o != n && o.dead })
			return surviving(n) && n.dead && n.registration == 0 && !others
		}, w.withdrawDeath},
		{"restriction", valid, func(n *lifeNumber) { w.restrict(n, []string{"R", "R", "V"}[w.rng.IntN(3)]) }},
		{"lifted restriction", func(n *lifeNumber) bool { return valid(n) && !n.isVisible() },
			func(n *lifeNumber) { w.restrict(n, "U") }},
		{"invalidation", surviving, w.invalidate},
		{"old line", func(*lifeNumber) bool { return true }, w.reload},
		{"old line of the dead", func(n *lifeNumber) bool { return valid(n) && w.isDead(n) }, w.reload},
		{"old line of the invalid", func(n *lifeNumber) bool { return !valid(n) }, w.reload},
		{"new identity", living, w.giveNewIdentity},
	})
}

// runRound runs the life events in a random order. One that applies to no patient waits until it does, or the round ends.
func (w *lifeWorld) runRound() {
	pending := w.lifeEvents()
	w.rng.Shuffle(len(pending), func(i, j int) { pending[i], pending[j] = pending[j], pending[i] })
	for {
		w.replenish()
		i := slices.IndexFunc(pending, func(e lifeEvent) bool { return slices.ContainsFunc(w.numbers, e.applies) })
		if i < 0 {
			return
		}
		for _, kind := range w.kinds {
			if kind.write != nil && w.rng.IntN(2) == 0 {
				w.writeRecord(kind, w.draw(func(n *lifeNumber) bool { return n.isValid() || w.rng.IntN(4) == 0 }))
			}
		}
		w.happen(pending[i], w.draw(pending[i].applies))
		pending = slices.Delete(pending, i, i+1)
	}
}

// draw returns a random number of those that are wanted.
func (w *lifeWorld) draw(wanted func(*lifeNumber) bool) *lifeNumber {
	all := w.numbersWhere(wanted)
	return all[w.rng.IntN(len(all))]
}

// replenish loads new patients to replace those who were merged or have left. Each gets a record of every kind, but only
// half get one that would prevent later writes.
func (w *lifeWorld) replenish() {
	for len(w.numbersWhere(func(n *lifeNumber) bool { return n.into == nil && !n.invalid && !w.isDead(n) })) < lifePatients {
		n := w.add(w.drawDetails(w.rng).with("number", nth(100+len(w.numbers))))
		w.load(n.loadLine("", ""))
		for _, kind := range w.kinds {
			if kind.write != nil && (!kind.single || w.rng.IntN(2) == 0) {
				w.writeRecord(kind, n)
			}
		}
	}
}

// happen runs an event, and checks the patients whom it can have changed.
func (w *lifeWorld) happen(e lifeEvent, n *lifeNumber) {
	before, known := w.numbersOf(n), len(w.numbers)
	w.story = append(w.story, e.name+": "+n.number)
	e.run(n)
	w.applyEnds()
	w.settle()
	for i, other := range w.numbers {
		if i >= known || slices.Contains(before, other) || other.survivor() == n.survivor() {
			w.checkNumber(other)
		}
	}
	w.checkAudit()
	w.checkLogs()
	w.checkMail()
	w.stopAtFailure()
}

func (w *lifeWorld) stopAtFailure() {
	if w.t.Failed() {
		w.t.Fatalf("after these events:\n%s", strings.Join(w.story, "\n"))
	}
}

// finish lifts all restrictions, so that no record is lost behind one, and checks everything again.
func (w *lifeWorld) finish() {
	for _, n := range w.numbers {
		if n.isValid() && !n.isVisible() {
			w.restrict(n, "U")
		}
	}
	for _, n := range w.numbers {
		w.checkNumber(n)
	}
	w.checkExport()
	w.checkLogs()
	if w.happened["message"] == 0 {
		w.t.Error("the practice has received nothing")
	}
	for _, kind := range w.kinds {
		if kind.write != nil && w.happened[kind.Description] == 0 {
			w.t.Errorf("no %s were written", kind.Description)
		}
	}
	w.stopAtFailure()
}

// writeRecord sends a record for n. A service may reject it only if the patient is dead, restricted or invalid.
func (w *lifeWorld) writeRecord(kind *lifeKind, n *lifeNumber) {
	hasOpen := slices.ContainsFunc(w.current(kind, n), func(r *lifeRecord) bool { return !r.ended })
	if kind.single && hasOpen || kind.limit != 0 && len(w.recordsOf(kind, n)) >= kind.limit {
		return
	}
	now := w.tick()
	r := &lifeRecord{kind: kind, under: n, serial: now, at: now}
	switch err := kind.write(w, r); {
	case err != nil && n.isVisible() && !w.isDead(n):
		w.t.Errorf("%s for %s: %v", kind.Description, n.number, err)
	case err != nil:
	case n.successor != nil && kind.Life.NewIdentity == service.NewIdentityCarries:
		w.t.Errorf("%s: the former number %s accepted a write", kind.Description, n.number)
	case n.successor != nil: // it must have no effect
		w.marks[r.mark()] = r
	default:
		r.replaced = w.recordsOf(kind, n)
		w.records, w.marks[r.mark()], r.sentFor = append(w.records, r), r, r.under
		if r.id != "" {
			w.owners[strings.ToLower(r.id)] = r.under
		}
		w.happened[kind.Description]++
		w.applyEnds()
	}
}

// settle waits for the follow-ups of life events. If an unmerge has left a registration unresolved, the back office
// assigns it again.
func (w *lifeWorld) settle() {
	wait := func() {
		defer w.pass(time.Second) // a follow-up may start a timer
		w.await("the follow-ups", func() bool {
			w.pass(time.Second)
			return !slices.ContainsFunc(w.numbers, w.hasFollowUp)
		})
	}
	wait()
	for _, n := range w.numbers {
		if n.registration != 0 && w.registration(n.registration).Get("status").Str == "unresolved" {
			w.expect(w.resolve(n.registration, `{"nhsNumber":"`+n.number+`"}`), 200, "status", "matched")
			wait()
		}
	}
}

func (w *lifeWorld) hasFollowUp(n *lifeNumber) (found bool) {
	err := w.store.View(w.t.Context(), record.Subject(n.number), func(r record.Reader) error {
		for _, err := range r.Scan(record.Subject(n.number), record.IdentityOperations) {
			found = true
			return err
		}
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return found
}

// loadLine returns the number's line, which states no confidentiality.
func (n *lifeNumber) loadLine(members, beside string) string {
	return withJSON(n.line("U", registeredA+members, beside), "resource.meta", "")
}

// tryLoad loads a line, which replaces the changes that clients have made to the Patient.
func (w *lifeWorld) tryLoad(n *lifeNumber, members, beside string) error {
	seed, err := demographics.ParseSeedAt([]byte(n.loadLine(members, beside)), w.Now())
	if err == nil {
		err = seed.Store(func(at record.Subject, fn txn.Func) error { return w.store.Update(w.t.Context(), at, fn) })
	}
	if err == nil {
		w.records = slices.DeleteFunc(w.records, func(r *lifeRecord) bool {
			return r.under == n && r.kind.Table == record.Demographics
		})
	}
	return err
}

func (w *lifeWorld) mustLoad(n *lifeNumber, members, beside string) {
	if err := w.tryLoad(n, members, beside); err != nil {
		w.t.Errorf("a load of %s: %#v", n.number, err)
	}
}

func (w *lifeWorld) drawTarget(source *lifeNumber) *lifeNumber {
	target := w.draw(func(n *lifeNumber) bool { return n != source && n.into == nil && !n.invalid })
	w.story[len(w.story)-1] += " into " + target.number
	return target
}

func (w *lifeWorld) mergeByLoad(source *lifeNumber) {
	target := w.drawTarget(source)
	if err := w.tryLoad(source, "", `"supersededBy":"`+target.number+`"`); err == nil {
		w.merge(source, target, false)
	} else if !source.separated || !target.separated {
		w.t.Errorf("the load failed: %#v", err)
	}
}

func (w *lifeWorld) mergeByOffice(source *lifeNumber) {
	target := w.drawTarget(source)
	resp := w.office("merge", mergeArgs(source.number, target.number))
	if w.isDead(source) != w.isDead(target) {
		w.expect(resp, 422)
		return
	}
	w.expect(resp, 200)
	w.merge(source, target, true)
}

// office returns the final response of a back-office operation, which on a slow machine can outlast its request.
func (w *lifeWorld) office(operation string, parameters ...string) *httptest.ResponseRecorder {
	resp := w.spine.office(operation, parameters...)
	if resp.Code == 202 {
		return w.finishOperation(resp)
	}
	return resp
}

func (w *lifeWorld) unmergeByOffice(n *lifeNumber) {
	w.expect(w.office("unmerge", numberArg("patient", n.number)), 200)
	n.security, n.separated, n.into.separated = n.survivor().security, true, true
	n.into, n.byOffice = nil, false
}

// reload loads the number's first line again. That undoes a merge by a load, and nothing else.
func (w *lifeWorld) reload(n *lifeNumber) {
	if n.byOffice || n.successor != nil {
		if w.tryLoad(n, "", "") == nil {
			w.t.Error("a load overrode the back office")
		}
		return
	}
	w.mustLoad(n, "", "")
	n.into = nil
}

func (w *lifeWorld) registerDeath(n *lifeNumber) {
	n.dead, n.registration = true, w.tick()
	w.expect(w.register(n.registration, "", lifeDeathDate, n.details), 201)
}

func (w *lifeWorld) cancelDeath(n *lifeNumber) {
	w.expect(w.register(n.registration, "cancelled", lifeDeathDate, n.details), 200, "status", "cancelled")
	n.dead, n.registration = false, 0
}

func (w *lifeWorld) loadDeath(n *lifeNumber) {
	w.mustLoad(n, `,"deceasedDateTime":"`+lifeDeathDate+`"`, "")
	n.dead = true
}

func (w *lifeWorld) withdrawDeath(n *lifeNumber) {
	w.mustLoad(n, `,"deceasedBoolean":false`, "")
	n.dead = false
}

func (w *lifeWorld) restrict(n *lifeNumber, level string) {
	w.expect(w.office("restrict", numberArg("patient", n.number), codeArg("confidentiality", level)), 200)
	for _, own := range w.numbersOf(n) {
		own.security = level
	}
}

func (w *lifeWorld) invalidate(n *lifeNumber) {
	w.expect(w.office("invalidate", numberArg("patient", n.number)), 200)
	n.invalid = true
}

// giveNewIdentity also checks that the former identity is hidden before the review, and then completes the review.
func (w *lifeWorld) giveNewIdentity(n *lifeNumber) {
	d := w.drawDetails(w.rng).with("birth", n.survivor().birth)
	resp := w.office("new-identity", numberArg("patient", n.number), codeArg("cause", "adoption"),
		detailsArg("patient-details", fmt.Sprintf(`"name":[{"use":"usual","family":%q,"given":[%q]}],
			"address":[{"use":"home","line":["2 Dean Lane","Halifax"],"postalCode":%q}]`, d.family, d.given, d.postcode)))
	next := w.add(d.with("number", w.expect(resp, 200).Get(newPath).Str))
	w.story[len(w.story)-1] += " becomes " + next.number
	w.replaceIdentity(n.survivor(), next, w.kinds)
	w.checkViews(next)
	w.review(next)
	w.checkTraces(next)
	w.checkExport()
}

// review releases what a new identity withheld, after removing the former identity from it.
func (w *lifeWorld) review(n *lifeNumber) {
	patient := numberArg("patient", n.number)
	for {
		var items []string
		for _, p := range w.expect(w.office("review-list", patient), 200).Get(`parameter.#(name=="withheld")#`).Array() {
			items = append(items, w.decide(p))
		}
		if len(items) == 0 {
			return
		}
		w.expect(w.office("review", append(items, patient)...), 200)
	}
}

func (w *lifeWorld) decide(item gjson.Result) string {
	reference, found := item.Get(`part.#(name=="reference").valueString`).Str, w.mentions(item.Raw)
	switch {
	case len(found.identities) == 0:
		return itemArg(reference, "release")
	case !item.Get(`part.#(name=="text")`).Exists():
		return itemArg(reference, "withhold")
	}
	text := "Seen"
	for r := range found.records {
		text += " " + r.mark()
	}
	return itemArg(reference, "release", `{"name":"text","valueString":`+strconv.Quote(text+" today")+`}`)
}
