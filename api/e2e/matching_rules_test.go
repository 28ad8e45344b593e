package e2e

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/clustertest"
)

// Relatives and namesakes that are easily confused.
var (
	twinIris     = details{nth(30), "Sowden", "Iris", "female", "1944-09-17", "BD2 3AA"}
	twinOlive    = details{nth(31), "Sowden", "Olive", "female", "1944-09-17", "BD2 3AA"}
	twinMia      = details{nth(32), "Thorne", "Mia", "female", "1990-03-04", "LS7 2AA"}
	twinMya      = details{nth(33), "Thorne", "Mya", "female", "1990-03-04", "LS7 2AA"}
	wifeFrances  = details{nth(34), "Garside", "Frances", "female", "1938-03-20", "OL4 1AA"}
	husbandFrank = details{nth(35), "Garside", "Francis", "male", "1938-03-12", "OL4 1AA"}
	fatherJohn   = details{nth(36), "Naylor", "John Paul", "male", "1940-06-02", "WF1 1AA"}
	sonJohn      = details{nth(37), "Naylor", "John", "male", "1968-06-02", "WF1 1AA"}
	hiddenMabel  = details{nth(38), "Tarn", "Mabel", "female", "1936-07-21", "TR1 1AA"}
	// oldWinifred is a superseded record of winifred, with a name and a postcode that the surviving record lacks.
	oldWinifred = details{nth(39), "Clegg", "Freda", "female", "1938-04-09", "S1 1AA"}
)

func (s *spine) loadRelatives() {
	s.load(winifred.line("U", "", `"history":{"name":[{"family":"Thwaite","given":["Wendy"]}],"address":[{"postalCode":"YO1 7HH"}]}`),
		oldWinifred.line("U", "", `"supersededBy":"`+winifred.number+`"`), george.plain(), georgeII.plain(), harold.plain(),
		twinIris.plain(), twinOlive.plain(), twinMia.plain(), twinMya.plain(), wifeFrances.plain(), husbandFrank.plain(),
		fatherJohn.plain(), sonJohn.plain(), hiddenMabel.line("R", "", ""))
}

// with returns the details with some fields replaced. Field names and values alternate.
func (d details) with(changes ...string) details {
	fields := map[string]*string{"number": &d.number, "family": &d.family, "given": &d.given, "gender": &d.gender, "birth": &d.birth, "postcode": &d.postcode}
	for i := 0; i < len(changes); i += 2 {
		*fields[changes[i]] = changes[i+1]
	}
	return d
}

func TestContradictingDetailsOutweighANumber(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		nearTwin := details{nth(40), "Ormerod", "Harrold", "male", "1944-03-15", "M9 9AA"}
		s.loadRelatives()
		s.load(nearTwin.plain())
		m := matching.Matcher{Store: s.env().Store, Index: demographics.Index{}}
		const elsewhere = "N1 1AA"
		w, unknown := winifred, nth(99)
		for _, c := range []struct {
			name   string
			sent   details
			want   string // outcome and step
			person details
		}{
			{"a twin's number", twinOlive.with("number", twinIris.number), "matched 3", twinOlive},
			{"the number of a twin, for one without a record", twinIris.with("given", "Doris"), "none 4", details{}},
			{"a contradicting name and no other step", details{number: w.number, given: "Doris", birth: w.birth}, "none 1", details{}},
			{"the widow's number", husbandFrank.with("number", wifeFrances.number), "matched 3", husbandFrank},
			{"another gender with an equal birth date", w.with("gender", "male"), "matched 1", w},
			{"no gender with a different birth date", w.with("gender", "", "birth", "1938-04-19"), "matched 1", w},
			{"a given name that sounds alike", w.with("given", "Winnifrid"), "matched 1", w},
			{"a given name one letter off", w.with("given", "Binifred"), "matched 1", w},
			{"a middle name", w.with("given", "May"), "matched 1", w},
			{"a former given name", w.with("given", "Wendy"), "matched 1", w},
			{"the given name of a superseded record", w.with("given", "Freda"), "matched 1", w},
			{"only the first given name counts", w.with("given", "Doris May", "postcode", elsewhere), "none 4", details{}},
			{"a new family name", w.with("family", "Remarried", "postcode", elsewhere), "matched 1", w},

			{"an unknown number and the right postcode", w.with("number", unknown, "given", "Winifred"), "matched 3", w},
			{"an unknown number and no postcode", w.with("number", unknown, "given", "Winifred", "postcode", ""), "matched 3", w},
			{"an unknown number and another postcode", w.with("number", unknown, "postcode", elsewhere), "none 4", details{}},
			{"another person's number and another postcode", w.with("number", george.number, "postcode", elsewhere), "none 4", details{}},
			{"an unknown number, a typo and a former postcode", w.with("number", unknown, "family", "Arkright", "postcode", "YO1 7HH"), "matched 4", w},
			{"no number and another postcode", w.with("number", "", "postcode", elsewhere), "matched 4", w},
			{"a typo in the family name and another postcode", w.with("number", "", "family", "Arkright", "postcode", elsewhere), "none 4", details{}},
			{"a typo in the given name and another postcode", w.with("number", "", "given", "Winnifred", "postcode", elsewhere), "none 4", details{}},
			{"a typo and no postcode", w.with("number", "", "family", "Arkright", "postcode", ""), "matched 4", w},
			{"a typo and the postcode of a superseded record", w.with("number", "", "family", "Arkright", "postcode", oldWinifred.postcode), "matched 4", w},
			{"an excluded namesake is not the second best", georgeII.with("number", "", "family", "Pickels"), "matched 4", georgeII},
			{"an excluded near namesake is not the second best", harold.with("number", "", "postcode", elsewhere), "matched 4", harold},
			{"a restricted person's postcode counts as not sent", hiddenMabel.with("number", unknown, "given", "Mable", "postcode", elsewhere), "matched 4", hiddenMabel},
			{"nor does it support a resemblance", hiddenMabel.with("number", "", "family", "Tarne"), "none 4", details{}},
		} {
			d := c.sent
			got, err := m.Match(t.Context(), matching.Details{Number: fhir.Number(d.number), Names: []matching.Name{{Family: d.family, Given: d.given}},
				Gender: d.gender, Birth: d.birth, Postcode: d.postcode})
			if err != nil || fmt.Sprint(got.Outcome, " ", got.Step) != c.want || string(got.Person.Number) != c.person.number {
				t.Errorf("%s: %s %d %s, %v; want %s %s", c.name, got.Outcome, got.Step, got.Person.Number, err, c.want, c.person.number)
			}
		}
	})
}

func TestSubmittedDetailsOutweighANumber(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.loadRelatives()
		s.openSubmissions()
		line := func(id, number, reference, patient string) string {
			return fmt.Sprintf(`{"resourceType":"Encounter","identifier":[{"value":%q}],%s,"subject":{%s"identifier":{"value":%q}},`+
				`"contained":[{"resourceType":"Patient","id":"p",%s}]}`+"\n", id, finishedEncounter, reference, number, patient)
		}
		const linked, olive = `"reference":"#p",`, `"name":[{"family":"Sowden","given":["Olive"]}],"gender":"female"`
		const born = `,"birthDate":"1944-09-17"`
		s.submit("CLINIC", "l1", strings.Join([]string{
			line("swapped", twinIris.number, linked, olive+born),
			line("unlinked", twinIris.number, "", olive+born),
			line("undated", twinOlive.number, linked, olive),
			line("other-name", twinIris.number, linked, olive),
			line("other-gender", twinIris.number, linked, `"gender":"male"`),
		}, ""))
		if got := s.submissionReport("l1"); got != "[5,3,0,0,0,0,2,[1,2,0]] 4:none 5:none" {
			t.Error(got)
		}
		if got := fmt.Sprint(s.activities(twinIris.number), s.activities(twinOlive.number)); got != "[] [swapped undated unlinked]" {
			t.Error(got)
		}
	})
}

const finishedEncounter = `"status":"finished","class":{"code":"AMB"}`

// openSubmissions registers the mailboxes of submissions and of CLINIC.
func (s *spine) openSubmissions() {
	for _, id := range []string{"X26HC038", "CLINIC"} {
		s.change(string(mailboxes.RegistrySubject(id)), txn.Rule("", func(tx *txn.Tx) error {
			return mailboxes.Register(tx, mailboxes.Mailbox{ID: id, ODS: "RR8", Password: "password", SharedKey: "key", Service: id != "CLINIC"})
		}))
	}
}
