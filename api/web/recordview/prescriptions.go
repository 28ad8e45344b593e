package recordview

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/clinical"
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
	// NoSupplies is set if the whole record was too large to read with its supplies.
	NoSupplies bool
	// medicines has every item of the whole record.
	medicines []*clinical.Medicine
}

// maxUntracked limits the prescriptions that the panel lists although the tracker does not. Beyond that, it
// lists only the newest one of each other current medicine.
const maxUntracked = 50

// AllCalls returns the responses behind the panel.
func (p prescriptionPanel) AllCalls() []web.Response { return slices.Concat(p.Calls, p.doseCalls) }

// readPrescriptions builds the panel from the tracker's Tasks and the whole record. Only the whole record has doses,
// supplies, and the prescriptions that the tracker has dropped.
func readPrescriptions(client web.Client, tasks web.Response, number string, now time.Time) prescriptionPanel {
	p := prescriptionPanel{panel: panelOf(tasks, "Task", readPrescription)}
	if p.Failed() != nil {
		return p
	}
	p.readMedicines(client, number, now)
	// The prescriber chooses an item's ID, so it is unique only within its prescription.
	type key struct{ prescription, item string }
	byID := map[key]*clinical.Medicine{}
	for _, m := range p.medicines {
		byID[key{prescriptionID(m), m.Order.Get("identifier").At(0).Get("value").Str()}] = m
	}
	for _, one := range p.Items {
		for i, item := range one.Items {
			one.Items[i].Order, one.Items[i].Withheld = byID[key{one.ID, item.id}], p.Withheld
		}
	}
	p.addUntracked()
	slices.SortStableFunc(p.Items, newestFirst)
	return p
}

// readRestrictedPrescriptions builds the panel from the whole record alone, because the tracker names the prescriber and
// the pharmacy.
func readRestrictedPrescriptions(client web.Client, s summary, number string, now time.Time) (p prescriptionPanel) {
	if s.hasMedicines {
		p.parseMedicines(s.WholeRecord[0], now)
	} else {
		p.readMedicines(client, number, now)
	}
	p.Calls, p.doseCalls = p.doseCalls, nil
	p.addUntracked()
	return p
}

// medicineTypes are the whole record's types for orders and their supplies.
const medicineTypes = "MedicationRequest,MedicationDispense"

// isTooLarge reports whether a request for the whole record may succeed with fewer types.
func isTooLarge(whole web.Response) bool {
	return whole.Cut || whole.Status == http.StatusUnprocessableEntity
}

// isSuppressed reports whether the whole record lacks a type that the user may not see.
func isSuppressed(whole web.Response) bool {
	return whole.Get(`entry.#(resource.issue.0.code=="suppressed")`).Exists()
}

func (p *prescriptionPanel) readMedicines(client web.Client, number string, now time.Time) {
	everything := wholeRecordPath + number + "/$everything?_type="
	response := client.Do(web.Request{Target: everything + medicineTypes})
	if isTooLarge(response) {
		response = client.Do(web.Request{Target: everything + "MedicationRequest"})
		p.NoSupplies = true
	}
	p.Withheld = response.Refused() || isSuppressed(response)
	p.parseMedicines(response, now)
}

func (p *prescriptionPanel) parseMedicines(response web.Response, now time.Time) {
	p.doseCalls = []web.Response{response}
	p.TrackerOnly = p.Withheld || !response.OK()
	if p.TrackerOnly {
		return
	}
	parsed := func(resourceType string) (all []*fhir.Value) {
		for _, resource := range response.Resources(resourceType) {
			v, _ := fhir.ParseJSON([]byte(resource.Raw)) // the node has built it
			all = append(all, v)
		}
		return all
	}
	supplies := clinical.SuppliesByOrder(parsed("MedicationDispense"))
	for _, order := range parsed("MedicationRequest") {
		p.medicines = append(p.medicines, new(clinical.ReadMedicine(order, supplies, now)))
	}
}

func prescriptionID(m *clinical.Medicine) string {
	return m.Order.Get("groupIdentifier").Get("value").Str()
}

func newestFirst(a, b prescription) int { return cmp.Compare(b.Written, a.Written) }

// addUntracked adds the prescriptions that only the whole record has.
func (p *prescriptionPanel) addUntracked() {
	named := map[string]bool{}
	noteCurrent := func(one prescription) (isNew bool) {
		for _, item := range one.Items {
			if item.Order != nil && item.Order.Current && !named[item.Order.Name] {
				named[item.Order.Name], isNew = true, true
			}
		}
		return isNew
	}
	for _, one := range p.Items {
		noteCurrent(one)
	}
	for i, one := range untracked(p.medicines, p.Items) {
		if noteCurrent(one) || i < maxUntracked {
			p.Items = append(p.Items, one)
		} else {
			p.Omitted++
		}
	}
}

// untracked groups the items of the prescriptions that are not among the tracked ones, newest first.
func untracked(medicines []*clinical.Medicine, tracked []prescription) (all []prescription) {
	const listed = -1
	places := map[string]int{}
	for _, one := range tracked {
		places[one.ID] = listed
	}
	for _, m := range medicines {
		id := prescriptionID(m)
		place, known := places[id]
		if place == listed {
			continue
		}
		status, prescriber := web.Capital(m.Order.Get("status").Str()), m.Order.Get("requester")
		if !known || id == "" { // a restricted patient's items have no prescription ID
			place, places[id] = len(all), len(all)
			all = append(all, prescription{ID: id, Status: status, Written: m.Order.Get("authoredOn").Str(),
				Prescriber: cmp.Or(prescriber.Get("display").Str(), prescriber.Get("identifier").Get("value").Str())})
		}
		one := &all[place]
		if one.Status != status {
			one.Status = "See each item’s status"
		}
		one.Items = append(one.Items, prescribedItem{Medicine: m.Name, Status: status, Order: m})
	}
	slices.SortStableFunc(all, newestFirst)
	return all
}

// supplies returns a timeline entry for each visit at which a pharmacy handed something over. Without the whole record's
// supplies, it has only those of the tracker's current issues.
func (p prescriptionPanel) supplies(names organisationNames) (all []timelineEntry) {
	type visit struct{ when, pharmacy string }
	var visits []visit
	products := map[visit][]string{}
	add := func(v visit, product string) {
		if products[v] == nil {
			visits = append(visits, v)
		}
		products[v] = append(products[v], product)
	}
	for _, m := range p.medicines {
		for _, supply := range m.Supplies {
			for _, product := range supply.Products {
				add(visit{supply.When, supply.Pharmacy}, product.Name)
			}
		}
	}
	lacksSupplies := p.TrackerOnly || p.NoSupplies
	for _, one := range p.Items {
		for _, item := range one.Items {
			if lacksSupplies && item.handedOver {
				add(visit{one.Dispensed, one.Pharmacy}, item.Medicine)
			}
		}
	}
	for _, v := range visits {
		detail := web.Join(", ", strings.Join(products[v], "; "), names.of(v.pharmacy))
		all = append(all, timelineEntry{v.when, "Dispensed", detail})
	}
	return all
}

// prescribedItem is one medicine of a prescription.
type prescribedItem struct {
	id, Medicine, Status string
	// handedOver is set if the tracker says that the current issue has supplied any of it.
	handedOver bool
	// Order is nil if it was withheld from the user or could not be read.
	Order    *clinical.Medicine
	Withheld bool
}

// SupplyDiffers reports whether the last supply had another product, quantity or directions than the order.
func (i prescribedItem) SupplyDiffers() bool {
	last := i.Order.LastSupply()
	return last.Substituted || slices.ContainsFunc(last.Products, func(p clinical.Product) bool {
		relabelled := p.Doses != nil && !slices.Equal(p.Doses, i.Order.Doses)
		return relabelled || p.Quantity != i.Order.Quantity
	})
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
		status := web.Extension(item.Get("extension.0"), "dispenseStatus").Get("valueCoding")
		code := status.Get("code").Str
		p.Items = append(p.Items, prescribedItem{
			id: item.Get("valueReference.identifier.value").Str, Status: status.Get("display").Str,
			handedOver: code == "0001" || code == "0003",
			Medicine:   cmp.Or(item.Get("valueReference.display").Str, "A medicine without a name"),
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

// Medicines names the items, and marks those that the prescriber has withdrawn.
func (p prescription) Medicines() string {
	var names []string
	for _, item := range p.Items {
		switch m := item.Order; {
		case m == nil:
		case m.Order.Get("status").Str() == "cancelled":
			item.Medicine += " (cancelled)"
		case m.Warnings != nil:
			item.Medicine += " (" + strings.ToLower(strings.Join(m.Warnings, ", ")) + ")"
		}
		names = append(names, item.Medicine)
	}
	return cmp.Or(strings.Join(names, "; "), "No items")
}
