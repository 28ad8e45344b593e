package e2e

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/api/services/pointers"
	"vertebra/cluster/clustertest"
)

// author is an application of an organisation.
type author struct{ organisation, application, asid string }

// correctionRig sends the records of one patient, and their corrections.
type correctionRig struct {
	clinicalRig
	patient details
	serial  int
	// id is the ID that the service gave the original, or one that no record has.
	id string
}

// sendAs makes a request with the scopes of a persona, on behalf of an author.
func (r *correctionRig) sendAs(by author, persona, method, url, body string, headers ...string) *httptest.ResponseRecorder {
	caller, _ := access.PersonaCaller(persona)
	caller.Organisation, caller.Application = by.organisation, by.application
	token := uuid.NewString()
	r.mu.Lock()
	r.callers[access.TokenID(token)] = caller
	r.mu.Unlock()
	usual := []string{"Authorization", "Bearer " + token, "Content-Type", "application/fhir+json",
		"X-Correlation-ID", uuid.NewString(), "NHSD-End-User-Organisation-ODS", by.organisation}
	return r.ask("", method, url, body, append(usual, headers...)...)
}

// create is like sendAs, and remembers the ID of the new record.
func (r *correctionRig) create(by author, persona, url, body string, headers ...string) *httptest.ResponseRecorder {
	resp := r.sendAs(by, persona, "POST", url, body, headers...)
	r.id = path.Base(resp.Header().Get("Location"))
	return resp
}

func (r *correctionRig) publish(by author, event, body, kind, day string) *httptest.ResponseRecorder {
	body = withJSON(strings.ReplaceAll(body, "A83008", by.organisation), "entry.0.resource.id", strconv.Quote(uuid.NewString()),
		"entry.0.resource.extension.1.valueCodeableConcept.coding.0.code", strconv.Quote(kind),
		"entry.0.resource.meta.lastUpdated", `"2025-11-`+day+`T15:00:00+00:00"`)
	return r.sendAs(by, "nems:"+by.organisation, "POST", publishPath, body, "fromASID", by.asid, "toASID", "999999999999",
		"InteractionID", "urn:nhs:names:services:events:"+event+".Write")
}

func (r *correctionRig) vaccination(by author, kind, day string) *httptest.ResponseRecorder {
	message, err := os.ReadFile("../services/immunisations/testdata/message.json")
	if err != nil {
		r.t.Fatal(err)
	}
	body := strings.NewReplacer("9991679847", r.patient.number, `"m-1"`, strconv.Quote(r.patient.number), "LOT-1", "WRONG")
	return r.publish(by, "Vaccinations", body.Replace(string(message)), kind, day)
}

func (r *correctionRig) screening(by author, kind, day, outcome string) *httptest.ResponseRecorder {
	body := hearingScreen(r.t, r.patient.number, "entry.4.resource.outcome.text", strconv.Quote(outcome))
	return r.publish(by, "NewbornHearing", body, kind, day)
}

func (r *correctionRig) result(by author, status, day, conclusion string) *httptest.ResponseRecorder {
	return r.sendAs(by, "app:lab", "POST", labPath, numberedReport(r.patient.number, status, day, conclusion, "Histology"))
}

// numberedReport returns a document with a new identifier and the report number H-1, issued on a day of November 2025.
func numberedReport(number, status, day, conclusion, test string) string {
	return labDocument(number, uuid.NewString(), "entry.0.resource.identifier", `{"system":"urn:reports","value":"H-1"}`,
		labReportAt+"status", strconv.Quote(status), labReportAt+"issued", `"2025-11-`+day+`T15:00:00Z"`,
		labReportAt+"conclusion", strconv.Quote(conclusion),
		"entry.-1", `{"resource":{"resourceType":"Observation","code":{"coding":[{"system":"urn:tests","code":"`+test+`"}]}}}`)
}

func (r *correctionRig) gpSummary(by author, day, text string) *httptest.ResponseRecorder {
	body := withJSON(summaryOf(r.patient.number, uuid.NewString()), "timestamp", `"2025-11-`+day+`T15:00:00+00:00"`,
		"entry.0.resource.section.0.text", `{"status":"generated","div":`+strconv.Quote(xhtml(text))+`}`)
	return r.sendAs(by, "user:clinician", "POST", scr+"/Bundle", body, "NHSD-Session-URID", "555254240100")
}

func xhtml(text string) string { return `<div xmlns="http://www.w3.org/1999/xhtml">` + text + `</div>` }

func (r *correctionRig) prescription(by author, name string) *httptest.ResponseRecorder {
	body := strings.NewReplacer("E725A8-A83008-E4287S", prescriptionID(r.serial), prescribed, r.patient.number,
		`"A83008"`, strconv.Quote(by.organisation)).Replace(prescriptionMessage(r.t, name))
	return r.sendAs(by, "user:prescriber", "POST", eps+"/$process-message", body)
}

func (r *correctionRig) submission(by author, status string) *httptest.ResponseRecorder {
	mailbox := by.organisation + strings.ToUpper(by.application)
	r.submit(mailbox, "file", encounter(r.patient.number, r.patient.number, status))
	inbox, id := "/messageexchange/"+mailbox+"/inbox", ""
	r.await("a report", func() bool {
		id = gjson.Get(r.ask(mailbox, "GET", inbox, "").Body.String(), "messages.0").Str
		return id != ""
	})
	return r.ask(mailbox, "PUT", inbox+"/"+id+"/status/acknowledged", "")
}

func (r *correctionRig) plan(by author, name string) *httptest.ResponseRecorder {
	return r.sendAs(by, "la:"+by.organisation, "PUT", "/cpis/FHIR/R4/plans/"+r.patient.number+"/CPP", fmt.Sprintf(`{
		"nhsNumber":%q,"planType":"CPP","startDate":"2024-01-01","localAuthority":{"code":%q,"name":%q,
		"officeHoursPhone":"01134960001","emergencyDutyTeamPhone":"01134960002"}}`, r.patient.number, by.organisation, name))
}

func (r *correctionRig) referral(by author, edits ...string) *httptest.ResponseRecorder {
	return r.sendAs(by, "app:bars:"+by.organisation, "POST", bars+"/$process-message",
		referralMessage(r.patient.number, edits...), barsHeaders(by.organisation, centre)...)
}

// shows returns a check that a clinician's read of a path, in which NUMBER stands for the patient, has a text.
func shows(path, text string) func(*correctionRig) bool {
	return func(r *correctionRig) bool {
		return strings.Contains(r.get(strings.Replace(path, "NUMBER", r.patient.number, 1)).Body.String(), text)
	}
}

// What becomes of a correction or withdrawal.
const (
	applied  = "applied"
	rejected = "rejected"
	// separate means that it is accepted, but is not about the original, which stands.
	separate = "separate"
)

// correctable is a kind of record that can be corrected or withdrawn.
type correctable struct {
	name                 string
	original, correction func(*correctionRig, author) *httptest.ResponseRecorder
	// stands reports whether the original is in force.
	stands func(*correctionRig) bool
	// These say what becomes of a correction that arrives first, that comes from another application of the organisation,
	// from an organisation that has taken over only a part of it, and from its successor.
	overtaking, newApplication, stranger, successor string
}

// correctables has the table of docs/operations/mergers.md.
func correctables() []correctable {
	type rig = *correctionRig
	type response = *httptest.ResponseRecorder
	const everything = recordPath + "NUMBER/$everything"
	benign := func(r rig, by author) response { return r.result(by, "final", "01", "WRONG") }
	clear := func(r rig, by author) response { return r.screening(by, "new", "01", "WRONG") }
	var death string
	return []correctable{{
		"a corrected result", benign, func(r rig, by author) response { return r.result(by, "corrected", "02", "Melanoma") },
		shows(reportsPath+ofPatient+"NUMBER", "WRONG"), applied, applied, separate, applied,
	}, {
		"a withdrawn result", benign, func(r rig, by author) response { return r.result(by, "entered-in-error", "02", "-") },
		shows(reportsPath+ofPatient+"NUMBER", "WRONG"), applied, applied, separate, applied,
	}, {
		"a corrected screening", clear, func(r rig, by author) response { return r.screening(by, "update", "02", "None") },
		shows(everything, "WRONG"), applied, applied, separate, applied,
	}, {
		"a withdrawn screening", clear, func(r rig, by author) response { return r.screening(by, "delete", "02", "None") },
		shows(everything, "WRONG"), applied, applied, separate, applied,
	}, {
		"a vaccination message", func(r rig, by author) response { return r.vaccination(by, "new", "01") },
		func(r rig, by author) response { return r.vaccination(by, "delete", "02") },
		shows(everything, "WRONG"), applied, applied, separate, applied,
	}, {
		"a vaccination", func(r rig, by author) response {
			return r.create(by, "app:imms", imms, dose(r.t, r.patient.number, uuid.NewString(), "lotNumber", `"WRONG"`))
		},
		func(r rig, by author) response { return r.sendAs(by, "app:imms", "DELETE", imms+"/"+r.id, "") },
		shows(everything, "WRONG"), rejected, applied, applied, applied,
	}, {
		"a GP summary", func(r rig, by author) response { return r.gpSummary(by, "01", "WRONG") },
		func(r rig, by author) response { return r.gpSummary(by, "02", "Penicillin") },
		shows(recordPath+"NUMBER/$summary", "WRONG"), applied, applied, applied, applied,
	}, {
		"a prescription", func(r rig, by author) response { return r.prescription(by, "order.json") },
		func(r rig, by author) response {
			resp := r.prescription(by, "cancel.json")
			resp.Code = 200 // an early cancellation gets R-0008, and takes effect all the same
			return resp
		},
		func(r rig) bool { return !shows(everything+"?_type=MedicationRequest", `"status":"cancelled"`)(r) },
		applied, applied, applied, applied,
	}, {
		"an implant", func(r rig, by author) response {
			return r.create(by, "app:implants", implantPath, hipImplant(r.patient.number, "WRONG"))
		}, func(r rig, by author) response {
			body := hipImplant(r.patient.number, "WRONG", "status", `"entered-in-error"`)
			return r.sendAs(by, "app:implants", "PUT", implantPath+"/"+r.id, body, "If-Match", `W/"1"`)
		}, shows(implantPath+ofPatient+"NUMBER", "WRONG"), rejected, applied, applied, applied,
	}, {
		"a pointer", func(r rig, by author) response {
			return r.create(by, "app", producerPath+"/DocumentReference",
				ownPointer(r.patient.number, "custodian.identifier.value", strconv.Quote(by.organisation), "description", `"WRONG"`))
		},
		func(r rig, by author) response {
			return r.sendAs(by, "app", "DELETE", producerPath+"/DocumentReference/"+r.id, "")
		},
		shows(consumerPath+"/DocumentReference?subject:identifier="+identified+"NUMBER", "WRONG"),
		rejected, applied, rejected, rejected,
	}, {
		"a referral", func(r rig, by author) response {
			resp := r.referral(by)
			r.id = gjson.Get(resp.Body.String(), msgFocus+"id").Str
			return resp
		}, func(r rig, by author) response { return r.referral(by, updating(r.id, "revoked")...) },
		func(r rig) bool {
			resp := r.send("app:bars:X27", "GET", bars+"/ServiceRequest/"+r.id, "", barsHeaders("X27", centre)...)
			return r.expect(resp, 200).Get("status").Str == "active"
		}, rejected, applied, rejected, rejected,
	}, {
		"a submitted line", func(r rig, by author) response { return r.submission(by, "finished") },
		func(r rig, by author) response { return r.submission(by, "entered-in-error") },
		shows(everything, `"resourceType":"Encounter"`), separate, applied, separate, applied,
	}, {
		"a child protection plan", func(r rig, by author) response { return r.plan(by, "WRONG") },
		func(r rig, by author) response { return r.plan(by, "Leeds") },
		shows("/cpis/FHIR/R4/CareTeam?setting=ED&care=scheduled&patient=NUMBER", "WRONG"), separate, applied, separate, separate,
	}, {
		"a death", func(r rig, by author) response {
			if death == "" {
				death = deathEvent(r.serial, "", "2024-05-01", r.patient)
			}
			defer func() { death = "" }()
			return r.sendAs(by, "app:registrar", "POST", deathsPath, death, "Content-Type", "application/json")
		}, func(r rig, by author) response {
			if r.id == absentID { // events are ordered by the times at which they were made
				death = deathEvent(r.serial, "", "2024-05-01", r.patient)
			}
			body := deathEvent(r.serial, "cancelled", "2024-05-01", r.patient)
			return r.sendAs(by, "app:registrar", "POST", deathsPath, body, "Content-Type", "application/json")
		}, shows(pds+"/Patient/NUMBER", "deceasedDateTime"), applied, applied, applied, applied,
	}}
}

const absentID = "3d0c1c5e-8f0a-4c55-9a1b-2f2f8f0f6a01"

// enrol registers an author's organisation, mailbox and permissions.
func (s *spine) enrol(by author) {
	s.expect(s.adminJSON("POST", "organisations", fmt.Sprintf(`{"ods":%q,"asids":[%q]}`, by.organisation, by.asid)), 200)
	id := by.organisation + strings.ToUpper(by.application)
	s.change(string(mailboxes.RegistrySubject(id)), txn.Rule("", func(tx *txn.Tx) error {
		return mailboxes.Register(tx, mailboxes.Mailbox{ID: id, ODS: by.organisation, Password: "password", SharedKey: "key"})
	}))
	s.change(string(pointers.PermissionKey(by.application, by.organisation).Subject), txn.Rule("", func(tx *txn.Tx) error {
		return pointers.Grant(tx,
			pointers.Permission{Application: by.application, Organisation: by.organisation, Types: pointers.KnownTypes()})
	}))
}

// succeed records on both sides that one organisation has taken over from another, which may stay open.
func (s *spine) succeed(old, successor string, closed bool) {
	listOrganisation(s.t, s.env().Store, old, closed, successor)
	key := directory.OrganisationKey(successor)
	s.change(string(key.Subject), txn.Rule(key.Subject, func(tx *txn.Tx) error {
		o := directory.Organisation{Successions: []directory.Succession{{Old: old, New: successor}}}
		txn.Table[directory.Organisation]{ID: key.Table}.Put(tx, key, o)
		return nil
	}))
	s.pass(time.Second)
}

func TestWhatBecomesOfEveryCorrection(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s, serial := newSpine(t), 0
		(&secretWorld{spine: s}).register()
		first, colleague := author{"X27", "old", "200000000901"}, author{"X27", "new", "200000000901"}
		heir := author{"X28", "heir", "200000000902"}
		for _, by := range []author{first, colleague, heir} {
			s.enrol(by)
		}
		try := func(situation string, kind correctable, by author, overtakes bool, want string) {
			serial++
			r := &correctionRig{clinicalRig: clinicalRig{spine: s}, serial: serial, id: absentID}
			r.patient = details{nth(100 + serial), "Ormerod", "Harold", "male", fmt.Sprintf("19%02d-03-15", serial), "OL14 5QG"}
			s.load(r.patient.plain())
			var resp *httptest.ResponseRecorder
			if overtakes {
				resp = kind.correction(r, by)
			}
			r.id = ""
			if original := kind.original(r, first); original.Code >= 300 || !overtakes && !kind.stands(r) {
				t.Errorf("%s: the original is not in force: %d %.500s", kind.name, original.Code, original.Body)
				return
			}
			if !overtakes {
				resp = kind.correction(r, by)
			}
			got := applied
			if resp.Code >= 300 {
				got = rejected
			} else if kind.stands(r) {
				got = separate
			}
			if got != want {
				t.Errorf("%s, %s: the correction is %s, want %s: %d %.300s", kind.name, situation, got, want, resp.Code, resp.Body)
			}
		}
		s.succeed("X27", "X28", false)
		for _, kind := range correctables() {
			try("overtaking", kind, first, true, kind.overtaking)
			try("overtaking from a new application", kind, colleague, true, kind.overtaking)
			try("from a new application", kind, colleague, false, kind.newApplication)
			try("from a stranger", kind, heir, false, kind.stranger)
		}
		s.succeed("X27", "X28", true)
		for _, kind := range correctables() {
			try("from the successor", kind, heir, false, kind.successor)
			if kind.overtaking == applied {
				try("overtaking from the successor", kind, heir, true, kind.successor)
			}
		}
	})
}
