package recordview

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/clinical"
	"vertebra/api/web"
)

const summariesPath = "/summary-care-record/FHIR/R4"

// grounds maps each basis for opening a summary that needs permission to the reason recorded in the audit log.
var grounds = map[string]string{
	"agreed":      "record view: the person agreed to the summary being viewed",
	"emergency":   "record view: emergency, the person could not be asked",
	exampleGround: "record view: a synthetic example patient of a sandbox",
}

// exampleGround opens the summary of a sandbox's example, who cannot be asked. No form offers it.
const exampleGround = "example"

// summary holds a person's summary records, newest first. There can be several after a merge.
type summary struct {
	panel[summaryDocument]
	// WholeRecord is the response with every summary that counts. If Partial is set, it failed or withheld them, and only
	// the newest is shown.
	WholeRecord []web.Response
	Partial     bool
	// Exists is set if the patient has a summary. MustAsk is set if the user must give a reason to open it.
	Exists, MustAsk bool
	Allergies       clinical.AllergyList
	// hasMedicines is set if WholeRecord also has all resources of medicineTypes.
	hasMedicines bool
	// Withheld is set if a practice says that it withheld entries.
	Withheld bool
}

// AllCalls returns the responses behind the panel.
func (s summary) AllCalls() []web.Response { return slices.Concat(s.Calls, s.WholeRecord) }

// summaryDocument is one summary record, section by section.
type summaryDocument struct {
	Date     string
	Sections []clinical.Section
	// HidesMedicines is set if a part of a restricted patient's medicines is left out.
	HidesMedicines bool
}

func findSummary(subject string) web.Request {
	return web.Request{Target: summariesPath + "/DocumentReference" + query("patient", subject)}
}

// openSummary handles both forms on the record page: the reason for opening a summary, and the content search.
func (v *view) openSummary(w http.ResponseWriter, r *http.Request, s session, about string) {
	if r.PostFormValue("ground") == "" {
		v.findContent(w, r, s, about)
		return
	}
	about, words, _ := strings.Cut(about, "\n")
	number, _, _ := strings.Cut(about, " ")
	if ground := r.PostFormValue("ground"); grounds[ground] != "" && ground != exampleGround {
		number += " " + ground
	}
	http.Redirect(w, r, s.seal(personPath, number+"\n"+words), http.StatusSeeOther)
}

// readSummary fetches the summary that findSummary located, and then any others that count. The summary service returns
// only the newest, so those come from the whole record.
func readSummary(client web.Client, found web.Response, ground string, restricted bool) (s summary) {
	s.Calls = []web.Response{found}
	references := found.Resources("DocumentReference")
	if s.Exists = len(references) > 0; !s.Exists {
		return s
	}
	if s.MustAsk = needsPermission(references[0]) && ground == ""; s.MustAsk {
		return s
	}
	reason := map[string]string{"Vertebra-Reason": cmp.Or(grounds[ground], client.Header["Vertebra-Reason"])}
	number := found.Get(`entry.#(resource.resourceType=="Patient").resource.identifier.0.value`).Str
	newest := client.Do(web.Request{Header: reason, Target: summariesPath + "/Bundle" + query(
		"composition.identifier", references[0].Get("masterIdentifier.value").Str,
		"composition.subject:Patient.identifier", numberSystem+number)})
	// A summary that was replaced between the two calls must not read as "no allergies".
	newest.Cut = newest.Cut || newest.OK() && len(newest.Resources("Composition")) == 0
	s.Calls = append(s.Calls, newest)
	if !newest.OK() {
		return s
	}
	everything := func(types string) web.Response {
		return client.Do(web.Request{Header: reason, Target: wholeRecordPath + number + "/$everything?_type=" + types})
	}
	var whole web.Response
	if restricted { // its prescriptions come from the same operation, and a second request costs a tenth of the page
		whole = everything(medicineTypes + ",Bundle")
		s.hasMedicines = whole.OK() && !isSuppressed(whole)
	}
	if !restricted || isTooLarge(whole) {
		whole = everything("Bundle")
	}
	documents := whole.Resources("Bundle")
	if s.WholeRecord, s.Partial = []web.Response{whole}, !whole.OK() || len(documents) == 0; s.Partial {
		documents = []gjson.Result{gjson.ParseBytes(newest.Body)}
	}
	for _, document := range documents {
		bundle, err := fhir.ParseJSON([]byte(document.Raw))
		if err != nil { // it must not read as "no allergies"
			s.Calls[len(s.Calls)-1].Cut = true
		}
		s.addDocument(clinical.ReadGPSummary(bundle), restricted)
	}
	return s
}

// addDocument adds a summary record. For a restricted patient it keeps only allergies and the sections that are titled as
// medicines, because others name the practice or a pharmacy.
func (s *summary) addDocument(g *clinical.GPSummary, restricted bool) {
	s.Allergies.Add(g)
	s.Withheld = s.Withheld || g.Withheld
	document := summaryDocument{Date: g.Date}
	for _, section := range g.Sections {
		hasAllergies := section.Kinds.Has(clinical.AllergiesSection)
		if restricted && !hasAllergies && !section.NamesMedicines {
			document.HidesMedicines = document.HidesMedicines || section.Kinds.Has(clinical.MedicineSections)
			continue
		}
		if !restricted || hasAllergies { // "Drugs" alone would not read as allergies
			section.Title = web.Join(": ", section.Within, section.Title)
		}
		section.Title = cmp.Or(section.Title, "Without a title")
		discontinued := section.Kinds.Has(clinical.DiscontinuedSection)
		if discontinued && !strings.Contains(strings.ToLower(section.Title), "discontinued") {
			section.Title += " (discontinued)"
		}
		document.Sections = append(document.Sections, section)
	}
	coded := clinical.Section{Title: "Coded allergies"}
	for _, allergy := range g.Allergies {
		coded.Blocks = append(coded.Blocks, clinical.Block{Text: allergy.Text})
	}
	if coded.Blocks != nil {
		document.Sections = append(document.Sections, coded)
	}
	s.Items = append(s.Items, document)
}
