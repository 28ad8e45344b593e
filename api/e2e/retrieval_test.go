package e2e

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/storage/record"
)

const proxyReason = "issue.0.details.coding.0.display"

// provideDocuments behaves as the last segment of the path says.
func provideDocuments(w http.ResponseWriter, r *http.Request) {
	send := func(text string) bool {
		_, err := io.WriteString(w, text)
		return err == nil && http.NewResponseController(w).Flush() == nil
	}
	switch path.Base(r.URL.Path) {
	case "silent":
		<-r.Context().Done()
	case "stalls":
		send("first")
		<-r.Context().Done()
	case "slow":
		for range 3 {
			<-time.After(150 * time.Second)
			send("part")
		}
	case "endless":
		for send(strings.Repeat("x", 1<<14)) {
		}
	case "breaks":
		send("first")
		panic(http.ErrAbortHandler)
	case "closes":
		panic(http.ErrAbortHandler)
	case "huge":
		w.Header().Set("Content-Length", fmt.Sprint(256<<20+1))
	default:
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Disposition", "inline; filename=quincey")
		w.Header().Set("Set-Cookie", "a=b")
		w.WriteHeader(http.StatusEarlyHints)
		_, _ = io.WriteString(w, `{"plan":"rest"}`)
	}
}

func TestProxyAuditsBeforeTheFirstByte(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		r.point("RR8", self, providerAddress+"/plan")
		r.fetch("plan", "Cookie", "a=b", "NHSD-ASID", "1", "X-Original-URL", "/", "Forwarded", "for=a", "Upgrade", "websocket",
			"Connection", "Upgrade, Ssp-From", "X-Request-ID", "1").is(200, "plan", "rest", ":Set-Cookie", "",
			":Content-Security-Policy", "sandbox", ":Cache-Control", "no-store", ":Content-Disposition", "~quincey")
		entry, received := r.observed()
		want := audit.Entry{Time: entry.Time, Source: entry.Source, Mode: "application-restricted", Application: "app", User: "777",
			Organisation: "A83008", Service: "retrieval", Operation: "RetrieveDocument", Subjects: []record.Subject{self},
			Request: "trace-1", Reason: "from system " + senderASID + " to system " + receiverASID, Status: 200}
		if !reflect.DeepEqual(entry, want) {
			r.Errorf("got %+v, want %+v", entry, want)
		}
		headers := http.Header{}
		for i, pairs := 0, proxyHeaders("Forwarded", "for=192.0.2.1", "X-Request-ID", "1", "Content-Type", "application/fhir+json"); i < len(pairs); i += 2 {
			headers.Set(pairs[i], pairs[i+1])
		}
		if got := received[0]; !reflect.DeepEqual(got.Header, headers) || got.Host != "example.com" || got.ContentLength != 0 {
			r.Errorf("the provider received %+v", got)
		}
		r.auditError = audit.ErrUnwritable
		r.fetch("plan").is(503, "plan", "", ":Content-Disposition", "", "issue.0.details.coding.0.code", "503")
	})
}

func TestProxyAuthenticatesSystems(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		const badSender = "~ASID_CHECK_FAILED_MESSAGESENDER_"
		r.point("RR8", self, providerAddress+"/plan")
		for _, name := range []string{"", "other.example", "*.example"} {
			r.fetch("plan", "Test-Certificate", name, "NHSD-ASID", senderASID).is(403, proxyReason, badSender)
			if entry, _ := r.observed(); entry.Organisation != "" || entry.Status != 403 {
				r.Errorf("an unauthenticated request is audited as %+v", entry)
			}
		}
		r.fetch("plan", "Ssp-From", receiverASID).is(403, proxyReason, badSender)
		r.fetch("plan", "Ssp-InteractionID", "unlisted").is(403, proxyReason, badSender)
		r.fetch("plan", "Ssp-To", senderASID).is(403, proxyReason, "~MESSAGERECEIVER_"+senderASID)
		r.fetch("%2e%2e/plan").is(400, proxyReason, "~_VARIES_FROM_TARGETURL_https://example.com")
		r.call("", "POST", "/ssp/"+providerAddress, strings.Repeat("x", 1<<20+1), proxyHeaders("Ssp-InteractionID", "other")...).is(413)

		r.register("200000000003", "RR8", "https://impostor.example", `"timeout":1`) // not the name in the provider's certificate
		r.call("", "GET", "/ssp/https://impostor.example/", "", proxyHeaders("Ssp-InteractionID", "other", "Ssp-To", "200000000003")...).is(502)

		r.call("", "POST", loadRowsPath, `[{"organisation":{"code":"A83008","primaryRole":"RO177","closed":"2026-11-19"}}]`).is(200)
		r.fetch("plan").is(403, proxyReason, badSender)
		if _, received := r.observed(); len(received) > 0 {
			r.Errorf("%d rejected requests reached the provider", len(received))
		}
	})
}

func TestProxyBehindAGateway(t *testing.T) {
	withProxy(t, provideDocuments, func(c *api.Config) { c.Access = access.Gateway{} }, func(r *proxyRig) {
		for asid, status := range map[string]int{senderASID: 200, receiverASID: 403, "": 403} {
			r.fetch("plan", "Ssp-InteractionID", "other", "NHSD-ASID", asid).is(status)
		}
	})
}

func TestProxyFollowsPointers(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		denied := func(name string, headers ...string) {
			r.Helper()
			r.fetch(name, headers...).is(403, proxyReason, "POINTER_CHECK_FAILED")
		}
		asPatient := func(number string) string {
			return unsignedJWT(`{"requesting_patient":"http://fhir.nhs.net/Id/nhs-number|` + number + `"}`)
		}
		r.point("RR7", self, "ssp://example.com/RR8/plan")
		denied("plan")
		r.call("", "POST", loadRowsPath, `[{"succession":{"old":"RR7","new":"RR9"}},{"succession":{"old":"RR9","new":"RR8","date":"2026-11-21"}}]`).is(200)
		denied("plan")
		r.cluster.Time = r.cluster.Time.AddDate(0, 0, 1)
		r.fetch("plan", "Authorization", asPatient(self)).is(200)
		denied("plan", "Authorization", asPatient(someone))
		denied("plan?all=true")

		r.permit("A83008", "http://snomed.info/sct|736373009")
		denied("plan")
		r.permit("A83008", crisisPlan)

		acting := []string{"NHSD-End-User-Organisation-ODS", "RR7"}
		r.call("app", "PUT", producer+"/RR7-"+self, documentPointer("RR7", self, providerAddress+"/moved"), acting...).is(200)
		denied("plan")
		r.fetch("moved").is(200)
		r.call("app", "DELETE", producer+"/RR7-"+self, "", acting...).is(200)
		denied("moved")

		for _, number := range []string{self, someone, "9990000034", "9990000042"} {
			r.point("RR8", number, providerAddress+"/family")
		}
		r.fetch("family").is(200)
		denied("family", "Authorization", asPatient(self))
		r.point("RR8", "9990000050", providerAddress+"/family")
		denied("family")
	})
}

// The URL of a pointer has the rule of documents, whichever interaction and receiver the sender names.
func TestProxyChoosesItsRuleFromTheTarget(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		const elsewhere, denied, sensitive = "200000000003", "POINTER_CHECK_FAILED", "PATIENT_SENSITIVE"
		r.register(elsewhere, "RR7", "https://example.com", `"timeout":200`)
		r.loadPerson(patientWithLocation(someone, "R", "Quincey"))
		r.point("RR8", self, providerAddress+"/open")
		r.point("RR8", someone, providerAddress+"/hidden")
		r.point("RR8", "9990000034", providerAddress+"/about/"+someone)
		for _, test := range []struct{ method, path, interaction, to, body, want, audited string }{
			{"GET", "open", "other", receiverASID, "", "", self},
			{"GET", "hidden", "other", receiverASID, "", sensitive, someone},
			{"GET", "hidden", migrateRecord, receiverASID, "", sensitive, someone},
			{"GET", "hidden?a=b", "other", receiverASID, "", denied, someone},
			{"GET", "/%68idden;v=1/", "other", receiverASID, "", denied, someone},
			{"GET", "open", "other", elsewhere, "", denied, self},
			{"GET", "open", directory.DocumentInteraction, elsewhere, "", denied, self},
			{"POST", "hidden", "other", receiverASID, "", "METHOD_NOT_ALLOWED", someone},
			{"GET", "about/" + someone, directory.DocumentInteraction, receiverASID, "", sensitive, someone},
			{"GET", "Patient/" + someone, "other", receiverASID, "", sensitive, someone},
			{"POST", "Appointment", "other", receiverASID, `{"actor":{"reference":"Patient/` + someone + `"}}`, sensitive, someone},
			{"POST", "Patient/_search", "other", receiverASID, "identifier=" + self, "", self},
		} {
			response := r.call("", test.method, "/ssp/"+providerAddress+"/"+test.path, test.body,
				proxyHeaders("Ssp-InteractionID", test.interaction, "Ssp-To", test.to)...)
			entry, _ := r.observed()
			if response.get(proxyReason) != test.want || (test.want == "") != (response.Code == 200) ||
				!slices.Contains(entry.Subjects, record.Subject(test.audited)) {
				r.Errorf("%+v: got %d %s, audited as %+v", test, response.Code, response.Body, entry)
			}
		}
		r.permit("A83008", "http://snomed.info/sct|736373009")
		r.fetch("open", "Ssp-InteractionID", "other").is(403, proxyReason, denied)
		if entry, _ := r.observed(); entry.Operation != "RetrieveDocument" || entry.Status != 403 || !slices.Contains(entry.Subjects, self) {
			r.Errorf("a document of a type that the sender may not read is audited as %+v", entry)
		}
	})
}

func TestProxyFindsPointersOfOlderReleases(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		r.point("RR8", self, providerAddress+"/plan")
		var stored record.Record
		update := func(rule func(record.Reader) (record.Mutation, error)) {
			if _, err := r.cluster.Update(r.Context(), self, record.RequestID{}, rule); err != nil {
				r.Fatal(err)
			}
		}
		update(txn.Rule(self, func(tx *txn.Tx) (err error) {
			stored, _, err = tx.Get(record.Key{Subject: self, Table: record.Pointers, Rest: "RR8-" + self})
			tx.Put(record.Write{Key: stored.Key, Attributes: stored.Attributes, Body: stored.Body})
			return err
		}))
		r.fetch("plan").is(403)
		backfill, _ := backfills("pointer-urls")[0].TxnFor(stored)
		update(backfill.Rule)
		r.fetch("plan").is(200)
	})
}

func TestProxyProtectsRestrictedPatients(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		const sensitive, unrelated = "PATIENT_SENSITIVE", "NO_RELATIONSHIP"
		for _, test := range []struct{ number, security, practice, pds, read, migrate string }{
			{"9990000018", "U", "A83008", "", "", ""},
			{"9990000026", "U", "Y12345", "", "", unrelated},
			{"9990000034", "R", "A83008", "", sensitive, ""},
			{"9990000042", "V", "Y12345", "", sensitive, sensitive},
			{"9990000050", "U", "A83008", `{"supersededBy":"9990000042"}`, sensitive, sensitive},
			{"9990000069", "U", "A83008", `{"invalidated":true}`, sensitive, sensitive},
			{"9990000077", "", "", "", "", unrelated},
		} {
			r.point("RR8", test.number, providerAddress+"/of"+test.number)
			if test.security != "" {
				r.loadPerson(withJSON(patientWithLocation(test.number, test.security, "Quincey"), "pds", test.pds, "resource.generalPractitioner",
					`[{"type":"Organization","identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"`+test.practice+`"}}]`))
			}
			check := func(response personaResponse, want string) {
				r.Helper()
				entry, _ := r.observed()
				if response.get(proxyReason) != want || (want == "") != (response.Code == 200) || string(entry.Subjects[0]) != test.number {
					r.Errorf("%+v: got %d %s, audited as %+v", test, response.Code, response.Body, entry)
				}
			}
			check(r.fetch("of"+test.number), test.read)
			check(r.fetch("Patient?identifier="+test.number, "Ssp-InteractionID", "other"), test.read)
			body := `{"parameter":[{"name":"patientNHSNumber","valueIdentifier":{"value":"` + test.number + `"}}]}`
			for interaction, want := range map[string]string{getRecord: test.read, migrateRecord: test.migrate} {
				check(r.call("", "POST", "/ssp/"+providerAddress, body, proxyHeaders("Ssp-InteractionID", interaction)...), want)
			}
		}
	})
}

// A practice whose registration has ended can neither fetch the patient's record nor grant a proxy role.
func TestFormerPracticeLosesItsRights(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		r.tokens[access.TokenID("gp")] = access.Caller{Mode: access.HealthcareWorker, Application: "app", User: "555",
			Organisation: "A83008", Scopes: []string{apiScopes[access.HealthcareWorker] + "validated-relationships"}}
		r.loadPerson(patientWithLocation(nth(9), "U", "Carer"))
		for _, test := range []struct {
			number, security, end string
			migrate, grant        int
		}{
			{nth(1), "U", "2026-11-20", 200, 201}, // the rig's date
			{nth(2), "U", "2026-11-19", 403, 403},
			{nth(3), "R", "2026-11-19", 403, 422},
		} {
			r.loadPerson(withJSON(patientWithLocation(test.number, test.security, "Quincey"), "resource.generalPractitioner",
				`[{"type":"Organization","identifier":{"system":"`+odsCode+`","value":"A83008",`+
					`"period":{"start":"2020-01-01","end":"`+test.end+`"}}}]`))
			body := `{"parameter":[{"name":"patientNHSNumber","valueIdentifier":{"value":"` + test.number + `"}}]}`
			migrate := r.call("", "POST", "/ssp/"+providerAddress, body, proxyHeaders("Ssp-InteractionID", migrateRecord)...)
			grant := r.call("gp", "POST", proxyRoles, proxyRoleBody(test.number, nth(9)))
			if migrate.Code != test.migrate || grant.Code != test.grant {
				r.Errorf("%+v: migration %d, grant %d %s", test, migrate.Code, grant.Code, grant.Body)
			}
		}
	})
}

func TestUserOpensADocument(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		const target = "/ssp/document?custodian=RR8&url=" + providerAddress + "/plan"
		r.point("RR8", self, providerAddress+"/plan")
		r.call("worker", "GET", target, "").is(403, proxyReason, "~no system")
		r.call("worker", "GET", target, "", "Test-Certificate", "gp.example").is(200)
		r.register(senderASID, "A83008", "", `"application":"another"`)
		r.call("worker", "GET", target, "").is(403, proxyReason, "~no system")
		r.register(senderASID, "A83008", "", `"application":"app"`)
		r.call("worker", "GET", target, "").is(200, "plan", "rest")
		entry, received := r.observed()
		if entry.Operation != "RetrieveDocument" || entry.User != "555" || entry.Subjects[0] != self {
			r.Errorf("audited as %+v", entry)
		}
		if got := received[1].Header.Get("Authorization"); !strings.HasPrefix(got, "Bearer eyJ") {
			r.Errorf("the provider received %q", got)
		}
		r.call("worker", "GET", target+"2", "").is(403, proxyReason, "POINTER_CHECK_FAILED")
		r.loadPerson(patientWithLocation(self, "R", "Quincey"))
		r.call("worker", "GET", target, "").is(403, proxyReason, "PATIENT_SENSITIVE")
	})
}

func TestProxySurvivesBadProviders(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		for i, test := range []struct {
			name, body string
			status     int
			aborted    bool
			took       time.Duration
		}{
			{"plan", "rest", 200, false, 0},
			{"closes", "transient", 502, false, 0},
			{"huge", "too-long", 502, false, 0},
			{"silent", "timeout", 504, false, 200 * time.Second},
			{"stalls", "first", 200, true, 200 * time.Second},
			{"breaks", "", 200, true, 0},
			{"slow", "partpartpart", 200, false, 450 * time.Second},
		} {
			began := time.Now()
			response := r.stream(test.name)
			body, err := io.ReadAll(response.Body)
			synctest.Wait()
			if _, received := r.observed(); response.StatusCode != test.status || !strings.Contains(string(body), test.body) ||
				(err != nil) != test.aborted || time.Since(began) != test.took || len(received) != i+1 {
				r.Errorf("%+v: got %d %s, %v, after %v and %d requests", test, response.StatusCode, body, err, time.Since(began), len(received))
			}
		}
	})
}

// The node admits 8 requests at a time, so requests that kept their permits would block every service.
func TestStuckProviderTakesOnlyItsOwnSlots(t *testing.T) {
	withProxy(t, provideDocuments, nil, func(r *proxyRig) {
		const slots = 10
		r.register(receiverASID, "RR8", providerAddress, fmt.Sprint(`"timeout":300,"concurrency":`, slots))
		r.register("200000000003", "RR8", providerAddress, `"timeout":1`)
		r.point("RR8", self, providerAddress+"/plan")
		var last *http.Response
		for range slots {
			last = r.stream("stalls")
		}
		r.fetch("plan").is(503, "issue.0.code", "throttled", ":Retry-After", "1")
		r.fetch("plan", "Ssp-To", "200000000003").is(200)
		r.point("RR8", someone, providerAddress+"/another")

		// A client that leaves frees its slot at once, and one that stops reading frees it after a while.
		last.Body.Close()
		synctest.Wait()
		r.fetch("plan").is(200)
		r.stream("endless")
		r.fetch("plan").is(503)
		time.Sleep(time.Minute)
		r.fetch("plan").is(200)
	})
}
