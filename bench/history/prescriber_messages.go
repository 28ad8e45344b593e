package history

import (
	"time"

	"vertebra/bench/prescribing"
)

// header returns a MessageHeader. extra holds further fields.
func (s *site) header(event term, focus list, extra ...any) object {
	return append(append(object{
		"resourceType", "MessageHeader",
		"eventCoding", s.coding(codes+"message-event", event),
		"destination", when(s.verbose, list{object{
			"endpoint", "https://api.service.nhs.uk/electronic-prescriptions/$post-message",
			"receiver", logical("ods-organization-code", "X26"),
		}}),
		"sender", s.reference(),
		"source", object{
			"software", when(s.displays, s.software), "version", when(s.displays, s.version),
			"endpoint", "https://directory.spineservices.nhs.uk/STU3/Organization/" + s.ods,
		},
	}, extra...), "focus", focus)
}

func (s *supplier) bundle(id string, at time.Time, entries list) object {
	return object{
		"resourceType", "Bundle", "id", id, "meta", when(s.verbose, object{"lastUpdated", s.time(at)}),
		"identifier", identifier(uuidSystem, id), "type", "message", "timestamp", when(s.displays, s.time(at)),
		"entry", entries,
	}
}

// parties returns the entries for the patient and the prescriber, and the references to them.
func (s *script) parties() (entries list, patient, requester object) {
	gp := s.practice
	patientID, roleID, userID, siteID := gp.uuid(s.rng), gp.uuid(s.rng), gp.uuid(s.rng), gp.uuid(s.rng)
	var given list
	for _, name := range s.person.Given {
		given = append(given, gp.text(name))
	}
	return list{
		gp.entry(patientID, object{
			"resourceType", "Patient", "identifier", list{identifier(ids+"nhs-number", string(s.person.Number))},
			"name", list{object{"use", "usual", "family", gp.text(s.person.Family), "given", given}},
			"gender", s.person.Gender, "birthDate", s.person.BirthDate, "address", gp.postal("home", s.address),
			"generalPractitioner", list{gp.reference()},
		}),
		gp.entry(roleID, gp.practitionerRole(s.prescriber, "", reference(userID), reference(siteID))),
		gp.entry(userID, gp.practitioner(s.prescriber)),
		gp.entry(siteID, gp.organisation()),
	}, reference(patientID), reference(roleID)
}

// repeats returns the extension that counts the issues, or nil if there is only one.
func (s *script) repeats() any {
	return when(s.Issues > 1, object{"url", structures + "Extension-EPS-RepeatInformation", "extension", list{
		object{"url", "numberOfRepeatsAllowed", "valueInteger", s.Issues - 1},
		object{"url", "numberOfRepeatsIssued", "valueInteger", s.issue},
	}})
}

// request returns an item's MedicationRequest as a supplier writes it.
func (s *script) request(by *supplier, l line, status string, patient, requester object, extension any) object {
	intent, courses, site := "order", hl7+"medicationrequest-course-of-therapy", term{"0004", "None"}
	switch s.course {
	case continuous:
		intent = "instance-order"
	case repeatDispensed:
		intent, courses = "original-order", codes+"medicationrequest-course-of-therapy"
	}
	if s.nominated {
		site = term{"P1", "Other (e.g. Community Pharmacy)"}
	}
	kind := term{"0101", "Primary Care Prescriber - Medical Prescriber"}
	return object{
		"resourceType", "MedicationRequest",
		"extension", list{by.extension("Extension-DM-PrescriptionType", "prescription-type", kind), extension},
		"identifier", list{identifier(ids+"prescription-order-item-number", l.id)},
		"status", status, "intent", intent,
		"category", list{by.concept(hl7+"medicationrequest-category", term{"community", "Community"})},
		"medicationCodeableConcept", by.concept(snomed, synthetic(l.name)),
		"subject", patient, "authoredOn", by.time(s.written), "requester", requester,
		"basedOn", when(s.Issues > 1, list{object{
			"extension", list{s.repeats()}, "identifier", identifier(ids+"prescription-order-item-number", l.id),
		}}),
		"groupIdentifier", object{
			"extension", list{object{
				"url", structures + "Extension-DM-PrescriptionId",
				"valueIdentifier", identifier(ids+"prescription", s.long),
			}},
			"system", ids + "prescription-order-number", "value", s.ID,
		},
		"courseOfTherapyType", by.concept(courses, s.course),
		"note", when(l.note != "", list{object{"text", l.note}}),
		"dosageInstruction", l.instructions(by),
		"dispenseRequest", object{
			"extension", list{by.extension("Extension-DM-PerformerSiteType", "dispensing-site-preference", site)},
			"validityPeriod", object{
				"start", s.start.Format(time.DateOnly),
				"end", when(s.Issues > 1, s.start.AddDate(0, 11, 0).Format(time.DateOnly)),
			},
			"numberOfRepeatsAllowed", when(s.Issues > 1 || by.verbose, s.Issues-1),
			"quantity", l.amount(l.quantity),
			"expectedSupplyDuration", object{"value", 28, "unit", "day", "system", "http://unitsofmeasure.org", "code",
				"d"},
			"performer", when(s.nominated, logical("ods-organization-code", s.pharmacy.ods)),
		},
		"substitution", object{"allowedBoolean", false},
	}
}

func (m medicine) instructions(by *supplier) list {
	oral := m.unit == tablet || m.unit == capsule
	return list{object{
		"text", m.dosage,
		"timing", when(by.verbose && oral, object{"repeat", object{"frequency", 1 + m.quantity/56, "period", 1,
			"periodUnit", "d"}}),
		"route", when(by.verbose && oral, by.concept(snomed, term{"26643006", "Oral"})),
	}}
}

func (s *script) orderMessage() object {
	gp := s.practice
	parties, patient, requester := s.parties()
	var review any
	if s.course != acute && gp.displays {
		review = object{
			"url", "https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-MedicationRepeatInformation",
			"extension", list{object{"url", "authorisationExpiryDate",
				"valueDateTime", s.start.AddDate(0, 11, 0).Format(time.DateOnly)}},
		}
	}
	var items, focus list
	for _, l := range s.lines {
		items = append(items, gp.entry(l.id, s.request(gp.supplier, l, "active", patient, requester, review)))
		focus = append(focus, reference(l.id))
	}
	if s.rng.IntN(5) == 0 {
		items = append(items, gp.entry(gp.uuid(s.rng), object{
			"resourceType", "CommunicationRequest", "status", "unknown", "subject", patient,
			"payload", list{object{"contentString", pick(s.rng, patientNotes[:]...)}},
			"requester", gp.reference(), "recipient", list{logical("nhs-number", string(s.person.Number))},
		}))
	}
	header := gp.entry(gp.uuid(s.rng), gp.header(term{"prescription-order", "Prescription Order"}, focus))
	provenance := gp.entry(gp.uuid(s.rng), object{
		"resourceType", "Provenance", "target", focus, "recorded", gp.time(s.now),
		"agent", list{object{"who", requester}},
		"signature", list{object{
			"type", list{object{"system", "urn:iso-astm:E1762-95:2013", "code", "1.2.840.10065.1.12.1.1"}},
			"when", gp.time(s.now), "who", requester, "data", prescribing.SignaturePlaceholder,
		}},
	})
	return gp.bundle(gp.uuid(s.rng), s.now, append(gp.entries(header, items, parties), provenance))
}

func (s *script) cancellationMessage(l line) object {
	gp := s.practice
	parties, patient, requester := s.parties()
	reason := pick(s.rng, term{"0001", "Prescribing Error"}, term{"0003", "Change to medication treatment regime"},
		term{"0005", "At the Patient's request"})
	request := append(s.request(gp.supplier, l, "cancelled", patient, requester, nil),
		"statusReason", gp.concept(codes+"medicationrequest-status-reason", reason))
	header := gp.header(term{"prescription-order-update", "Prescription Order Update"}, list{reference(l.id)})
	return gp.bundle(gp.uuid(s.rng), s.now, gp.entries(gp.entry(gp.uuid(s.rng), header), list{gp.entry(l.id, request)},
		parties))
}
