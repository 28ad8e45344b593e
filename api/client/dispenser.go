package client

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
)

const (
	dispenseNumberSystem = "https://fhir.nhs.uk/Id/prescription-dispense-item-number"
	itemStatusSystem     = codeSystemPrefix + "medicationdispense-type"
	dispenseReasonSystem = codeSystemPrefix + "medicationdispense-status-reason"
)

// Dispenser describes a pharmacy and one of its users, and builds the messages that they send. Each message has a new
// ID, so keep its bytes if you may have to repeat it. For anything that the messages lack, such as a lot number or an
// amendment, send your own.
type Dispenser struct {
	// ODSCode and Name are those of the pharmacy.
	ODSCode, Name string
	// If set, Address is the pharmacy's address.
	Address Address
	// Phone is the number at which the user can be reached.
	Phone string
	// UserID and RoleID identify the user, as nhsid_useruid and person_roleid do in an ID token. An application that
	// releases prescriptions unattended leaves them empty.
	UserID, RoleID string
	// ReimbursementAuthority is the ODS code of the body that pays the pharmacy. A notification needs it.
	ReimbursementAuthority string
}

// Supply reports the state of one item in a dispense notification.
type Supply struct {
	ItemID string
	Status ItemStatus
	// Quantity is what is handed over now. It is zero for an item that an earlier notification reported.
	Quantity Quantity
	// If set, Medicine is the product that is handed over. The default is the medicine that was ordered.
	Medicine Coding
	// If set, Reason is the national code for why the item is not dispensed, such as 0002 (clinically unsuitable).
	Reason string
}

// dispenseStatuses holds the MedicationDispense.status for each state that a notification can report.
var dispenseStatuses = map[ItemStatus]string{
	ItemDispensed: "completed", ItemNotDispensed: "declined", ItemPartlyDispensed: "in-progress", ItemOwing: "on-hold",
	ItemCancelled: "cancelled", ItemExpired: "stopped", ItemWithDispenser: "preparation",
}

// ReleaseByID returns the argument of ReleasePrescriptions that requests one prescription.
func (d Dispenser) ReleaseByID(prescriptionID string) ([]byte, error) {
	if prescriptionID == "" {
		return nil, fmt.Errorf("%w: the prescription ID is empty", ErrInvalid)
	}
	id := identifier(orderNumberSystem, prescriptionID)
	return d.release(object{"name": "group-identifier", "valueIdentifier": id})
}

// ReleaseNominated returns the argument of ReleasePrescriptions that requests the prescriptions which are nominated to
// the pharmacy.
func (d Dispenser) ReleaseNominated() ([]byte, error) { return d.release() }

func (d Dispenser) release(parameters ...object) ([]byte, error) {
	if d.ODSCode == "" || d.Name == "" {
		return nil, fmt.Errorf("%w: a release needs the dispenser's ODSCode and Name", ErrInvalid)
	}
	parameters = append(parameters,
		object{"name": "owner", "resource": d.organisation()}, object{"name": "status", "valueCode": "accepted"})
	if d.UserID != "" || d.RoleID != "" {
		if slices.Contains([]string{d.UserID, d.RoleID, d.Phone}, "") {
			return nil, fmt.Errorf("%w: a user's release needs the dispenser's UserID, RoleID and Phone", ErrInvalid)
		}
		parameters = append(parameters, object{"name": "agent", "resource": d.role()})
	}
	return json.Marshal(object{"resourceType": "Parameters", "id": uuid.NewString(), "parameter": parameters})
}

// Notification returns the argument of SendPrescriptionMessage that reports what was handed over for a prescription
// from Release.Passed. Every item needs a supply, unless it is cancelled or expired, and may have one for each pack.
// The prescription's new status follows from those of its items.
func (d Dispenser) Notification(p Prescription, handedOver time.Time, supplies ...Supply) ([]byte, error) {
	supplies, err := d.checkNotification(p, handedOver, supplies)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	organisation := d.organisation()
	organisation["extension"] = []object{{
		"url": extensionPrefix + "Extension-ODS-OrganisationRelationships",
		"extension": []object{
			{"url": "reimbursementAuthority", "valueIdentifier": identifier(odsSystem, d.ReimbursementAuthority)},
		},
	}}
	entries := []object{newEntry(organisation)}
	performer := d.role()
	performer["id"], performer["organization"] = "performer", object{"reference": entries[0]["fullUrl"]}
	status := Coding{System: codeSystemPrefix + "EPS-task-business-status", Code: string(statusAfter(supplies))}
	var focus []object
	for _, s := range supplies {
		line := dispenseLine(p, s, performer)
		line["whenHandedOver"] = handedOver.Format(time.RFC3339)
		line["extension"] = []object{{"url": extensionPrefix + "Extension-EPS-TaskBusinessStatus", "valueCoding": status}}
		entry := newEntry(line)
		entries, focus = append(entries, entry), append(focus, object{"reference": entry["fullUrl"]})
	}
	header := newEntry(object{
		"resourceType": "MessageHeader",
		"eventCoding":  Coding{System: codeSystemPrefix + "message-event", Code: "dispense-notification"},
		"sender":       object{"identifier": identifier(odsSystem, d.ODSCode)},
		"source":       object{"endpoint": "urn:nhs-uk:addressing:ods:" + d.ODSCode},
		"response":     object{"identifier": p.ReleaseID, "code": "ok"},
		"focus":        focus,
	})
	id := uuid.NewString()
	return json.Marshal(object{
		"resourceType": "Bundle", "id": id, "identifier": identifier("https://tools.ietf.org/html/rfc4122", id),
		"type": "message", "entry": slices.Insert(entries, 0, header),
	})
}

// checkNotification validates the arguments of Notification. It returns the supplies, followed by one for each
// cancelled or expired item that has none.
func (d Dispenser) checkNotification(p Prescription, handedOver time.Time, supplies []Supply) ([]Supply, error) {
	switch {
	case slices.Contains([]string{d.ODSCode, d.Name, d.Phone, d.UserID, d.RoleID, d.ReimbursementAuthority}, ""):
		return nil, errors.New("a notification needs every field of the dispenser except Address")
	case p.ReleaseID == "":
		return nil, errors.New("the prescription is not one that a release has passed")
	case handedOver.IsZero():
		return nil, errors.New("the time of the handover is missing")
	}
	for i, s := range supplies {
		if p.item(s.ItemID).ID == "" || dispenseStatuses[s.Status] == "" {
			return nil, fmt.Errorf("supply %d names no item of the prescription, or has an invalid status", i+1)
		}
	}
	supplies = slices.Clip(supplies)
	for i, item := range p.Items {
		switch {
		case slices.ContainsFunc(supplies, func(s Supply) bool { return strings.EqualFold(s.ItemID, item.ID) }):
		case item.Status == ItemCancelled || item.Status == ItemExpired:
			supplies = append(supplies, Supply{ItemID: item.ID, Status: item.Status})
		default:
			return nil, fmt.Errorf("item %d has no supply", i+1)
		}
	}
	return supplies, nil
}

// item returns the item with an ID, or the zero Item. A tracker can spell the ID in another case than the order.
func (p Prescription) item(id string) Item {
	for _, item := range p.Items {
		if strings.EqualFold(item.ID, id) {
			return item
		}
	}
	return Item{}
}

// statusAfter returns the status of a prescription whose items are in the given states.
func statusAfter(supplies []Supply) PrescriptionStatus {
	status := PrescriptionNotDispensed
	for _, s := range supplies {
		switch s.Status {
		case ItemPartlyDispensed, ItemOwing, ItemWithDispenser:
			return PrescriptionActive
		case ItemDispensed:
			status = PrescriptionDispensed
		}
	}
	return status
}

// dispenseLine returns the MedicationDispense for one supply, without the fields that describe the whole notification.
func dispenseLine(p Prescription, s Supply, performer object) object {
	item, subject := p.item(s.ItemID), object{"identifier": identifier(nhsNumberSystem, p.NHSNumber)}
	line := object{
		"resourceType":              "MedicationDispense",
		"contained":                 []object{performer, authorisingRequest(item, subject)},
		"identifier":                []object{identifier(dispenseNumberSystem, uuid.NewString())},
		"status":                    dispenseStatuses[s.Status],
		"type":                      concept(Coding{System: itemStatusSystem, Code: string(s.Status)}),
		"medicationCodeableConcept": concept(cmp.Or(s.Medicine, item.Medicine)),
		"subject":                   subject,
		"performer":                 []object{{"actor": object{"reference": "#performer"}}},
		"authorizingPrescription":   []object{{"reference": "#request"}},
	}
	// The server rejects a quantity of zero for a first supply, but would accept a missing one.
	if s.Quantity != (Quantity{}) || s.Status == ItemDispensed || s.Status == ItemPartlyDispensed {
		line["quantity"] = s.Quantity
	}
	if s.Reason != "" {
		line["statusReasonCodeableConcept"] = concept(Coding{System: dispenseReasonSystem, Code: s.Reason})
	}
	return line
}

// authorisingRequest returns an item's MedicationRequest without its references to the other resources of the order.
// Its basedOn says which issue of a repeat was released.
func authorisingRequest(item Item, subject object) object {
	request := object{
		"resourceType": "MedicationRequest", "id": "request", "subject": subject,
		"medicationCodeableConcept": concept(item.Medicine), "dispenseRequest": object{"quantity": item.Quantity},
	}
	for _, name := range []string{
		"identifier", "status", "intent", "category", "authoredOn", "basedOn", "groupIdentifier", "courseOfTherapyType",
		"dosageInstruction", "substitution",
	} {
		if v := gjson.GetBytes(item.Raw, name); v.Exists() {
			request[name] = raw(v)
		}
	}
	return request
}

func (d Dispenser) organisation() object {
	o := object{"resourceType": "Organization", "identifier": []object{identifier(odsSystem, d.ODSCode)}, "name": d.Name}
	address := object{}
	if len(d.Address.Lines) > 0 {
		address["line"] = d.Address.Lines
	}
	if d.Address.Postcode != "" {
		address["postalCode"] = d.Address.Postcode
	}
	if len(address) > 0 {
		o["address"] = []object{address}
	}
	if d.Phone != "" {
		o["telecom"] = d.telecom()
	}
	return o
}

func (d Dispenser) role() object {
	return object{
		"resourceType": "PractitionerRole",
		"identifier":   []object{identifier("https://fhir.nhs.uk/Id/sds-role-profile-id", d.RoleID)},
		"practitioner": object{"identifier": identifier("https://fhir.nhs.uk/Id/sds-user-id", d.UserID)},
		"telecom":      d.telecom(),
	}
}

func (d Dispenser) telecom() []object {
	return []object{{"system": "phone", "use": "work", "value": d.Phone}}
}

func newEntry(resource object) object {
	return object{"fullUrl": "urn:uuid:" + uuid.NewString(), "resource": resource}
}
