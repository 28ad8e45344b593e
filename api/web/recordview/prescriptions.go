package recordview

import (
	"cmp"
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
}

// AllCalls returns the responses behind the panel.
func (p prescriptionPanel) AllCalls() []web.Response { return slices.Concat(p.Calls, p.doseCalls) }

// readPrescriptions builds the panel from the tracker's Tasks. They have no doses, so it reads those from the whole
// record, with one request for all prescriptions.
func readPrescriptions(client web.Client, tasks web.Response, number string) prescriptionPanel {
	p := prescriptionPanel{panel: panelOf(tasks, "Task", readPrescription)}
	if len(p.Items) == 0 {
		return p
	}
	slices.SortStableFunc(p.Items, func(a, b prescription) int { return cmp.Compare(b.Written, a.Written) })
	response := client.Do(web.Request{Target: wholeRecordPath + number + "/$everything?_type=MedicationRequest"})
	p.doseCalls = []web.Response{response}

	// The prescriber chooses an item's ID, so it is unique only within its prescription.
	type key struct{ prescription, item string }
	orders := map[key]gjson.Result{}
	for _, order := range response.Resources("MedicationRequest") {
		orders[key{order.Get("groupIdentifier.value").Str, order.Get("identifier.0.value").Str}] = order
	}
	withheld := response.Refused() || response.Get(`entry.#(resource.issue.0.code=="suppressed")`).Exists()
	for _, one := range p.Items {
		for i := range one.Items {
			item := &one.Items[i]
			if order, ok := orders[key{one.ID, item.id}]; ok && response.OK() {
				item.Order = &orderedDose{Directions: directions(order), Quantity: supply(order)}
			}
			item.Withheld = withheld
		}
	}
	return p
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
