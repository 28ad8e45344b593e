package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode"

	"vertebra/api/framework/service"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// TestLifeEventsAgainstAModel draws life events between writes of every declared kind of record. After each event it
// compares what the services show with a model, in which a record stays with the NHS number that it was sent for until
// a new identity carries it over.
//
// Every record has a unique mark, and every identity has unique names, so each word of a response has a known owner.
func TestLifeEventsAgainstAModel(t *testing.T) {
	t.Parallel()
	seeds, rounds := uint64(1), 1
	if testenv.Long() {
		seeds, rounds = 12, 4
	}
	var kinds []*lifeKind
	drivers := lifeDrivers()
	for _, declared := range catalogue().Personal() {
		driver, found := drivers[declared.Table]
		if !found {
			t.Fatalf("%s have no entry in lifeDrivers", declared.Description)
		}
		for d := &driver; d != nil; d = d.other {
			kinds = append(kinds, &lifeKind{declared.RecordType, *d})
		}
	}
	for seed := range seeds {
		clustertest.RunSimulated(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newLifeWorld(t, seed, kinds)
			for range rounds {
				w.runRound()
			}
			w.finish()
		})
	}
}

// lifeKind is a declared kind of record with its driver.
type lifeKind struct {
	service.RecordType
	lifeDriver
}

// lifeNumber is the model of one NHS number.
type lifeNumber struct {
	details
	// If set, into is the number that this one was merged into at the time mergedAt.
	into     *lifeNumber
	mergedAt int
	// byOffice means that the back office made the merge, and separated that it has undone one of this number's.
	byOffice, separated bool
	security            string
	// dead means that a death was sent for this number: by a registration, if that is set, and otherwise by a load.
	dead         bool
	registration int
	invalid      bool
	// If set, successor is the new identity that replaced this number.
	successor *lifeNumber
}

func (n *lifeNumber) survivor() *lifeNumber {
	for n.into != nil {
		n = n.into
	}
	return n
}

// precedes reports whether n is a former identity of other, directly or through several changes.
func (n *lifeNumber) precedes(other *lifeNumber) bool {
	return n.successor != nil && (n.successor.survivor() == other.survivor() || n.successor.precedes(other))
}

// joinedAt returns the time since which two numbers have belonged to one patient.
func (n *lifeNumber) joinedAt(other *lifeNumber) (at int) {
	path := func(n *lifeNumber) (all []*lifeNumber) {
		for ; n != nil; n = n.into {
			all = append(all, n)
		}
		return all
	}
	a, b := path(n), path(other)
	for _, step := range slices.Concat(a, b) {
		if slices.Contains(a, step) != slices.Contains(b, step) {
			at = max(at, step.mergedAt)
		}
	}
	return at
}

// lifeRecord is the model of one acknowledged write.
type lifeRecord struct {
	kind  *lifeKind
	under *lifeNumber
	// serial is unique, and at is the time of the write or of the copy.
	serial, at int
	// If set, id finds the record that was written under the number sentFor. A copy has another ID.
	id      string
	sentFor *lifeNumber
	// replaced holds the patient's records of this kind at the time of the write.
	replaced []*lifeRecord
	// ended means that the patient has been dead since the write, and mayEnd that they have had a newer record.
	ended, mayEnd bool
}

func (r *lifeRecord) mark() string { return fmt.Sprintf("mark%04d", r.serial) }

// note returns a free text with the record's mark and the patient's name.
func (r *lifeRecord) note() string { return "Seen " + r.mark() + " with " + r.under.family + " today" }

// lifeModel is the oracle. Its time counts writes and merges.
type lifeModel struct {
	time    int
	numbers []*lifeNumber
	records []*lifeRecord
	// owners maps numbers, names, postcode districts and IDs to their identity, and marks maps marks to their record.
	// The keys are in lower case.
	owners map[string]*lifeNumber
	marks  map[string]*lifeRecord
}

func (m *lifeModel) tick() int {
	m.time++
	return m.time
}

// drawDetails returns details that resemble no others, without an NHS number.
func (m *lifeModel) drawDetails(rng *rand.Rand) details {
	name := func() string {
		var letters []byte
		for range 4 {
			letters = append(letters, "bdfgklmnprstv"[rng.IntN(13)], "aeiou"[rng.IntN(5)])
		}
		return strings.ToUpper(string(letters[:1])) + string(letters[1:])
	}
	i := len(m.numbers) + 1
	return details{"", name(), name(), "female", fmt.Sprintf("19%02d-%02d-14", 30+i, 1+i%12), fmt.Sprintf("HX%d 5ER", i)}
}

func (m *lifeModel) add(d details) *lifeNumber {
	n := &lifeNumber{details: d, security: "U"}
	m.numbers = append(m.numbers, n)
	for _, word := range []string{d.number, d.family, d.given, strings.Fields(d.postcode)[0]} {
		m.owners[strings.ToLower(word)] = n
	}
	return n
}

// numbersOf returns all numbers of n's patient.
func (m *lifeModel) numbersOf(n *lifeNumber) []*lifeNumber {
	return m.numbersWhere(func(other *lifeNumber) bool { return other.survivor() == n.survivor() })
}

func (m *lifeModel) numbersWhere(wanted func(*lifeNumber) bool) []*lifeNumber {
	return slices.DeleteFunc(slices.Clone(m.numbers), func(n *lifeNumber) bool { return !wanted(n) })
}

func (m *lifeModel) isDead(n *lifeNumber) bool {
	return slices.ContainsFunc(m.numbersOf(n), func(n *lifeNumber) bool { return n.dead })
}

func (n *lifeNumber) isValid() bool { return !n.survivor().invalid }

// isVisible reports whether all records of n's patient must be shown.
func (n *lifeNumber) isVisible() bool { return n.isValid() && n.survivor().security == "U" }

// recordsOf returns all records of a kind under the numbers of n's patient.
func (m *lifeModel) recordsOf(kind *lifeKind, n *lifeNumber) (all []*lifeRecord) {
	for _, r := range m.records {
		hidden := kind.Life.Merge == service.MergePrefersSurvivor && r.under.into != nil
		if r.kind == kind && r.under.survivor() == n.survivor() && !hidden {
			all = append(all, r)
		}
	}
	return all
}

// current returns the records of a kind that count for n's patient.
func (m *lifeModel) current(kind *lifeKind, n *lifeNumber) []*lifeRecord {
	without := func(all []*lifeRecord, replaces func(r, old *lifeRecord) bool) []*lifeRecord {
		return slices.DeleteFunc(slices.Clone(all), func(old *lifeRecord) bool {
			return kind.replaces && slices.ContainsFunc(all, func(r *lifeRecord) bool { return r.at > old.at && replaces(r, old) })
		})
	}
	latest := without(m.recordsOf(kind, n), func(r, old *lifeRecord) bool { return r.under == old.under })
	return without(latest, func(r, old *lifeRecord) bool {
		return r.at > r.under.joinedAt(old.under) || kind.remembers && slices.Contains(r.replaced, old)
	})
}

// merge merges one surviving number into another. The source keeps its own confidentiality, for an unmerge by a load.
func (m *lifeModel) merge(source, target *lifeNumber, byOffice bool) {
	source.into, source.mergedAt, source.byOffice = target, m.tick(), byOffice
	target.security = stricterLevel(source.security, target.security)
}

func stricterLevel(a, b string) string {
	const levels = "URV"
	return string(levels[max(strings.Index(levels, a), strings.Index(levels, b))])
}

// replaceIdentity moves the patient of a surviving number to a new one.
func (m *lifeModel) replaceIdentity(former, next *lifeNumber, kinds []*lifeKind) {
	now := m.tick()
	for _, kind := range kinds {
		for _, r := range m.current(kind, former) {
			if kind.Life.NewIdentity == service.NewIdentityCarries {
				r.under, r.at = next, now
			}
		}
	}
	for _, n := range m.numbersOf(former) {
		n.successor = next
	}
	former.invalid, next.security = true, former.security
}

// applyEnds ends the records of dead patients, and notes those that a newer one may end.
func (m *lifeModel) applyEnds() {
	for _, r := range m.records {
		r.ended = r.ended || r.kind.Life.Death == service.DeathEnds && m.isDead(r.under)
		if r.kind.keepsNewest && !r.mayEnd {
			r.mayEnd = slices.ContainsFunc(m.recordsOf(r.kind, r.under), func(newer *lifeRecord) bool { return newer.at > r.at })
		}
	}
}

// lifeMentions is what a text discloses.
type lifeMentions struct {
	// identities maps each identity to one of its words in the text.
	identities map[*lifeNumber]string
	records    map[*lifeRecord]bool
}

func (m *lifeModel) mentions(text string) lifeMentions {
	found := lifeMentions{map[*lifeNumber]string{}, map[*lifeRecord]bool{}}
	text = strings.ReplaceAll(strings.ToLower(text), "%7c", "|")
	for word := range strings.FieldsFuncSeq(text, func(c rune) bool {
		return c != '-' && !unicode.IsLetter(c) && !unicode.IsDigit(c)
	}) {
		if n := m.owners[word]; n != nil {
			found.identities[n] = word
		}
		if r := m.marks[word]; r != nil {
			found.records[r] = true
		}
	}
	return found
}
