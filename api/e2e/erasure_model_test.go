package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"vertebra/api/fhir"
	"vertebra/api/services/preferences"
	"vertebra/cluster/backup"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// modelNumber is what the model expects under one NHS number.
type modelNumber struct {
	family, into           string
	erased, optedOut, held bool
	doses                  []string
	// sharesOptOut means that a change since the backup has extended another number's opt-out to this one.
	sharesOptOut bool
	// retry repeats the request that created the patient, and returns its status.
	retry func() int
}

// recipient is a client of incremental exports.
type recipient struct {
	holds map[string]string
	since string
}

// erasureModel draws operations, and applies each to a cluster and to its own account of the patients.
type erasureModel struct {
	*erasureRig
	test  *testing.T
	order []string
	state map[string]modelNumber
	// saved is the state at the backup with the ID backupID, in the archive at location.
	saved              map[string]modelNumber
	location, backupID string
	// exact continues from the time of its last export, and plain from a second later.
	exact, plain recipient
}

// TestErasuresAgainstAModel checks, whatever the order of the operations, that no erased person is served, that no
// other patient loses a record, and that no opt-out ends by itself.
func TestErasuresAgainstAModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.Size(1, 8)) {
		clustertest.RunSimulated(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &erasureModel{erasureRig: newErasureRig(t, 1), test: t, state: map[string]modelNumber{}}
			m.rng = rand.New(rand.NewPCG(seed, 93))
			for _, family := range strings.Fields("Lumb Feather Ogden Whiteley Quincey Rahman Sykes Tordoff Nowak Bairstow") {
				m.create(family)
			}
			for _, n := range m.order[:5] {
				m.vaccinateNumber(n)
				m.mergeNumber(n)
			}
			m.begin()
			operations := map[string]func(n string){
				"merge": m.mergeNumber, "unmerge": m.unmergeNumber, "vaccinate": m.vaccinateNumber,
				"opt out": m.optOutNumber, "hold or release": m.toggleHold, "erase": m.eraseNumber,
				"unmerge and erase the other": m.correctAndErase,
				"collect":                     func(string) { m.collectGarbage() },
				"export":                      func(string) { m.export() },
				"back up":                     func(string) { m.backUp() },
				"restore":                     func(string) { m.restoreSaved() },
			}
			names := slices.Sorted(maps.Keys(operations))
			for range testenv.Size(2, 4) {
				m.rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
				for _, name := range names {
					n := m.pick(func(s modelNumber) bool { return !strings.HasPrefix(name, "unmerge") || s.into != "" })
					if n == "" {
						continue
					}
					t.Log(name, m.state[n].family)
					operations[name](n)
					m.check()
				}
			}
			m.collectGarbage()
			m.export()
		})
	}
}

// pick returns a random number that has not been erased and is wanted, or "".
func (m *erasureModel) pick(wanted func(modelNumber) bool) string {
	for _, i := range m.rng.Perm(len(m.order)) {
		if s := m.state[m.order[i]]; !s.erased && wanted(s) {
			return m.order[i]
		}
	}
	return ""
}

func (m *erasureModel) survivorOf(n string) string {
	for m.state[n].into != "" {
		n = m.state[n].into
	}
	return n
}

// patient returns all numbers of n's patient, and the sum of their states.
func (m *erasureModel) patient(n string) (numbers []string, sum modelNumber) {
	for _, other := range m.order {
		if m.survivorOf(other) == m.survivorOf(n) {
			s := m.state[other]
			numbers = append(numbers, other)
			sum.optedOut, sum.held = sum.optedOut || s.optedOut, sum.held || s.held
			sum.doses = append(sum.doses, s.doses...)
		}
	}
	return numbers, sum
}

func (m *erasureModel) set(change func(*modelNumber), numbers ...string) {
	for _, n := range numbers {
		s := m.state[n]
		change(&s)
		m.state[n] = s
	}
}

func (m *erasureModel) create(family string) {
	a, request := arrival{given: "Ada", family: family}, uuid.NewString()
	n := m.arrive(a, "", request, 201)
	m.order = append(m.order, n)
	m.state[n] = modelNumber{family: family, retry: func() int {
		path, body := a.request()
		return m.ask("user:clinician", "POST", path, body, "X-Request-ID", request).Code
	}}
}

func (m *erasureModel) mergeNumber(n string) {
	source := m.survivorOf(n)
	target := m.pick(func(s modelNumber) bool { return s.into == "" && s.family != m.state[source].family })
	if target == "" {
		return
	}
	m.expect(m.office("merge", mergeArgs(source, target)), 200)
	m.set(func(s *modelNumber) { s.into = target }, source)
	numbers, sum := m.patient(target)
	m.set(func(s *modelNumber) { s.held = sum.held }, numbers...)
	m.shareOptOut(target)
}

// shareOptOut waits until the archive has the opt-out of n's patient, if there is one, for all of their numbers.
func (m *erasureModel) shareOptOut(n string) {
	if numbers, sum := m.patient(n); sum.optedOut {
		m.set(func(s *modelNumber) { s.sharesOptOut = true }, numbers...)
	}
	clustertest.Pause(m.t, 3*time.Second)
}

func (m *erasureModel) unmergeNumber(n string) {
	m.expect(m.office("unmerge", numberArg("patient", n)), 200)
	m.set(func(s *modelNumber) { s.into = "" }, n)
}

func (m *erasureModel) correctAndErase(n string) {
	other := m.state[n].into
	m.unmergeNumber(n)
	m.eraseNumber(other)
}

func (m *erasureModel) vaccinateNumber(n string) {
	n = m.survivorOf(n)
	at, _ := m.vaccinate(n, "AB12", "39114911000001105", "2026-11-19")
	m.set(func(s *modelNumber) { s.doses = append(slices.Clip(s.doses), path.Base(at)) }, n)
}

// optOutNumber also gives a merged patient an order of changes under each number.
func (m *erasureModel) optOutNumber(n string) {
	if _, sum := m.patient(n); !sum.optedOut {
		m.expect(m.send("user:ndop", "POST", optOut, consentOf(n, "active")), 201)
		m.set(func(s *modelNumber) { s.optedOut = true }, n)
		m.shareOptOut(n)
	}
}

func (m *erasureModel) toggleHold(n string) {
	numbers, sum := m.patient(n)
	m.expect(m.hold(map[bool]string{false: "holds", true: "holds/release"}[sum.held], n), 200)
	m.set(func(s *modelNumber) { s.held = !sum.held }, numbers...)
}

func (m *erasureModel) eraseNumber(n string) {
	numbers, sum := m.patient(n)
	if sum.held {
		m.expect(m.erase(n, m.erasureCode(n)), 409)
		return
	}
	m.mustErase(n)
	m.set(func(s *modelNumber) { s.erased, s.into = true, "" }, numbers...)
}

// begin gives a new cluster its archive and its first exports.
func (m *erasureModel) begin() {
	m.location = m.test.TempDir()
	m.exact, m.plain = recipient{holds: map[string]string{}}, recipient{holds: map[string]string{}}
	m.export()
	m.backUp()
}

func (m *erasureModel) backUp() {
	m.backupID = clustertest.TakeBackup(m.t, m.Node.Node, backup.Job{Archive: m.location}).ID
	m.set(func(s *modelNumber) { s.sharesOptOut = false }, m.order...)
	m.saved = maps.Clone(m.state)
}

// restoreSaved returns to the backup, except for erasures, opt-outs, holds and unmerges.
func (m *erasureModel) restoreSaved() {
	m.restore(m.test, m.location, m.backupID)
	for n, then := range m.saved {
		m.set(func(s *modelNumber) {
			s.doses, s.held = then.doses, s.held || then.held
			if s.into != then.into {
				s.into = ""
			}
			if s.sharesOptOut && s.into == "" {
				s.optedOut = true
			}
		}, n)
	}
	m.check()
	m.begin()
}

// export brings both recipients up to date. Each must then hold exactly the resources of the remaining patients.
func (m *erasureModel) export() {
	var want []string
	for n, s := range m.state {
		if !s.erased && s.into == "" {
			want = append(want, "Patient/"+n)
		}
		for i := 0; i < len(s.doses) && !s.erased; i++ {
			want = append(want, "Immunization/"+s.doses[i])
		}
	}
	slices.Sort(want)
	for _, r := range []*recipient{&m.exact, &m.plain} {
		increment := m.extract("app:bulk", "/$export?_type=Patient,Immunization"+r.since)
		for _, n := range sortedAt(increment.deleted, "entry.0.request.url") {
			if m.state[n].erased && r.holds["Patient/"+n] == "" {
				m.t.Errorf("a recipient learns of the erasure of %s, whom it does not hold", m.state[n].family)
			}
		}
		if got := slices.Sorted(maps.Keys(increment.applyTo(r.holds))); !slices.Equal(got, want) {
			m.t.Errorf("after %q a recipient holds\n%q, want\n%q", r.since, got, want)
		}
		r.since = increment.since()
	}
	clustertest.Pause(m.t, 3*time.Second)
	m.plain.since = "&_since=" + m.Now().Add(-time.Second).Format(time.RFC3339)
}

func (m *erasureModel) check() {
	for _, n := range m.order {
		s := m.state[n]
		_, sum := m.patient(n)
		out, err := preferences.AllOptedOut(m.t.Context(), m.env(), m.Now(), []fhir.Number{fhir.Number(n)})
		if err != nil || out[0] != (sum.optedOut || s.erased) {
			m.t.Errorf("%s counts as opted out: %v, %v", s.family, out, err)
		}
		doses := m.ask("app:imms", "GET", byPerson+n, "").Body.String()
		for _, id := range sum.doses {
			if strings.Contains(doses, id) == s.erased {
				m.t.Errorf("%s is erased: %t, and has the vaccinations %s", s.family, s.erased, doses)
			}
		}
		if s.erased {
			m.checkGone(n)
		} else {
			m.expect(m.readPatient(n), 200, "name.0.family", m.state[m.survivorOf(n)].family)
		}
	}
	if m.t.Failed() {
		m.t.FailNow()
	}
}

func (m *erasureModel) checkGone(n string) {
	m.expect(m.readPatient(n), 404)
	if status := m.state[n].retry(); status != 404 {
		m.t.Errorf("the retried creation of %s has status %d", m.state[n].family, status)
	}
	for _, table := range []record.Table{record.ChangeOrders, record.Claims, record.Preferences, record.LegalHolds} {
		if m.version(n, table) != 0 {
			m.t.Errorf("%s still has a record in table %d", m.state[n].family, table)
		}
	}
}
