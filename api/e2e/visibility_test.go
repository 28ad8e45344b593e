package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/visibility"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// observer is a group of callers with the data that they must not learn. The test states this itself and does not derive
// it from the rules, so a rule that discloses too much fails.
type observer struct {
	name   string
	hidden secretClass
	// observe makes the callers' requests. guesses are the secrets that they try to confirm.
	observe func(o *observation, guesses []secret)
}

// otherClinician sees all pointers, and has written none of the records. A writer gets its own texts back.
const otherOrganisation, otherClinician = "D82001", "user:clinician:D82001"

const alwaysHidden = secretPlace | secretIdentity

var observers = []observer{
	{"a clinician who sees all pointers", alwaysHidden | secretEndedReferral, func(o *observation, guesses []secret) {
		o.readDirectly()
		for _, p := range secretPatients {
			o.searchProxyRoles("user:clinician", p.number())
		}
		o.searchPatients(guesses)
		o.searchRecords(otherClinician, guesses)
	}},
	{"a clinician who sees no pointers to referrals", alwaysHidden | secretEndedReferral | secretOpenReferral, func(o *observation, guesses []secret) {
		o.searchRecords("user:clinician:B85001", guesses)
		o.searchRecords("user:clinician:C81001", guesses)
		o.readWholeRecords("user:clinician:B85001", "user:clinician:C81001")
	}},
	{"a proxy", alwaysHidden | secretPharmacy, func(o *observation, _ []secret) { o.actAsProxy(secretCarer()) }},
	{"a revoked proxy", ^secretClass(0), func(o *observation, _ []secret) { o.actAsProxy(secretFormerCarer()) }},
	{"a clinician who reads whole records", alwaysHidden | secretPharmacy | secretEndedReferral, func(o *observation, _ []secret) {
		o.readWholeRecords(otherClinician)
	}},
	{"patients who read their whole records", alwaysHidden | secretPharmacy, func(o *observation, _ []secret) {
		for _, p := range secretPatients {
			o.readWholeRecords("patient-access:" + p.number())
		}
	}},
	{"an identified export", alwaysHidden | secretPharmacy, (*observation).exportIdentified},
	{"a pseudonymised export", alwaysHidden | secretPharmacy | secretPersonal | secretEndedReferral | secretOpenReferral,
		(*observation).exportPseudonymised},
	{"a recall", ^secretClass(0) &^ secretPersonal, (*observation).recallProducts},
}

// TestVisibility checks non-interference: if two worlds differ only in data that is hidden from a caller, every request of
// that caller gets the same response in both. The requests try to confirm the secrets of the first world.
//
// The one exception is built into the worlds: a very restricted patient has the same family name and birth date in both,
// because a search by these two is meant to find the NHS number.
func TestVisibility(t *testing.T) {
	t.Parallel()
	seeds := uint64(1)
	if testenv.Long() {
		seeds = 20
	}
	for seed := range seeds {
		clustertest.RunSimulated(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := newSpine(t)
			first := newSecretWorld(t, s, seed, 0)
			shown := map[visibility.Path]string{}
			var observed []*observation
			for _, who := range observers {
				observed = append(observed, observe(first, who, first.secrets, shown))
			}
			checkCoverage(t, shown)
			for i, who := range observers {
				second := observe(newSecretWorld(t, s, seed, who.hidden), who, first.secrets, map[visibility.Path]string{})
				differences := 0
				for _, request := range slices.Sorted(maps.Keys(second.responses)) {
					if a, b := observed[i].responses[request], second.responses[request]; a != b && differences < 3 {
						differences++
						t.Errorf("%s: %.300s depends on hidden data:\n%s", who.name, request, differingLines(a, b))
					}
				}
			}
		})
	}
}

// checkCoverage fails unless every declared type has a fixture, and has appeared on every path that its rule allows.
// Otherwise two worlds could agree only because the test never saw the type.
func checkCoverage(t *testing.T, shown map[visibility.Path]string) {
	t.Helper()
	if declared, stored := visibilityPolicy().Types(), slices.Sorted(maps.Keys(secretFixtures)); !slices.Equal(declared, stored) {
		t.Errorf("the types with a visibility rule are %v, but secretFixtures has %v", declared, stored)
	}
	for _, resourceType := range visibilityPolicy().Types() {
		named := `"resourceType":"` + resourceType + `"`
		for path, evidence := range map[visibility.Path]string{
			visibility.Read: "read " + resourceType + ";", visibility.RecordSearch: named, visibility.Export: named + `,"id"`,
			visibility.WholeRecord:         `"resource":{` + named,
			visibility.PseudonymisedExport: named, visibility.Recall: `"lot":"LOT` + resourceType + `"`,
		} {
			if visibilityPolicy().Rule(resourceType).Unrestricted&path != 0 && !strings.Contains(shown[path], evidence) {
				t.Errorf("path %d never showed a %s", path, resourceType)
			}
		}
	}
}

// observation collects the responses that an observer gets in one world.
type observation struct {
	*secretWorld
	responses map[string]string
	// shown collects the responses of each path, for checkCoverage.
	shown map[visibility.Path]string
}

func observe(w *secretWorld, who observer, secrets []secret, shown map[visibility.Path]string) *observation {
	o := &observation{w, map[string]string{}, shown}
	who.observe(o, slices.DeleteFunc(slices.Clone(secrets), func(s secret) bool { return s.class&who.hidden == 0 }))
	return o
}

// volatile matches the ids, pseudonyms and clock readings that differ between any two worlds.
var volatile = regexp.MustCompile(`[0-9a-fA-F]{8}(-?[0-9a-fA-F]{4}){3}-?[0-9a-fA-F]{12}|20(2[6-9]|[3-9]\d)-\d\d-\d\d(T[\d:.]+(Z|[+-]\d\d:\d\d))?|` +
	`pseudonym:dars-0001","value":"[^"]*`)

// record keeps a response. It ignores the order of objects, which may follow random ids.
func (o *observation) record(request, response string) {
	parts := strings.Split(volatile.ReplaceAllString(response, "*"), "{")
	for i := range parts {
		parts[i] = strings.TrimRight(parts[i], "}],\n")
	}
	slices.Sort(parts)
	o.responses[request] = strings.Join(parts, "\n")
}

func (o *observation) get(as, path string, headers ...string) (status int, body string) {
	w := o.ask(as, "GET", path, "", headers...)
	if w.Code >= 500 {
		o.t.Errorf("%s: status %d: %s", path, w.Code, w.Body)
	}
	o.record(as+" "+path, fmt.Sprint(w.Code, " ", w.Body))
	return w.Code, w.Body.String()
}

// differingLines lists the lines that only one of two recorded responses has.
func differingLines(a, b string) string {
	only := func(a, b string) []string {
		others := strings.Split(b, "\n")
		return slices.DeleteFunc(strings.Split(a, "\n"), func(line string) bool { return slices.Contains(others, line) })
	}
	return fmt.Sprintf("first world:  %.600s\nsecond world: %.600s", strings.Join(only(a, b), " | "), strings.Join(only(b, a), " | "))
}

func (o *observation) readDirectly() {
	for resourceType, reads := range o.reads {
		as := map[string]string{"Immunization": "app:imms-flu", "Consent": "user:ndop", "QuestionnaireResponse": "app:proxies",
			"Task": "user:clinician"}[resourceType]
		for i, read := range reads {
			w := o.ask(cmp.Or(as, otherClinician), "GET", read.path, "", read.headers...)
			o.record(fmt.Sprint("read of ", resourceType, " ", i), fmt.Sprint(w.Code, " ", w.Body))
			if w.Code == 200 {
				o.shown[visibility.Read] += "read " + resourceType + ";"
			}
		}
	}
}

// searchPatients adds each guess that is named after a search parameter to searches of every kind.
func (o *observation) searchPatients(guesses []secret) {
	parameters := strings.Fields("family given gender death-date phone email address-postalcode address-postcode general-practitioner managing-organization")
	for _, guess := range guesses {
		if !slices.Contains(parameters, guess.name) {
			continue
		}
		family := guess.patient.family
		for _, kind := range []string{
			"", "_history=true", "_exact-match=true", "_fuzzy-match=true&given=Ann", "_fuzzy-match=true&given=Ann&_exact-match=true",
			"family=" + family[:3] + "*", "birthdate=ge1984-01-01", "birthdate=ge1984-01-01&_fuzzy-match=true&given=Ann",
		} {
			query := url.Values{"family": {family}, "birthdate": {secretBirthDate}}
			more, _ := url.ParseQuery(kind)
			maps.Copy(query, more)
			query.Set(guess.name, guess.value)
			if guess.name == "email" {
				query.Set("email", strings.Replace(guess.value, ".", "@", 1))
			}
			for _, as := range []string{"user:clinician", "app"} {
				if status, body := o.get(as, pds+"/Patient?"+query.Encode()); status != 200 {
					o.t.Errorf("%s: status %d: %s", query.Encode(), status, body)
				}
			}
		}
	}
}

func (o *observation) searchRecords(as string, guesses []secret) {
	for _, p := range secretPatients {
		_, body := o.get(as, recordSearchPath+p.number()+"?_content="+secretMarker)
		o.shown[visibility.RecordSearch] += body
	}
	for _, guess := range guesses {
		o.get(as, recordSearchPath+guess.patient.number()+"?_content="+url.QueryEscape(guess.value))
	}
}

// readWholeRecords requests each patient's record, summary and certificates, also under the merged number and as of a
// past time.
func (o *observation) readWholeRecords(callers ...string) {
	past := "?_at=" + o.Now().UTC().Format(time.RFC3339Nano)
	for _, as := range callers {
		for _, p := range secretPatients {
			own, merged := p.number(), citizenNumber(10+p.index)
			for i, target := range []string{own + "/$everything", merged + "/$everything", own + "/$everything" + past,
				own + "/$summary", own + "/$summary" + past} {
				w := o.ask(as, "GET", recordPath+target, "")
				if w.Code != 200 && w.Code != 403 && (w.Code != 404 || p.security != "V") {
					o.t.Errorf("%s as %s: status %d: %s", target, as, w.Code, w.Body)
				}
				o.record(fmt.Sprint(as, " whole record of ", p.security, i), fmt.Sprint(w.Code, " ", w.Body))
				o.shown[visibility.WholeRecord] += w.Body.String()
			}
			w := o.ask(as, "POST", recordPath+own+"/$health-cards-issue", cardRequest)
			o.record(as+" cards of "+p.security, fmt.Sprint(w.Code, cardContents(o.t, w.Body.String())))
		}
	}
}

func (o *observation) recallProducts(guesses []secret) {
	for _, resourceType := range visibilityPolicy().Types() {
		_, body := o.get("app:recall", recallPath+"?lot=LOT"+resourceType)
		o.shown[visibility.Recall] += body
	}
	for _, guess := range guesses {
		for _, parameter := range []string{"lot", "medicine"} {
			o.get("app:recall", recallPath+"?"+parameter+"="+url.QueryEscape(guess.value))
		}
	}
}

// export runs an export, checks that it is valid FHIR, and returns its lines. A rejection is recorded like any response.
func (o *observation) export(as, request, path string) (lines string) {
	w := o.ask(as, "GET", bulkBase+path, "")
	if w.Code != 202 {
		o.record(request, w.Body.String())
		if w.Code != 403 {
			o.t.Errorf("%s: status %d: %s", request, w.Code, w.Body)
		}
		return ""
	}
	for _, line := range o.awaitJob(as, w.Header().Get("Content-Location")).output {
		if err := validate.JSON(schema.R4, []byte(line.Raw)); err != nil {
			o.t.Errorf("%s exports invalid FHIR: %v: %s", request, err, line.Raw)
		}
		lines += line.Raw + "\n"
	}
	o.record(request, lines)
	return lines
}

// filterBy tries the filters as the _typeFilter of one export, and as the member-exclude of groups.
func (o *observation) filterBy(as, purpose string, filters []string) {
	query, types := url.Values{"_typeFilter": filters}, []string{}
	for _, filter := range filters {
		resourceType, _, _ := strings.Cut(filter, "?")
		types = append(types, resourceType)
	}
	o.export(as, fmt.Sprint("_typeFilter ", filters), "/$export?_type="+strings.Join(types, ",")+"&"+query.Encode()+purpose)
	for some := range slices.Chunk(filters, 10) {
		group := []string{"Patient?gender=female"}
		for _, filter := range some {
			group = append(group, "-"+filter)
		}
		o.export(as, fmt.Sprint("group without ", some), o.group(as, uuid.NewString(), group...)+"/$export?_type=Patient"+purpose)
	}
}

// valuesOf joins the guesses with the given names, or all guesses, for a filter that matches any of them.
func valuesOf(guesses []secret, names ...string) string {
	var values []string
	for _, guess := range guesses {
		if names == nil || slices.Contains(names, guess.name) {
			values = append(values, guess.value)
		}
	}
	return strings.Join(values, ",")
}

func (o *observation) exportIdentified(guesses []secret) {
	o.shown[visibility.Export] += o.export("app:bulk", "export", "/$export")
	o.export("app:bulk", "subset", "/$export?_elements=id")
	filters := []string{"Patient?address-postalcode=" + valuesOf(guesses, "address-postalcode", "address-postcode"),
		"Patient?general-practitioner=" + valuesOf(guesses, "general-practitioner")}
	for _, resourceType := range visibilityPolicy().Types() {
		if visibilityPolicy().Rule(resourceType).Unrestricted&visibility.Export != 0 {
			filters = append(filters, resourceType+"?_content="+valuesOf(slices.DeleteFunc(slices.Clone(guesses),
				func(s secret) bool { return s.patient.security != "R" })))
		}
	}
	o.filterBy("app:bulk", "", filters)
}

func (o *observation) exportPseudonymised(guesses []secret) {
	const as, purpose = "app:bulk-dars", "&_purpose=research"
	o.shown[visibility.PseudonymisedExport] += o.export(as, "export", "/$export?"+purpose)
	guesses = slices.DeleteFunc(guesses, func(s secret) bool { return s.patient.security != "U" })
	district, _, _ := strings.Cut(valuesOf(guesses, "address-postcode"), " ")
	filters := []string{"Patient?address-postalcode=" + district}
	for _, resourceType := range []string{"Encounter", "Procedure", "Condition", "Observation"} {
		filters = append(filters, resourceType+"?code="+valuesOf(guesses, "local code"))
	}
	o.filterBy(as, purpose, filters)
	for _, name := range []string{"birthdate", "general-practitioner", "address-postalcode"} {
		o.filterBy(as, purpose, []string{"Patient?" + name + "=" + valuesOf(guesses, name)})
	}
	o.filterBy(as, purpose, []string{"Observation?_content=" + valuesOf(guesses, "unit")})
}
