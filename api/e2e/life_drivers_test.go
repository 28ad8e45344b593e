package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/carry"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// lifeDriver writes and reads one kind of record for TestLifeEventsAgainstAModel.
type lifeDriver struct {
	// write sends a record for r.under that contains r.mark(), in r.note() if it can hold free text. It sets r.id if
	// readByID is set. It is nil only if the life events themselves write the kind.
	write func(w *lifeWorld, r *lifeRecord) error
	// read returns a response with the records of n's patient.
	read     func(w *lifeWorld, n *lifeNumber) string
	readByID func(w *lifeWorld, id string) (status int, response string)
	// If set, check makes further checks of one record.
	check func(w *lifeWorld, r *lifeRecord)
	// replaces means that a write replaces the patient's earlier records, and single that it is sent only if the patient
	// has no open one. showsOne means that a read may choose among those that a merge has brought together.
	replaces, single, showsOne bool
	// remembers means that a replacement holds again when the same numbers are merged again.
	remembers bool
	// keepsNewest means that the service may end all but the newest of a patient's open records.
	keepsNewest bool
	// If set, limit is the number of records that the service accepts for a patient.
	limit int
	// openStatus is the status of a resource that a death must end.
	openStatus string
	// If set, other drives the records that another API stores in the same table.
	other *lifeDriver
}

const lifeMailbox = "A83008GP"

func lifeDrivers() map[record.Table]lifeDriver {
	all := map[record.Table]lifeDriver{people.MergeListTable: {}, record.DeathRegistrations: {}, record.LegalHolds: {}}
	all[record.PatientLists] = lifeDriver{} // a membership has no content to follow; see TestListsOfPatients
	for _, some := range []map[record.Table]lifeDriver{demographicDrivers(), clinicalDrivers(), choiceDrivers()} {
		maps.Copy(all, some)
	}
	return all
}

// body returns the body of a response, which must not be a server error.
func (w *lifeWorld) body(resp *httptest.ResponseRecorder) string {
	if resp.Code >= 500 {
		w.t.Errorf("status %d: %s", resp.Code, resp.Body)
	}
	return resp.Body.String()
}

// outcome returns an error unless a write succeeded.
func (w *lifeWorld) outcome(resp *httptest.ResponseRecorder) error {
	body := w.body(resp)
	if resp.Code >= 300 {
		return fmt.Errorf("status %d: %.500s", resp.Code, body)
	}
	return nil
}

// created is like outcome, and takes the record's ID from the response.
func (w *lifeWorld) created(r *lifeRecord, resp *httptest.ResponseRecorder) error {
	r.id = gjson.Get(resp.Body.String(), "id").Str
	if resp.Header().Get("Location") != "" {
		location, _, _ := strings.Cut(resp.Header().Get("Location"), "/_history")
		r.id = path.Base(location)
	}
	return w.outcome(resp)
}

// readingAt returns a read of a path. NUMBER in the path or the persona stands for the NHS number.
func readingAt(as, path string, headers ...string) func(*lifeWorld, *lifeNumber) string {
	return func(w *lifeWorld, n *lifeNumber) string {
		fill := strings.NewReplacer("NUMBER", n.number).Replace
		return w.body(w.send(fill(as), "GET", fill(path), "", slices.Clone(headers)...))
	}
}

func readingType(resourceType string) func(*lifeWorld, *lifeNumber) string {
	return readingAt("user:clinician", recordPath+"NUMBER/$everything?_type="+resourceType)
}

func readingID(as, prefix string, headers ...string) func(*lifeWorld, string) (int, string) {
	return func(w *lifeWorld, id string) (int, string) {
		resp := w.send(as, "GET", prefix+id, "", slices.Clone(headers)...)
		return resp.Code, w.body(resp)
	}
}

// embedded returns the Patient that a client puts into a record.
func (n *lifeNumber) embedded() string {
	return fmt.Sprintf(`{"resourceType":"Patient","id":"pat","identifier":[{"system":%q,"value":%q}],"gender":"female",
		"birthDate":%q,"name":[{"family":%q,"given":[%q]}],"address":[{"postalCode":%q}]}`,
		people.NumberSystem, n.number, n.birth, n.family, n.given, n.postcode)
}

func (r *lifeRecord) notes() string { return `[{"text":"` + r.note() + `"}]` }

func demographicDrivers() map[record.Table]lifeDriver {
	const patient, cards = "patient-access:NUMBER", pds + "/Coverage?subscriber:identifier="
	return map[record.Table]lifeDriver{
		record.Demographics: {
			replaces: true, read: readingAt("user:clinician", pds+"/Patient/NUMBER"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				sent := r.under.details
				r.under = r.under.survivor()
				return w.outcome(w.patch(sent, fmt.Sprintf(`{"op":"replace","path":"/address/0/id","value":%q},
					{"op":"replace","path":"/address/0/line/0","value":%q}`,
					gjson.Get(w.readPatient(sent.number).Body.String(), "address.0.id").Str, r.mark())))
			},
		},
		record.RelatedPersons: {
			read: readingAt("user:clinician", pds+"/Patient/NUMBER/RelatedPerson"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				if !r.under.isValid() {
					return errors.New("no file has this number")
				}
				var all []json.RawMessage
				for _, own := range append(w.current(r.kind, r.under), r) {
					if own.under == r.under {
						all = append(all, []byte(`{"resourceType":"RelatedPerson","id":"`+own.mark()+`"}`))
					}
				}
				return w.store.Update(w.t.Context(), record.Subject(r.under.number), func(tx *txn.Tx) error {
					return demographics.LoadRelatedPersons(tx, all)
				})
			},
		},
		record.Coverages: {
			replaces: true, showsOne: true, read: readingAt(patient, cards+"NUMBER"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				as := "patient-access:" + r.under.number
				return w.outcome(w.ask(as, "POST", pds+"/Coverage", fmt.Sprintf(`{"resourceType":"Coverage","status":"active",
					"identifier":[{"value":%q}],"subscriber":{"identifier":{"value":%q}},"period":{"end":"2040-12-31"},
					"beneficiary":{"identifier":{"value":"1"}},"payor":[{"identifier":{"value":"3"}}]}`, r.mark(), r.under.number),
					"If-Match", w.ask(as, "GET", cards+r.under.number, "").Header().Get("Etag")))
			},
		},
		record.RegistrationTasks: {
			single: true, keepsNewest: true, limit: 5, openStatus: "requested",
			read:     readingAt(patient, gpTasks+ofPatient+"NUMBER"),
			readByID: readingID(newGP, gpTasks+"/"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				return w.created(r, w.ask(newGP, "POST", gpTasks,
					gpApplication(r.under.number, "B86016", "description", strconv.Quote(r.note()))))
			},
		},
		record.ProxyRoles: {
			openStatus: "active", read: (*lifeWorld).readRoles, readByID: readingID("user:clinician", proxyRoles+"/"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				w.load(details{r.carer(), "Carer", "Ann", "female", "1920-01-01", "YO1 7HH"}.plain())
				return w.created(r, w.ask("app:proxies", "POST", proxyRoles, proxyRoleBody(r.under.number, r.carer())))
			},
			check: (*lifeWorld).checkProxyAccess,
		},
		record.Subscriptions: {
			write: (*lifeWorld).subscribe, read: (*lifeWorld).readSubscriptions,
		},
	}
}

// carer returns the NHS number of the proxy in a role, which stands for the role's mark.
func (r *lifeRecord) carer() string { return nth(1000 + r.serial) }

func (w *lifeWorld) readRoles(n *lifeNumber) string {
	response := w.body(w.get(proxyRoles + "?patient:identifier=" + n.number))
	for _, r := range w.records {
		if r.kind.Table == record.ProxyRoles {
			response = strings.ReplaceAll(response, r.carer(), r.mark())
		}
	}
	return response
}

// checkProxyAccess checks that a role opens the record of its patient while it is in force, and never another.
func (w *lifeWorld) checkProxyAccess(r *lifeRecord) {
	for _, n := range w.numbers {
		resp := w.ask("proxy:"+r.carer()+":"+n.number, "GET", pds+"/Patient/"+n.number, "")
		if want := n.survivor() == r.under.survivor() && n.isVisible() && !r.ended; (resp.Code == 200) != want {
			w.t.Errorf("the proxy %s of %s gets %d for %s", r.mark(), r.under.number, resp.Code, n.number)
		}
	}
}

func (w *lifeWorld) subscribe(r *lifeRecord) error {
	return w.created(r, w.send("nems:A83008", "POST", nems+"/Subscription", fmt.Sprintf(`{"resourceType":"Subscription",
		"status":"requested","reason":"Direct care","channel":{"type":"message","endpoint":%q},"contact":[{"system":"url",
		"value":"https://directory.spineservices.nhs.uk/STU3/Organization/A83008","use":"work"}],"criteria":%q}`, lifeMailbox,
		"/Bundle?type=message&serviceType=GP&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|"+r.under.number+
			"&MessageHeader.event=pds-record-change-1&MessageHeader.event=newborn-hearing-1&tag="+r.mark()),
		subscriptionHeaders("Post")...))
}

func subscriptionHeaders(verb string) []string {
	return []string{"fromASID", "200000000115", "toASID", "999999999999", "InteractionID", synchronising + verb}
}

// readSubscriptions reads by ID, because there is no search by NHS number.
func (w *lifeWorld) readSubscriptions(n *lifeNumber) (all string) {
	for _, r := range w.records {
		if r.kind.Table == record.Subscriptions && r.under.survivor() == n.survivor() {
			all += w.body(w.send("nems:A83008", "GET", nems+"/Subscription/"+r.id, "", subscriptionHeaders("Get")...))
		}
	}
	return strings.ReplaceAll(all, `\u0026`, "&")
}

func clinicalDrivers() map[record.Table]lifeDriver {
	const clinician, helpline = "user:clinician", "app:bars:X27"
	return map[record.Table]lifeDriver{
		record.Immunisations: {
			read: readingAt("app:imms", byPerson+"NUMBER"), readByID: readingID("app:imms", imms+"/"),
			check: (*lifeWorld).checkRecall,
			write: func(w *lifeWorld, r *lifeRecord) error {
				return w.created(r, w.send("app:imms", "POST", imms, dose(w.t, r.under.number, uuid.NewString(),
					"lotNumber", strconv.Quote(r.mark()), "contained.0", r.under.embedded())))
			},
		},
		record.Implants: {
			read: readingAt(clinician, implantPath+ofPatient+"NUMBER"), readByID: readingID(clinician, implantPath+"/"),
			check: (*lifeWorld).checkRecall,
			write: func(w *lifeWorld, r *lifeRecord) error {
				return w.created(r, w.ask("app:implants", "POST", implantPath, hipImplant(r.under.number, strconv.Itoa(r.serial),
					"contained.0.lotNumber", strconv.Quote(r.mark()), "note", r.notes())))
			},
		},
		record.Pointers: {
			read:     func(w *lifeWorld, n *lifeNumber) string { return w.body(w.pointers(n.number)) },
			readByID: readingID(clinician, consumerPath+"/DocumentReference/"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				return w.created(r, w.send(clinician, "POST", producerPath+"/DocumentReference",
					ownPointer(r.under.number, "description", strconv.Quote(r.note()))))
			},
		},
		record.Prescriptions: {
			openStatus: "active", write: (*lifeWorld).order, read: readingType("MedicationRequest"),
			readByID: readingID(clinician, tracker+"/",
				"nhsd-organization-uuid", "A83008", "nhsd-identity-uuid", "1", "nhsd-session-jobrole", "R8000",
				"NHSD-Session-URID", "555254240100"),
		},
		record.Referrals: {
			single: true, openStatus: "active", other: eReferralDriver(),
			read:     readingAt(helpline, bars+"/ServiceRequest"+ofPatient+"NUMBER", barsHeaders("X27", centre)...),
			readByID: readingID(helpline, bars+"/ServiceRequest/", barsHeaders("X27", centre)...),
			write: func(w *lifeWorld, r *lifeRecord) error {
				resp := w.send(helpline, "POST", bars+"/$process-message", referralMessage(r.under.number,
					msgFocus+"note", r.notes(), "entry.2.resource", r.under.embedded()), barsHeaders("X27", centre)...)
				r.id = gjson.Get(resp.Body.String(), msgFocus+"id").Str
				return w.outcome(resp)
			},
		},
		record.ResultDocuments: {
			read: readingAt(oldGP, reportsPath+ofPatient+"NUMBER"), readByID: readingID(oldGP, resultPath),
			write: func(w *lifeWorld, r *lifeRecord) error {
				return w.created(r, w.ask("app:lab", "POST", labPath, labDocument(r.under.number, uuid.NewString(),
					labReportAt+"conclusion", strconv.Quote(r.note()), "entry.-1", `{"resource":`+r.under.embedded()+`}`)))
			},
		},
		record.NewbornResults: {
			read: readingType("Observation"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				body := hearingScreen(w.t, r.under.number, "entry.4.resource.outcome.text", strconv.Quote(r.note()),
					"entry.1.resource.identifier.0.value", strconv.Quote(uuid.NewString()))
				body = strings.NewReplacer("Kenworth", r.under.family, "6b1d0c52", fmt.Sprintf("%08x", r.serial)).Replace(body)
				return w.outcome(w.ask("nems:A83008", "POST", publishPath, body, hearingHeaders...))
			},
		},
		record.Activities: {
			read: readingType("Condition"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				w.submit("CLINIC", r.mark(), fmt.Sprintf(`{"resourceType":"Condition","identifier":[{"value":%q}],"note":%s,"subject":%s}`,
					uuid.NewString(), r.notes(), numberReference(r.under.number)))
				if report := w.submissionReport(r.mark()); !strings.HasPrefix(report, "[1,1,") {
					return errors.New(report)
				}
				return nil
			},
		},
		record.SummaryStates: {
			replaces: true, read: readingAt(clinician, recordPath+"NUMBER/$summary"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				return w.outcome(w.send(clinician, "POST", scr+"/Bundle", withJSON(summaryOf(r.under.number, uuid.NewString()),
					"entry.1.resource.name", `[{"family":"`+r.under.family+`"}]`, "entry.0.resource.section.0.text",
					`{"status":"generated","div":`+strconv.Quote(carry.Narrative(r.note()))+`}`)))
			},
		},
		record.SafeguardingPlans: {
			replaces: true, showsOne: true,
			read: readingAt(clinician, "/cpis/FHIR/R4/CareTeam?setting=ED&care=unscheduled&patient=NUMBER"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				return w.outcome(w.ask("la:E08000035", "PUT", "/cpis/FHIR/R4/plans/"+r.under.number+"/CPP", fmt.Sprintf(`{
					"nhsNumber":%q,"planType":"CPP","startDate":"2024-01-01","localAuthority":{"code":"E08000035","name":%q,
					"officeHoursPhone":"01134960001","emergencyDutyTeamPhone":"01134960002"}}`, r.under.number, r.mark())))
			},
		},
	}
}

func (w *lifeWorld) order(r *lifeRecord) error {
	n, now := r.under, w.Now().UTC()
	r.id = prescriptionID(r.serial)
	body := strings.NewReplacer("2026-11-20T11:00:00Z", now.Format(time.RFC3339), "2026-11-20", now.Format(time.DateOnly),
		"E725A8-A83008-E4287S", r.id, "11111111-", fmt.Sprintf("%08x-", r.serial), "2 times a day for 10 days", r.note(),
		prescribed, n.number, "TWITCHETT", n.family, "STACEY", n.given, "KT11 2QY", n.postcode,
	).Replace(prescriptionMessage(w.t, "order.json"))
	return w.outcome(w.ask("user:prescriber", "POST", eps+"/$process-message", body, "Content-Type", "application/fhir+json"))
}

func choiceDrivers() map[record.Table]lifeDriver {
	return map[record.Table]lifeDriver{
		record.Preferences: {
			single: true, showsOne: true, readByID: readingID("user:ndop", optOut+"/"),
			read: func(w *lifeWorld, n *lifeNumber) string { return w.body(w.consent(n.number)) },
			write: func(w *lifeWorld, r *lifeRecord) error {
				return w.created(r, w.send("user:ndop", "POST", optOut,
					withJSON(consentOf(r.under.number, "active"), "policy.0.uri", `"https://www.gov.uk/`+r.mark()+`"`)))
			},
		},
		record.InvitationPreferences: {
			replaces: true, remembers: true, read: readingAt("user:clinician", choicesPath+"NUMBER"),
			write: func(w *lifeWorld, r *lifeRecord) error {
				version := gjson.Get(w.body(w.get(choicesPath+r.under.number)), "meta.versionId").Int()
				return w.outcome(w.decline(r.under.number, r.mark(), int(version)))
			},
		},
		record.Communications: {
			read: readingAt("patient-access:NUMBER", recordPath+"NUMBER/$everything"), write: (*lifeWorld).invite,
		},
	}
}

// invite calls a group that has only the record's patient. It names no number, so the survivor gets the invitation.
func (w *lifeWorld) invite(r *lifeRecord) error {
	if r.under = r.under.survivor(); !r.under.isValid() {
		return errors.New("the date of birth would select another identity")
	}
	group := w.group("app:bulk", uuid.NewString(), "Patient?birthdate="+r.under.birth)
	job := w.awaitJob("app:bulk", w.kickOff("app:bulk", "POST", group+"/$call", `{"resourceType":"Parameters","parameter":[
		{"name":"category","valueCoding":{"system":"urn:screening","code":"`+r.mark()+`"}},
		{"name":"round","valueString":"1"},{"name":"interval","valueString":"P1Y"}]}`))
	w.ask("app:bulk", "DELETE", job.path, "")
	w.ask("app:bulk", "DELETE", bulkBase+group, "")
	if len(job.output) != 1 {
		return fmt.Errorf("%d invitations", len(job.output))
	}
	return nil
}
