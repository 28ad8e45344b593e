package e2e

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"vertebra/api"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/tokens"
	"vertebra/storage/record"
)

// A composite token stays a proxy's when it is refreshed. Older releases, which would take it for the patient's own,
// look tokens and sessions up by their bare hash, and must find neither.
func TestCompositeTokenIsNeverThePatients(t *testing.T) {
	t.Parallel()
	r, p := newExchangeRig(t, access.NHSLogin)
	claims := r.patient(p.issuer, self)
	claims["act"] = map[string]any{"sub": p.sign(t, "k1", r.patient(p.issuer, someone))}
	form := map[string]string{"subject_token": p.sign(t, "k1", claims)}
	for range 2 {
		code, body := r.exchange(t, form)
		token, refresh := gjson.Get(body, "access_token").Str, gjson.Get(body, "refresh_token").Str
		if caller, _, _ := (tokens.Store{Cluster: r.cluster}).Token(t.Context(), access.TokenID(token)); caller.Proxy != someone {
			t.Fatalf("status %d, caller %+v: %s", code, caller, body)
		}
		if code, body := r.read(t, token, self); code != 403 {
			t.Errorf("a read without a role: %d %s", code, body)
		}
		session, _, _ := strings.Cut(refresh, ".")
		for table, secret := range map[record.Table]string{record.Tokens: token, record.Sessions: session} {
			stored, err := r.cluster.ControlRecords(t.Context(), table)
			bare := fmt.Sprintf("/%x", sha256.Sum256([]byte(secret)))
			if err != nil || len(stored) == 0 || slices.ContainsFunc(stored, func(rec record.Record) bool {
				return strings.HasSuffix(string(rec.Key.Subject), bare)
			}) {
				t.Errorf("table %d has %d records, or one under the bare hash: %v", table, len(stored), err)
			}
		}
		form = map[string]string{"grant_type": "refresh_token", "refresh_token": refresh}
	}
}

// Without a role a proxy can use no operation, and with one only those whose rule admits proxies.
func TestProxiesAreDeniedByDefault(t *testing.T) {
	t.Parallel()
	r, rules := newRulesRig(t), api.Rules()
	node := &rig{cluster: r.cluster, edge: r.edge}
	node.put(t, patientWithLocation(self, "U", "Quincey"), patientWithLocation(someone, "U", "Carer"))
	proxy := callerOf(access.Patient, api.KnownScopes()...)
	proxy.Proxy = someone
	connection, bearer := node.dial(t), "Bearer "+r.tokenOf(t, proxy)
	for _, granted := range []bool{false, true} {
		if granted {
			grant := sample{method: "POST", path: proxyRoles, body: proxyRoleBody(self, someone)}
			if _, response := r.refused(t, grant, callerOf(access.Application, proxy.Scopes...)); response[:3] != "201" {
				t.Fatal(response)
			}
		}
		for _, s := range samples() {
			// The sample's booking is not one that a patient made.
			may := granted && rules[s.table].Rule(s.operation).Proxy && strings.Contains(s.who, "S") && s.operation != "UpdateAppointment"
			if refused, response := r.refused(t, s, proxy); refused == may {
				t.Errorf("granted %t, %s %s: %.300s", granted, s.method, s.path, response)
			}
		}
		ctx := requestContext(t, "authorization", bearer)
		_, err := vertebrav1.NewPatientPrescriptionsClient(connection).ListOwnPrescriptions(ctx, &vertebrav1.ListOwnPrescriptionsRequest{})
		if want := map[bool]codes.Code{false: codes.PermissionDenied}[granted]; status.Code(err) != want {
			t.Errorf("granted %t, over gRPC: %v", granted, err)
		}
		_, err = vertebrav1.NewLocatorClient(connection).Get(ctx, &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: self}})
		if status.Code(err) != codes.PermissionDenied {
			t.Errorf("granted %t, the locator: %v", granted, err)
		}
	}
}

func TestProxyRolesOverTime(t *testing.T) {
	t.Parallel()
	var s *spine
	person := func(n int) details { return details{nth(n), "Ward", "Ann", "female", "1950-01-01", "HX1 2AB"} }
	merge := func(old, into int) { s.load(person(old).line("U", "", `"supersededBy":"`+nth(into)+`"`)) }
	grant := func(patient, proxy, status int, edits ...string) string {
		s.t.Helper()
		w := s.ask("app:proxies", "POST", proxyRoles, proxyRoleBody(nth(patient), nth(proxy), edits...))
		s.expect(w, status)
		return w.Header().Get("Location")
	}
	acts := func(patient, proxy, status int) {
		s.t.Helper()
		s.expect(s.ask("proxy:"+nth(proxy)+":"+nth(patient), "GET", ownPrescriptions, ""), status)
	}
	ends := func(role, reason string) {
		s.await(reason, func() bool {
			consent := s.expect(s.ask("app", "GET", role, ""), 200).Get("entry.0.resource")
			return consent.Get("status").Str == "inactive" && strings.Contains(consent.Raw, reason)
		})
	}
	run := func(name string, test func(*testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newSpine(t)
			s.load(person(1).plain(), person(2).plain(), person(3).plain(), person(4).plain())
			test(t)
		})
	}
	run("both people are merged", func(*testing.T) {
		role := grant(1, 2, 201)
		merge(1, 3)
		merge(2, 4)
		acts(3, 4, 200)
		acts(4, 3, 403)
		grant(3, 4, 409)
		s.expect(s.ask("patient-access:"+nth(4), "GET", proxyRoles+"?performer:identifier="+nth(4), ""), 200,
			"total", "1", "entry.0.resource.patient.identifier.value", nth(3))
		s.expect(s.ask("patient-access:"+nth(3), "PATCH", role, proxyStatusPatch("inactive")), 200)
		acts(1, 2, 403)
	})
	run("the patient is restricted", func(*testing.T) {
		role := grant(1, 2, 201)
		s.load(person(1).line("R", "", ""))
		acts(1, 2, 403)
		s.expect(s.ask("app", "GET", role, ""), 404)
		s.expect(s.ask("app", "GET", proxyRoles+"?performer:identifier="+nth(2), ""), 200, "total", "0")
	})
	run("the patient dies", func(*testing.T) {
		old, own := grant(1, 2, 201), grant(3, 4, 201)
		merge(1, 3)
		s.load(person(3).line("U", `,"deceasedDateTime":"2020-01-01T10:00:00+00:00"`, ""))
		acts(3, 2, 403)
		s.expect(s.ask("app", "GET", own, ""), 200, "entry.0.resource.status", "inactive")
		s.pass(time.Second)
		ends(old, "ROLE_DEACTIVATED_PATIENT_DECEASED")
	})
	run("the period ends and a child turns 16", func(*testing.T) {
		soon := s.Now().AddDate(0, 0, 3)
		s.load(person(3).but(func(d *details) { d.birth = soon.AddDate(-16, 0, 0).Format(time.DateOnly) }).plain())
		limited := grant(1, 2, 201, "provision.period.end", strconv.Quote(soon.Format(time.DateOnly)))
		parental := grant(3, 2, 201, "policyRule.coding.0.code", `"parental-responsibility"`)
		acts(1, 2, 200)
		acts(3, 2, 200)
		s.pass(6 * 24 * time.Hour)
		acts(1, 2, 403)
		acts(3, 2, 403)
		ends(limited, "ROLE_DEACTIVATED_END_DATE_REACHED")
		ends(parental, "ROLE_DEACTIVATED_END_DATE_REACHED")
	})
	run("concurrent grants and a retry", func(t *testing.T) {
		statuses, ids := make([]int, 2), []string{uuid.NewString(), uuid.NewString()}
		send := func(i int) int {
			return s.ask("app:proxies", "POST", proxyRoles, proxyRoleBody(nth(1), nth(2)), "X-Request-ID", ids[i]).Code
		}
		var all sync.WaitGroup
		for i := range ids {
			all.Go(func() { statuses[i] = send(i) })
		}
		all.Wait()
		if again := []int{send(0), send(1)}; statuses[0]+statuses[1] != 201+409 || !slices.Equal(again, statuses) {
			t.Errorf("statuses %v, then %v", statuses, again)
		}
	})
}

// The list has the newest 25 prescriptions under all of the patient's numbers.
func TestOwnPrescriptionsAreTheNewest(t *testing.T) {
	t.Parallel()
	r := newPersonaRig(t, nil, "user:prescriber", "patient-access:"+self)
	r.loadPerson(patientWithLocation(self, "U", "Quincey"))
	r.loadPerson(patientWithLocation(someone, "U", "Quincey"))
	order := prescriptionMessage(t, "order.json")
	var ids []string
	for i := range 27 {
		ids = append(ids, prescriptionID(i*7%27))
		r.cluster.Time = r.cluster.Time.Add(time.Minute)
		body := strings.NewReplacer("E725A8-A83008-E4287S", ids[i], prescribed, []string{self, someone}[i%2]).Replace(order)
		r.call("user:prescriber", "POST", prescriptionBase+"/$process-message", body).is(200)
	}
	r.merge(someone, self)
	slices.Reverse(ids)
	r.call("patient-access:"+self, "GET", ownPrescriptions, "").is(200, "total", "25",
		"entry.#.resource.entry.0.resource.groupIdentifier.value", `["`+strings.Join(ids[:25], `","`)+`"]`)
}
