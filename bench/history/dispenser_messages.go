package history

import (
	"strings"

	"vertebra/api/services/prescriptions/message"
)

// The statuses that a notification gives an issue and its items.
var (
	active       = term{"0003", "With Dispenser - Active"}
	dispensed    = term{"0006", "Dispensed"}
	notDispensed = term{"0007", "Not Dispensed"}

	itemDispensed    = term{"0001", "Item fully dispensed"}
	itemNotDispensed = term{"0002", "Item not dispensed"}
	itemPartial      = term{"0003", "Item dispensed - partial"}
)

// reimburser is the ODS code of the authority that pays pharmacies in England.
const reimburser = "T1450"

// onDuty picks the worker who sends a message of the dispenser.
func (s *script) onDuty() *worker { return &s.dispenser.staff[s.rng.IntN(staffSize)] }

// sender returns the contained resources that name the dispenser. Its role has the given ID.
func (s *script) sender(id string) list {
	return list{
		s.dispenser.practitionerRole(s.onDuty(), id, nil, object{"reference", "#organisation"}),
		s.dispenser.organisation("id", "organisation"),
	}
}

func (s *script) patient() object { return logical("nhs-number", string(s.person.Number)) }

func (s *script) shortForm() object { return identifier(ids+"prescription-order-number", s.ID) }

func (s *script) releaseMessage() object {
	d := s.dispenser
	id := d.uuid(s.rng)
	s.released = message.NameUUID("release", d.ods, strings.ToUpper(id))
	return object{"resourceType", "Parameters", "id", id, "parameter", list{
		object{"name", "group-identifier", "valueIdentifier", s.shortForm()},
		object{"name", "owner", "resource", d.organisation("id", "organisation")},
		object{"name", "status", "valueCode", "accepted"},
		object{"name", "agent", "resource", d.practitionerRole(s.onDuty(), "", nil, nil)},
	}}
}

func (s *script) notificationMessage(status term) object {
	d := s.dispenser
	siteID := d.uuid(s.rng)
	performer := d.practitionerRole(s.onDuty(), "performer", nil, reference(siteID))
	var supplies, focus list
	for i := range s.lines {
		id := d.uuid(s.rng)
		s.lines[i].supply = d.uuid(s.rng)
		supplies = append(supplies, d.entry(id, s.supply(i, status, performer)))
		focus = append(focus, reference(id))
	}
	header := d.header(term{"dispense-notification", "Dispense Notification"}, focus,
		"reason", d.concept(codes+"message-reason-prescription", term{"notification", "Notification"}),
		"response", object{"identifier", s.released, "code", "ok"})
	organisation := d.organisation("extension", list{object{
		"url", structures + "Extension-ODS-OrganisationRelationships",
		"extension", list{object{"url", "reimbursementAuthority",
			"valueIdentifier", identifier(ids+"ods-organization-code", reimburser)}},
	}})
	s.notified = d.uuid(s.rng)
	return d.bundle(s.notified, s.now, d.entries(d.entry(d.uuid(s.rng), header), supplies,
		list{d.entry(siteID, organisation)}))
}

// supply returns the MedicationDispense for the item at an index. If the issue stays active, half of the first item is
// owed, and the next notification supplies only that.
func (s *script) supply(i int, status term, performer object) object {
	d, l := s.dispenser, s.lines[i]
	kind, quantity := itemDispensed, l.quantity
	switch {
	case status == notDispensed:
		kind, quantity = itemNotDispensed, 0
	case status == active && i == 0:
		kind, quantity = itemPartial, l.quantity/2
	case s.owing && i == 0:
		quantity -= l.quantity / 2
	case s.owing:
		quantity = 0
	}
	information := object{"url", structures + "Extension-EPS-DispensingInformation", "extension", list{
		object{"url", "dispenseStatus", "valueCoding", d.coding(codes+"medicationdispense-type",
			term{"0008", "Item with dispenser"})},
	}}
	request := s.request(d.supplier, l, "active", s.patient(), logical("sds-role-profile-id", s.prescriber.role),
		information)
	return object{
		"resourceType", "MedicationDispense",
		"contained", list{performer, append(request, "id", "m1")},
		"extension", list{d.extension("Extension-EPS-TaskBusinessStatus", "EPS-task-business-status", status),
			s.repeats()},
		"identifier", list{identifier(ids+"prescription-dispense-item-number", l.supply)},
		"status", "completed",
		"statusReasonCodeableConcept", when(status == notDispensed,
			d.concept(codes+"medicationdispense-status-reason", term{"0010", "Patient did not collect medication"})),
		"medicationCodeableConcept", d.concept(snomed, s.pack(l)),
		"subject", s.patient(),
		"performer", list{object{"actor", object{"reference", "#performer"}}},
		"authorizingPrescription", list{object{"reference", "#m1"}},
		"type", d.concept(codes+"medicationdispense-type", kind),
		"quantity", l.amount(quantity),
		"daysSupply", when(d.verbose, object{"value", 28, "unit", "Day", "system", "http://unitsofmeasure.org", "code",
			"d"}),
		"whenHandedOver", d.time(s.now),
		"dosageInstruction", l.instructions(d.supplier),
	}
}

// pack returns the product that the dispenser stocks for an item.
func (s *script) pack(l line) term {
	makers := [...]string{"Ashgrove Pharma Ltd", "Kestrel Generics", "Norland Healthcare (UK) Ltd", "Wyvern Laboratories"}
	maker := makers[(int(s.dispenser.phone[len(s.dispenser.phone)-1])+len(l.name))%len(makers)]
	return synthetic(l.name + " (" + maker + ")")
}

// task returns a return or a withdrawal of the message with the ID focus.
func (s *script) task(status string, code term, reason object, focus string) object {
	d := s.dispenser
	id := d.uuid(s.rng)
	return object{
		"resourceType", "Task", "id", id, "contained", s.sender("requester"),
		"identifier", list{identifier(uuidSystem, id)}, "groupIdentifier", s.shortForm(),
		"status", status, "statusReason", reason, "intent", "order",
		"code", d.concept("http://hl7.org/fhir/CodeSystem/task-code", code),
		"focus", object{"type", "Bundle", "identifier", identifier(uuidSystem, focus)},
		"for", s.patient(), "authoredOn", d.time(s.now), "requester", object{"reference", "#requester"},
		"owner", d.reference(),
		"reasonCode", d.concept(snomed, term{"33633005", "Prescription of drug"}),
	}
}

func (s *script) returnMessage() object {
	reason := pick(s.rng, term{"0002", "Unable to dispense medication on prescriptions"},
		term{"0003", "Patient requested release"})
	return s.task("rejected", term{"fulfill", "Fulfill the focal request"},
		s.dispenser.concept(codes+"EPS-task-dispense-return-status-reason", reason), s.released)
}

func (s *script) withdrawalMessage() object {
	reason := pick(s.rng, term{"QU", "Quantity Update"}, term{"MU", "Medication Update"})
	return s.task("in-progress", term{"abort", "Mark the focal resource as no longer active"},
		s.dispenser.concept(codes+"EPS-task-dispense-withdraw-reason", reason), s.notified)
}

// claimMessage returns a claim. If replaced is set, it amends the claim with that ID.
func (s *script) claimMessage(replaced string) object {
	d := s.dispenser
	exemption := [...]term{
		{"0004", "is 60 years of age or over"}, {"0001", "Patient has paid appropriate charges"},
		{"0006", "has a valid medical exemption certificate"},
		{"0007", "has a valid prescription pre-payment certificate"},
	}[s.index%4]
	var details list
	for i, l := range s.lines {
		details = append(details, s.claimDetail(i+1, l))
	}
	s.claimed = d.uuid(s.rng)
	return object{
		"resourceType", "Claim", "id", d.uuid(s.rng), "contained", s.sender("provider"),
		"extension", list{
			object{"url", structures + "Extension-Provenance-agent",
				"valueReference", logical("sds-user-id", s.onDuty().user)},
			when(replaced != "", object{"url", structures + "Extension-replacementOf",
				"valueIdentifier", identifier(uuidSystem, replaced)}),
		},
		"identifier", list{identifier(uuidSystem, s.claimed)}, "status", "active",
		"type", d.concept(hl7+"claim-type", term{"pharmacy", "Pharmacy"}), "use", "claim",
		"patient", s.patient(), "created", d.time(s.now), "provider", object{"reference", "#provider"},
		"priority", d.concept(hl7+"processpriority", term{"normal", "Normal"}),
		"prescription", object{"extension", list{object{"url", structures + "Extension-DM-GroupIdentifier",
			"extension", list{
				object{"url", "shortForm", "valueIdentifier", s.shortForm()},
				object{"url", "UUID", "valueIdentifier", identifier(ids+"prescription", s.long)},
			}}}},
		"payee", object{"type", d.concept(hl7+"payeetype", term{"provider", "Provider"}),
			"party", object{"reference", "#organisation"}},
		"insurance", list{object{"sequence", 1, "focal", true, "coverage", logical("ods-organization-code", reimburser)}},
		"item", list{object{
			"extension", list{d.extension("Extension-EPS-TaskBusinessStatus", "EPS-task-business-status", dispensed),
				s.repeats()},
			"sequence", 1, "productOrService", d.concept(snomed, term{"16076005", "Prescription"}),
			"programCode", list{
				d.concept(codes+"prescription-charge-exemption", exemption),
				d.concept(codes+"DM-exemption-evidence",
					pick(s.rng, term{"evidence-seen", "Evidence Seen"}, term{"no-evidence-seen", "No Evidence Seen"})),
			},
			"detail", details,
		}},
	}
}

func (s *script) claimDetail(sequence int, l line) object {
	d, charge := s.dispenser, term{"not-paid", "Not Paid"}
	if s.index%4 == 1 {
		charge = term{"paid-once", "Paid Once"}
	}
	return object{
		"extension", list{
			object{"url", structures + "Extension-ClaimSequenceIdentifier",
				"valueIdentifier", identifier(ids+"claim-sequence-identifier", d.uuid(s.rng))},
			object{"url", structures + "Extension-ClaimMedicationRequestReference",
				"valueReference", logical("prescription-order-item-number", l.id)},
		},
		"sequence", sequence, "productOrService", d.concept(snomed, synthetic(l.name)),
		"modifier", list{d.concept(codes+"medicationdispense-type", itemDispensed)},
		"programCode", list{
			d.concept(codes+"DM-prescription-charge", charge),
			d.concept(codes+"medicationdispense-endorsement", term{"NDEC", "No Dispenser Endorsement Code"}),
		},
		"quantity", l.amount(l.quantity),
		"subDetail", list{object{
			"extension", list{object{
				"url", structures + "Extension-ClaimMedicationDispenseReference",
				"valueReference", logical("prescription-dispense-item-number", l.supply),
			}},
			"sequence", 1, "productOrService", d.concept(snomed, s.pack(l)), "quantity", l.amount(l.quantity),
		}},
	}
}
