package client

import (
	"encoding/json"

	"github.com/tidwall/gjson"
)

const (
	orderNumberSystem = "https://fhir.nhs.uk/Id/prescription-order-number"
	itemNumberSystem  = "https://fhir.nhs.uk/Id/prescription-order-item-number"
)

// PrescriptionStatus is the national code for the state of a prescription, or of the current issue of a repeat.
type PrescriptionStatus string

// The states of a prescription.
const (
	PrescriptionAwaitingRelease PrescriptionStatus = "0000"
	PrescriptionToBeDispensed   PrescriptionStatus = "0001"
	PrescriptionWithDispenser   PrescriptionStatus = "0002"
	PrescriptionActive          PrescriptionStatus = "0003"
	PrescriptionExpired         PrescriptionStatus = "0004"
	PrescriptionCancelled       PrescriptionStatus = "0005"
	PrescriptionDispensed       PrescriptionStatus = "0006"
	PrescriptionNotDispensed    PrescriptionStatus = "0007"
	PrescriptionClaimed         PrescriptionStatus = "0008"
	PrescriptionNotClaimed      PrescriptionStatus = "0009"
	PrescriptionFutureIssue     PrescriptionStatus = "9000"
	PrescriptionPostDated       PrescriptionStatus = "9001"
	PrescriptionCancelledEarly  PrescriptionStatus = "9005"
)

// ItemStatus is the national code for the state of one item of a prescription.
type ItemStatus string

// The states of an item.
const (
	ItemDispensed       ItemStatus = "0001"
	ItemNotDispensed    ItemStatus = "0002"
	ItemPartlyDispensed ItemStatus = "0003"
	ItemOwing           ItemStatus = "0004"
	ItemCancelled       ItemStatus = "0005"
	ItemExpired         ItemStatus = "0006"
	ItemToBeDispensed   ItemStatus = "0007"
	ItemWithDispenser   ItemStatus = "0008"
)

// Prescription is a view of a released order, or of a Task from TrackPrescriptions.
type Prescription struct {
	// ID is the short form, such as 24F5DA-A83008-7EFE6Z.
	ID, NHSNumber string
	// Status is empty for an order that failed to be released.
	Status PrescriptionStatus
	// Pharmacy is the ODS code of the pharmacy that holds the prescription, or else of the nominated one.
	Pharmacy string
	Items    []Item
	// ReleaseID identifies the release that returned the order. It is empty for a Task.
	ReleaseID string
	// Raw is the order's Bundle or the Task.
	Raw json.RawMessage
}

// Item is one medicine of a prescription. A Task has only its ID, its status and the medicine's display.
type Item struct {
	ID string
	// Status must be checked before dispensing, because a released order includes its cancelled and expired items.
	Status   ItemStatus
	Medicine Coding
	Quantity Quantity
	// Dosage has the text of each dosage instruction. Notes and additional instructions are in Raw.
	Dosage []string
	// Raw is the MedicationRequest, or the input of the Task.
	Raw json.RawMessage
}

// Quantity is an amount of a medicine.
type Quantity struct {
	Value  float64 `json:"value"`
	Unit   string  `json:"unit,omitempty"`
	System string  `json:"system,omitempty"`
	Code   string  `json:"code,omitempty"`
}

// Release is a view of the response to ReleasePrescriptions. Both lists are empty if no prescription is waiting.
type Release struct {
	// Passed has the prescriptions that the pharmacy now holds.
	Passed []Prescription
	// Failed has the orders whose signature is invalid or untrusted. They must not be dispensed.
	Failed []Prescription
	// Raw is the data that was parsed.
	Raw json.RawMessage
}

// ParseRelease returns a view of the body of ReleasePrescriptions.
func ParseRelease(data []byte) (Release, error) {
	outcome, _ := parseResource(data, "OperationOutcome") // empty for anything else
	if outcome.Get("issue.0.details.coding.0.code").Str == "NO_MORE_PRESCRIPTIONS" {
		return Release{Raw: data}, nil
	}
	v, err := parseResource(data, "Parameters")
	if err != nil {
		return Release{}, err
	}
	orders := func(name string, status PrescriptionStatus, releaseID string) (all []Prescription) {
		for _, resource := range findItem(v.Get("parameter"), "name", name).Get("resource.entry.#.resource").Array() {
			if isResource(resource, "Bundle") {
				p := orderOf(resource)
				p.Status, p.ReleaseID = status, releaseID
				all = append(all, p)
			}
		}
		return all
	}
	return Release{
		Passed: orders("passedPrescriptions", PrescriptionWithDispenser, v.Get("id").Str),
		Failed: orders("failedPrescriptions", "", ""),
		Raw:    data,
	}, nil
}

func orderOf(bundle gjson.Result) Prescription {
	header := findItem(bundle.Get("entry"), "resource.resourceType", "MessageHeader").Get("resource")
	p := Prescription{Pharmacy: header.Get("destination.0.receiver.identifier.value").Str, Raw: raw(bundle)}
	for _, request := range bundle.Get("entry.#.resource").Array() {
		if !isResource(request, "MedicationRequest") {
			continue
		}
		p.ID = request.Get("groupIdentifier.value").Str
		p.NHSNumber = identifierOf(resolve(request.Get("subject"), request, bundle), nhsNumberSystem)
		medicine := request.Get("medicationCodeableConcept")
		if !medicine.Exists() {
			medicine = resolve(request.Get("medicationReference"), request, bundle).Get("code")
		}
		q := request.Get("dispenseRequest.quantity")
		p.Items = append(p.Items, Item{
			ID:       identifierOf(request, itemNumberSystem),
			Status:   itemStatusOf(request),
			Medicine: codingOf(medicine),
			Quantity: Quantity{q.Get("value").Float(), q.Get("unit").Str, q.Get("system").Str, q.Get("code").Str},
			Dosage:   stringsOf(request.Get("dosageInstruction.#.text")),
			Raw:      raw(request),
		})
	}
	return p
}

func itemStatusOf(item gjson.Result) ItemStatus {
	information := findItem(item.Get("extension"), "url", extensionPrefix+"Extension-EPS-DispensingInformation")
	return ItemStatus(findItem(information.Get("extension"), "url", "dispenseStatus").Get("valueCoding.code").Str)
}

// ParsePrescription returns a view of a result of TrackPrescriptions.
func ParsePrescription(data []byte) (Prescription, error) {
	task, err := parseResource(data, "Task")
	if err != nil {
		return Prescription{}, err
	}
	p := Prescription{
		ID:        task.Get("groupIdentifier.value").Str,
		NHSNumber: identifierOf(task.Get("for"), nhsNumberSystem),
		Status:    PrescriptionStatus(codingOf(task.Get("businessStatus")).Code),
		Pharmacy:  identifierOf(task.Get("owner"), odsSystem),
		Raw:       data,
	}
	for _, input := range task.Get("input").Array() {
		p.Items = append(p.Items, Item{
			ID:       identifierOf(input.Get("valueReference"), itemNumberSystem),
			Status:   itemStatusOf(input),
			Medicine: Coding{Display: input.Get("valueReference.display").Str},
			Raw:      raw(input),
		})
	}
	return p, nil
}
