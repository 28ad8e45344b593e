package recordview

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// prescriptionPanel lists a patient's prescriptions, newest first.
type prescriptionPanel struct {
	panel[prescription]
	// doseCalls is separate from Calls, because the prescriptions are listed even if their doses cannot be read.
	doseCalls []web.Response
	// TrackerOnly is set if the whole record is missing, and Withheld if that is because the user may not see it.
	TrackerOnly, Withheld bool
	// Omitted counts the prescriptions beyond maxUntracked.
	Omitted int
}

// maxUntracked limits the prescriptions that the panel lists although the tracker does not.
const maxUntracked = 50

// AllCalls returns the responses behind the panel.
func (p prescriptionPanel) AllCalls() []web.Response { return slices.Concat(p.Calls, p.doseCalls) }

// readPrescriptions builds the panel from the tracker's Tasks and the whole record. Only the whole record has doses,
// and the prescriptions that the tracker has dropped.
func readPrescriptions(client web.Client, tasks web.Response, number string) prescriptionPanel {
	p := prescriptionPanel{panel: panelOf(tasks, "Task", readPrescription)}
	if p.Failed() != nil {
		return p
	}
	response := client.Do(web.Request{Target: wholeRecordPath + number + "/$everything?_type=MedicationRequest"})
	p.doseCalls = []web.Response{response}

	// The prescriber chooses an item's ID, so it is unique only within its prescription.
	type key struct{ prescription, item string }
	orders := map[key]gjson.Result{}
	for _, order := range response.Resources("MedicationRequest") {
		orders[key{order.Get("groupIdentifier.value").Str, order.Get("identifier.0.value").Str}] = order
	}
	p.Withheld = response.Refused() || response.Get(`entry.#(resource.issue.0.code=="suppressed")`).Exists()
	if p.TrackerOnly = p.Withheld || !response.OK(); !p.TrackerOnly {
		earlier := untracked(response.Resources("MedicationRequest"), p.Items)
		p.Omitted = max(len(earlier)-maxUntracked, 0)
		p.Items = append(p.Items, earlier[:len(earlier)-p.Omitted]...)
	}
	slices.SortStableFunc(p.Items, newestFirst)
	for _, one := range p.Items {
		for i := range one.Items {
			item := &one.Items[i]
			if order, ok := orders[key{one.ID, item.id}]; ok && response.OK() {
				item.Order = readDose(order)
			}
			item.Withheld = p.Withheld
		}
	}
	return p
}

func newestFirst(a, b prescription) int { return cmp.Compare(b.Written, a.Written) }

// untracked groups the MedicationRequests of the prescriptions that are not among the tracked ones, newest first.
func untracked(orders []gjson.Result, tracked []prescription) (all []prescription) {
	const listed = -1
	places := map[string]int{}
	for _, one := range tracked {
		places[one.ID] = listed
	}
	for _, order := range orders {
		id := order.Get("groupIdentifier.value").Str
		place, known := places[id]
		if place == listed {
			continue
		}
		status := web.Capital(order.Get("status").Str)
		if !known {
			place, places[id] = len(all), len(all)
			all = append(all, prescription{ID: id, Status: status, Written: order.Get("authoredOn").Str,
				Prescriber: web.Organisation(order.Get("requester"))})
		}
		one := &all[place]
		if one.Status != status {
			one.Status = "See each item’s status"
		}
		one.Items = append(one.Items, prescribedItem{id: order.Get("identifier.0.value").Str, Status: status,
			Medicine: cmp.Or(web.Concept(order.Get("medicationCodeableConcept")), "A medicine without a name")})
	}
	slices.SortStableFunc(all, newestFirst)
	return all
}

// prescribedItem is one medicine of a prescription.
type prescribedItem struct {
	id, Medicine, Status string
	// Order is nil if it was withheld from the user or could not be read.
	Order    *orderedDose
	Withheld bool
}

// orderedDose is the dose and quantity that the prescriber ordered.
type orderedDose struct {
	Directions []string
	Quantity   string
	// Withheld is set if the API has replaced any of the directions with a notice.
	Withheld bool
}

// withheldNotice matches the API's notices for the directions of a restricted patient and for text that awaits review.
var withheldNotice = regexp.MustCompile(
	`^(Directions withheld: see the prescription|Withheld( until the back office has reviewed it \(reference \w+\))?)$`)

// readDose returns the dose of a MedicationRequest. It has no directions if any part of them is withheld, because the
// rest could be mistaken for the whole dose.
func readDose(order gjson.Result) *orderedDose {
	dose := &orderedDose{Quantity: supply(order)}
	for _, dosage := range order.Get("dosageInstruction").Array() {
		texts := append(web.Texts(dosage.Get("additionalInstruction.#.text")),
			dosage.Get("text").Str, dosage.Get("patientInstruction").Str)
		dose.Withheld = dose.Withheld || slices.ContainsFunc(texts, withheldNotice.MatchString)
	}
	if !dose.Withheld {
		dose.Directions = directions(order)
	}
	return dose
}

// directions returns the prescriber's words for each dosage of a MedicationRequest. Dosages with the same sequence
// number apply together, and the others follow each other. No wording is derived from coded doses.
func directions(order gjson.Result) (lines []string) {
	dosages := order.Get("dosageInstruction").Array()
	bySequence := func(a, b gjson.Result) int { return cmp.Compare(a.Get("sequence").Int(), b.Get("sequence").Int()) }
	slices.SortStableFunc(dosages, bySequence)
	for i, dosage := range dosages {
		line := cmp.Or(dosage.Get("text").Str, "not given in words: see the prescription")
		for _, instruction := range dosage.Get("additionalInstruction").Array() {
			line = web.Join("; ", line, web.Concept(instruction))
		}
		line = web.Join("; ", line, dosage.Get("patientInstruction").Str)
		if i > 0 && bySequence(dosages[i-1], dosage) == 0 {
			line = "and " + line
		} else if i > 0 {
			line = "then " + line
		}
		lines = append(lines, line)
	}
	return lines
}

// supply returns the quantity of a MedicationRequest, with its digits and unit as prescribed.
func supply(order gjson.Result) string {
	quantity := order.Get("dispenseRequest.quantity")
	if !quantity.Get("value").Exists() {
		return ""
	}
	unit := quantity.Get("unit").Str
	if code := quantity.Get("code").Str; unit == "" && code != "" {
		unit = "(unit code " + code + ")" // a bare SNOMED CT code would read as a second number
	}
	return web.Join(" ", quantity.Get("value").Raw, unit)
}

// prescription is a Task of the prescription tracker.
type prescription struct {
	ID, Status, Prescriber, Pharmacy, Repeat string
	Written, Dispensed                       string
	Items                                    []prescribedItem
	// Steps are empty once nothing more is to be dispensed.
	Steps []step
}

// step is a stage in a prescription's progress. State is done, now or todo.
type step struct{ Name, When, State string }

// stages maps each open business status to its stage.
var stages = map[string]int{"0000": 0, "9000": 0, "9001": 0, "0001": 1, "0002": 2, "0003": 3}

func readPrescription(task gjson.Result) prescription {
	release := task.Get("output.0.extension.0")
	p := prescription{
		ID: task.Get("focus.identifier.value").Str, Status: web.Concept(task.Get("businessStatus")), Written: task.Get("authoredOn").Str,
		Prescriber: web.Organisation(task.Get("requester")), Pharmacy: web.Organisation(task.Get("owner")),
		Dispensed: web.Extension(release, "dateLastIssuedDispensed").Get("valueDate").Str,
	}
	if repeat := web.Extension(task, "RepeatInformation"); repeat.Exists() {
		number := func(name string) string {
			return web.Extension(repeat, name).Get("[valueInteger,valueUnsignedInt].0").String()
		}
		p.Repeat = "repeat " + web.Join(" of ", number("numberOfRepeatsIssued"), number("numberOfRepeatsAllowed"))
	}
	for _, item := range task.Get("input").Array() {
		status := web.Extension(item.Get("extension.0"), "dispenseStatus").Get("valueCoding.display").Str
		p.Items = append(p.Items, prescribedItem{
			id: item.Get("valueReference.identifier.value").Str, Status: status,
			Medicine: cmp.Or(item.Get("valueReference.display").Str, "A medicine without a name"),
		})
	}
	stage, open := stages[task.Get("businessStatus.coding.0.code").Str]
	if !open {
		return p
	}
	p.Steps = []step{
		{Name: "Signed", When: p.Written}, {Name: "Ready for a pharmacy"},
		{Name: "With the pharmacy", When: web.Extension(release, "dateDownloaded").Get("valueDate").Str},
		{Name: "Dispensed in part", When: p.Dispensed}, {Name: "Dispensed"},
	}
	if stage == 0 {
		p.Steps[0].Name = "Signed, not yet due"
	}
	if stage != 3 {
		p.Steps = slices.Delete(p.Steps, 3, 4)
	}
	for i := range p.Steps {
		p.Steps[i].State = []string{"done", "now", "todo"}[cmp.Compare(i, stage)+1]
	}
	return p
}

// Medicines names the items.
func (p prescription) Medicines() string {
	var names []string
	for _, item := range p.Items {
		names = append(names, item.Medicine)
	}
	return cmp.Or(strings.Join(names, "; "), "No items")
}
