package e2e

import (
	"fmt"
	"log/slog"
	"net/url"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/audit/archive"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

const resourceIDs = "entry.#.resource.id"

// pagedLists returns the fixtures of TestListsHavePages by operation.
func pagedLists() map[string]func(*testing.T) pagedList {
	// posted sends the first request of a list with POST.
	posted := func(build func(*testing.T) (*personaRig, pagedList), as, at, body string, headers ...string) func(*testing.T) pagedList {
		return func(t *testing.T) pagedList {
			r, l := build(t)
			if at != "" {
				l.post = func() string { return r.call(as, "POST", at, body, headers...).is(200).Body.String() }
			}
			return l
		}
	}
	own := func(t *testing.T) (*personaRig, pagedList) { return pagedPointers(t, producer) }
	all := func(t *testing.T) (*personaRig, pagedList) { return pagedPointers(t, consumer) }
	pointerSearch := `{"subject:identifier":"` + identified + self + `","_count":40}`
	return map[string]func(*testing.T) pagedList{
		"ReadEverything": posted(pagedRecord, "", "", ""),
		"ReadEverythingByBody": posted(pagedRecord, "user:clinician", recordPath+self+"/$everything",
			`{"resourceType":"Parameters","parameter":[{"name":"_count","valueInteger":3000}]}`),
		"SearchImmunizations": posted(pagedVaccinations, "", "", ""),
		"SearchImmunizationsByForm": posted(pagedVaccinations, "app:imms", imms+"/_search", vaccinationPages,
			"Content-Type", "application/x-www-form-urlencoded"),
		"FetchWorklist":           pagedWorklist,
		"SearchEReferralSlots":    pagedEReferralSlots,
		"SearchOwnPointers":       posted(own, "", "", ""),
		"SearchPointers":          posted(all, "", "", ""),
		"SearchOwnPointersByBody": posted(own, "user:clinician", producer+"/_search", pointerSearch, asPractice...),
		"SearchPointersByBody":    posted(all, "user:clinician", consumer+"/_search", pointerSearch, asPractice...),
		"SearchRecord":            pagedRecordSearch,
		"ListOwnPointers": func(t *testing.T) pagedList {
			_, l := own(t)
			l.first = producer + "/$inventory?_count=60"
			return l
		},
		"SearchRecord, pointers": func(t *testing.T) pagedList {
			_, l := all(t)
			l.items, l.first = "hits.#.id", recordSearchPath+self+"?_content=xxxxx&sections=pointers"
			return l
		},
		"FindAccesses":            func(t *testing.T) pagedList { return pagedAccesses(t, "&_count=70", 2) },
		"FindAccesses, own":       func(t *testing.T) pagedList { return pagedAccesses(t, "", 10) },
		"SearchResults":           pagedResults,
		"SearchRegistrationTasks": pagedTasks,
		"SearchProxyRoles":        pagedRoles,
		"ReadConsentHistory":      pagedConsents,
		"SearchReferrals":         pagedReferrals,
		"SearchAppointments":      pagedAppointments,
		"SearchSlots":             pagedSlots,
		"FindServices":            pagedServices,
		"SearchWorkflow":          pagedWorkflow,
		"ListInbox":               pagedInbox,
		"ListSignals":             pagedSubscriptions,
		"SearchOrganisations":     pagedOrganisations,
		"FindRecipients":          pagedRecall,
		"ListIssues":              pagedIssues,
		"SearchMeasures":          pagedMeasures,
		"ListDeaths":              pagedDeaths,
	}
}

var asPractice = []string{"NHSD-End-User-Organisation-ODS", "A83008"}

// longText returns a JSON string that makes a resource large.
func longText(bytes int) string { return strconv.Quote(strings.Repeat("x", bytes)) }

// newListRig returns a rig with the patient self, and with the sandbox's mailboxes and permissions.
func newListRig(t *testing.T, personas ...string) *personaRig {
	r := newBarsRig(t).personaRig
	for _, name := range personas {
		r.tokens[access.TokenID(name)], _ = access.PersonaCaller(name)
	}
	return r
}

// pages returns a pagedList.get.
func (r *personaRig) pages(as string, headers ...string) func(string) string {
	return func(at string) string { return r.call(as, "GET", at, "", headers...).is(200).Body.String() }
}

func (r *personaRig) update(subject record.Subject, fn txn.Func) {
	if _, err := r.cluster.Update(r.Context(), subject, record.RequestID{}, txn.Rule(subject, fn)); err != nil {
		r.Fatal(err)
	}
}

// storeCondition stores a submitted Condition of the patient self, at a random place in the record.
func (r *personaRig) storeCondition(i int) string {
	id := uuid.NewString()
	r.update(self, func(tx *txn.Tx) error {
		tx.BlindWrite(record.Write{Key: record.Key{Subject: self, Table: record.Activities, Rest: id}, Version: 1,
			Attributes: []byte("Condition"), Body: fmt.Appendf(nil,
				`{"resourceType":"Condition","id":%q,"recordedDate":"2020-01-%02d","code":{"text":"asthma"}}`, id, 1+i%9)})
		return nil
	})
	return id
}

func pagedRecord(t *testing.T) (*personaRig, pagedList) {
	r := newListRig(t, "app:imms", "app:lab")
	add := func(i int) string {
		switch i % 1000 {
		case 0:
			return path.Base(r.call("app:imms", "POST", imms, dose(t, self, uuid.NewString())).is(201).get(":Location"))
		case 1:
			return r.call("app:lab", "POST", labPath, labDocument(self, strconv.Itoa(i))).is(200).get("id")
		}
		return r.storeCondition(i)
	}
	return r, pagedList{size: 10_010, add: add, items: `entry.#(search.mode=="match")#.resource.id`,
		first: recordPath + self + "/$everything?_count=3337", get: r.pages("user:clinician")}
}

func pagedRecordSearch(t *testing.T) pagedList {
	r := newListRig(t)
	return pagedList{size: 450, add: r.storeCondition, items: "hits.#.id",
		first: recordSearchPath + self + "?_content=asthma", get: r.pages("user:clinician")}
}

const vaccinationPages = "patient.identifier=" + identified + self + "&-immunization.target=*&_count=7"

func pagedVaccinations(t *testing.T) (*personaRig, pagedList) {
	r := newListRig(t, "app:imms")
	add := func(i int) string {
		body := dose(t, self, uuid.NewString(), "reasonCode", `[{"text":`+longText(50_000)+`}]`,
			"occurrenceDateTime", fmt.Sprintf(`"2024-01-0%dT10:00:00+00:00"`, 1+i%5))
		return path.Base(r.call("app:imms", "POST", imms, body).is(201).get(":Location"))
	}
	return r, pagedList{size: 25, add: add, items: `entry.#(search.mode=="match")#.resource.id`,
		first: imms + "?" + vaccinationPages, get: r.pages("app:imms")}
}

func pagedPointers(t *testing.T, base string) (*personaRig, pagedList) {
	r := newListRig(t)
	add := func(int) string {
		body := withJSON(pointerTo("", self), "id", "", "custodian.identifier.value", `"A83008"`, "description", longText(62_000))
		return path.Base(r.call("user:clinician", "POST", producer, body, asPractice...).is(201).get(":Location"))
	}
	return r, pagedList{size: 275, add: add, items: resourceIDs,
		first: base + "?subject:identifier=" + identified + self + "&_count=40", get: r.pages("user:clinician", asPractice...)}
}

// pagedAccesses lists accesses of which one in every few is by another caller. Three share each instant.
func pagedAccesses(t *testing.T, query string, few int) pagedList {
	r := newListRig(t)
	log := apitest.OpenLog(t, apitest.Files{}, t.TempDir())
	shipper := &archive.Shipper{Cluster: r.cluster, Log: log, Keep: 1e6 * time.Hour, Logger: slog.New(slog.DiscardHandler)}
	const size = 450
	add := func(i int) string {
		e := apitest.AccessAt(r.cluster.Time.Add(time.Duration(i/3-size) * time.Minute))
		e.Subjects, e.Operation = []record.Subject{self}, fmt.Sprint("Read", i)
		if i%few != 0 {
			e.Mode, e.Patient = "patient-access", self
		}
		err := log.Append(e)
		if err == nil && (i%5 == 4 || i >= size) {
			_, err = shipper.Round(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		return e.Service + "/" + e.Operation
	}
	return pagedList{size: size, add: add, items: "entry.#.resource.subtype.0.code",
		first: "/access-record/FHIR/R4/AuditEvent?patient=" + self + query, get: r.pages(recordOwner)}
}

func pagedResults(t *testing.T) pagedList {
	r := newListRig(t, "app:lab")
	add := func(i int) string {
		return r.call("app:lab", "POST", labPath, labDocument(self, strconv.Itoa(i))).is(200).get("id")
	}
	return pagedList{size: 10, add: add, items: resourceIDs,
		first: reportsPath + ofPatient + self + "&_count=3", get: r.pages("user:clinician")}
}

func pagedTasks(t *testing.T) pagedList {
	r := newListRig(t)
	r.update("", func(tx *txn.Tx) error {
		return mailboxes.Register(tx,
			mailboxes.Mailbox{ID: "A83008T", ODS: "A83008", Password: "password", SharedKey: "key", Receives: []string{"*"}})
	})
	add := func(i int) string {
		r.loadPerson(someoneAged(i).plain())
		return r.call("user:clinician", "POST", gpTasks, gpApplication(nth(i), "A83008")).is(201).get("id")
	}
	return pagedList{size: 420, add: add, items: resourceIDs, first: gpTasks + ofOwner + "A83008", get: r.pages("user:clinician")}
}

// someoneAged returns one of many adults.
func someoneAged(i int) details {
	return someoneNumbered(i % 90).but(func(d *details) { d.number = nth(i) })
}

func pagedRoles(t *testing.T) pagedList {
	r := newListRig(t, "app:proxies")
	add := func(i int) string {
		r.loadPerson(someoneAged(i).plain())
		r.call("app:proxies", "POST", proxyRoles, proxyRoleBody(nth(i), self)).is(201)
		return nth(i)
	}
	return pagedList{size: 505, add: add, items: "entry.#.resource.patient.identifier.value",
		first: proxyRoles + "?performer:identifier=" + self + "&_count=200", get: r.pages("app:proxies")}
}

func pagedConsents(t *testing.T) pagedList {
	r := newListRig(t, "user:ndop")
	id := path.Base(r.call("user:ndop", "POST", optOut, consentOf(self, "active")).is(201).get(":Location"))
	add := func(i int) string {
		body := withJSON(consentOf(self, []string{"inactive", "active"}[i%2]), "id", strconv.Quote(id))
		r.call("user:ndop", "PUT", optOut+"/"+id, body, "If-Match", fmt.Sprintf(`W/"%d"`, i+1)).is(200)
		return strconv.Itoa(i + 2)
	}
	return pagedList{size: 510, add: add, items: "entry.#.resource.meta.versionId",
		first: optOut + "/" + id + "/_history", get: r.pages("user:ndop")}
}

func (r *barsRig) pagesAtCentre(at string) string {
	return r.as("X26", centre, "GET", at, "").is(200).Body.String()
}

func pagedReferrals(t *testing.T) pagedList {
	r := newBarsRig(t)
	add := func(int) string {
		long := []string{msgFocus + "patientInstruction", longText(400_000)}
		id := r.send(referralMessage(self, long...)).is(200).get(msgFocus + "id")
		r.send(referralMessage(self, updating(id, "revoked", long...)...)).is(200) // only one may be active
		return id
	}
	return pagedList{size: 43, add: add, items: resourceIDs,
		first: "/ServiceRequest" + ofPatient + self + "&_count=10", get: r.pagesAtCentre}
}

func pagedAppointments(t *testing.T) pagedList {
	r := newBarsRig(t)
	add := func(int) string {
		body := appointmentBody(self, r.offer(), "comment", longText(400_000))
		return r.as("X27", centre, "POST", "/Appointment", body).is(200).get("id")
	}
	return pagedList{size: 43, add: add, items: resourceIDs,
		first: "/Appointment" + ofPatient + self + "&_count=10", get: r.pagesAtCentre}
}

func pagedSlots(t *testing.T) pagedList {
	r := newBarsRig(t)
	return pagedList{size: 510, add: func(int) string { return r.offer() }, items: `entry.#(search.mode=="match")#.resource.id`,
		first: slotsQuery("free"), get: r.pagesAtCentre}
}

func mailboxLink(page string) string { return gjson.Get(page, "links.next").Str }

func pagedWorkflow(t *testing.T) pagedList {
	r := newListRig(t)
	add := func(i int) string {
		m := mailboxes.Mailbox{ID: fmt.Sprint("M", i), ODS: fmt.Sprint("B", i%7), Password: "p", SharedKey: "k",
			Receives: []string{[]string{"LETTERS", "*"}[i%2]}}
		r.update("", func(tx *txn.Tx) error { return mailboxes.Register(tx, m) })
		return m.ID
	}
	return pagedList{size: 2100, add: add, items: "results.#.mailbox_id",
		first: "/messageexchange/workflowsearch/LETTERS", get: r.pages("", "Authorization", ""), next: mailboxLink}
}

// pages returns a pagedList.get.
func (s *spine) pages(as string) func(string) string {
	return func(at string) string { return s.expect(s.ask(as, "GET", at, ""), 200).Raw }
}

func pagedInbox(t *testing.T) pagedList {
	s := newSpine(t)
	s.change(string(mailboxes.RegistrySubject("A83008T")), practiceMailbox("A83008T"))
	add := func(int) string {
		sent := s.ask("A83008T", "POST", "/messageexchange/A83008T/outbox", "text", "Mex-To", "A83008T", "Mex-WorkflowID", "W")
		return s.expect(sent, 202).Get("message_id").Str
	}
	return pagedList{size: 25, add: add, items: "messages",
		first: "/messageexchange/A83008T/inbox?max_results=10", get: s.pages("A83008T"), next: mailboxLink}
}

func pagedSubscriptions(t *testing.T) pagedList {
	r := newListRig(t, "app:mns")
	add := func(i int) string {
		return r.call("app:mns", "POST", mns+"/subscriptions", fmt.Sprintf(`{"resourceType":"Subscription","status":"requested",
			"reason":"","criteria":"eventType='pds-change-of-gp-2'","channel":{"type":"message",
			"endpoint":"mesh://X26ABC1?workflow_id=MNS_%d","payload":"application/json"}}`, i)).is(201).get("id")
	}
	return pagedList{size: 110, add: add, items: resourceIDs, first: mns + "/subscriptions", get: r.pages("app:mns")}
}

func pagedOrganisations(t *testing.T) pagedList {
	r := newListRig(t)
	l := pagedList{size: 25, items: "Organisations.#.OrgId", first: "/ORD/2-0-0/organisations?Name=mill&Limit=10", byOffset: true}
	var next string
	l.get = func(at string) string {
		page := r.call("", "GET", at, "").is(200)
		next = page.get(":Next-Page")
		return page.Body.String()
	}
	l.next = func(string) string { return next }
	l.add = func(i int) string {
		code := fmt.Sprintf("B%02d", i*7%25)
		r.call("", "POST", loadRowsPath, `[{"organisation":{"code":"`+code+`","name":"MILL","primaryRole":"RO177"}}]`).is(200)
		l.get(l.first) // the catalogue follows each change
		return code
	}
	return l
}

// afterList returns a list whose pages have the cursor for the parameter after.
func (s *spine) afterList(as, first, items string, add func(i int) string) pagedList {
	return pagedList{size: 7, add: add, items: items, first: first, get: s.pages(as), next: func(page string) string {
		if cursor := gjson.Get(page, "next").Str; cursor != "" {
			return first + "&after=" + url.QueryEscape(cursor)
		}
		return ""
	}}
}

// scattered returns people whose NHS numbers are not in the order of i.
func scattered(i int) details { return someoneNumbered(i * 7 % 23) }

func pagedRecall(t *testing.T) pagedList {
	s := newSpine(t)
	return s.afterList("app:recall", recallPath+"?lot=A1&limit=3", "people.#.nhsNumber", func(i int) string {
		s.load(scattered(i).plain())
		s.vaccinate(scattered(i).number, "A1", vaccineA, "2024-01-01")
		return scattered(i).number
	})
}

func pagedIssues(t *testing.T) pagedList {
	s := newSpine(t)
	return s.afterList("user:clinician", qualityPath+"/issues?practice=A83008&limit=3", "people.#.nhsNumber", func(i int) string {
		s.load(scattered(i).line("U", withPractice, ""))
		return scattered(i).number
	})
}

func pagedDeaths(t *testing.T) pagedList {
	s := newSpine(t)
	return s.afterList(backOffice, deathsPath+"?limit=3", "registrations.#.registration", func(i int) string {
		if w := s.register(i+1, "", "2024-05-01", unnumbered(scattered(i))); w.Code >= 300 {
			t.Fatalf("status %d: %s", w.Code, w.Body)
		}
		return strconv.Itoa(i + 1)
	})
}
