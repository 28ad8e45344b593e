package e2e

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// overtake runs a function once, before the next transaction on a subject.
func (s *spine) overtake(subject string, first func()) {
	var overtaken atomic.Bool
	s.intercept(func(of record.Subject, decide func(context.Context) error) error {
		if string(of) == subject && overtaken.CompareAndSwap(false, true) {
			first()
		}
		return decide(s.t.Context())
	})
}

func TestADeathEndsAnOrderThatItsScanMissed(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newLifeWorld(t, 1, nil)
		w.replenish()
		order := func(n *lifeNumber) {
			if err := w.order(&lifeRecord{under: n, serial: w.tick()}); err != nil {
				t.Fatal(err)
			}
		}
		expectCancelled := func(n *lifeNumber) {
			t.Helper()
			w.settle()
			w.expect(w.get(recordPath+n.number+"/$everything?_type=MedicationRequest"), 200,
				`entry.#(resource.resourceType=="MedicationRequest").resource.status`, "cancelled")
		}

		// The order commits after the death has opened its view.
		single, store := w.numbers[0], w.store
		w.store = overtakenStore{store, w.spine, func() { order(single) }}
		w.loadDeath(single)
		w.store = store
		expectCancelled(single)

		// The death and its follow-up finish after an order for a merged number has checked the survivor.
		merged, survivor := w.numbers[1], w.numbers[2]
		w.expect(w.office("merge", mergeArgs(merged.number, survivor.number)), 200)
		w.settle()
		w.overtake(merged.number, func() {
			w.loadDeath(survivor)
			w.settle()
		})
		order(merged)
		expectCancelled(survivor)
	})
}

// overtakenStore makes the first attempt of a transaction on a view from before a call of between.
type overtakenStore struct {
	service.Store
	spine   *spine
	between func()
}

func (s overtakenStore) Update(ctx context.Context, subject record.Subject, fn txn.Func) error {
	return s.View(ctx, subject, func(stale record.Reader) error {
		s.between()
		rule, first := s.spine.edge.Rule(subject, fn), true
		_, err := s.spine.Update(ctx, subject, record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
			if first {
				r, first = stale, false
			}
			return rule(r)
		})
		return err
	})
}

func TestANewIdentityIsProtectedFromItsFirstMoment(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newClinicalRig(t)
		r.create("user:ndop", optOut, consentOf(self, "inactive"))
		r.create("user:ndop", optOut, consentOf(r.duplicate.number, "active"))
		r.permit(self, "No")
		r.storePlan(self, "2099-01-01")
		r.expect(r.decline(self, "bowel", 0), 200)
		r.expect(r.office("merge", mergeArgs(r.duplicate.number, self)), 200)
		n := r.expect(r.office("new-identity", adoptionArgs(self)), 200).Get(newPath).Str
		r.expect(r.consent(n), 200, "entry.0.resource.status", "active")
		err := r.env().Store.View(t.Context(), record.Subject(n), func(v record.Reader) error {
			patient, _, err := v.Get(people.Key(fhir.Number(n)))
			for _, table := range []record.Table{
				record.Preferences, record.SummaryStates, record.SafeguardingPlans, record.InvitationPreferences,
			} {
				var written []uint64
				for rec := range v.Scan(record.Subject(n), table) {
					written = append(written, rec.Index)
				}
				if !slices.Equal(written, []uint64{patient.Index}) {
					t.Errorf("table %d was written at %d, and the Patient at %d", table, written, patient.Index)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestAReferralSurvivesBeingIdentifiedDuringANewIdentity(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newLifeWorld(t, 1, nil)
		w.replenish()
		send := func(method, path, body string) *httptest.ResponseRecorder {
			return w.send("app:bars:X27", method, bars+path, body, barsHeaders("X27", centre)...)
		}
		id := w.expect(send("POST", "/$process-message", unidentifiedMessage()), 200).Get(msgFocus + "id").Str
		identify := func(n string) *httptest.ResponseRecorder {
			return send("POST", "/$process-message", referralMessage(n, updating(id, "active")...))
		}
		former, current := w.numbers[0].number, ""
		w.overtake("referral/"+id, func() {
			current = w.expect(w.office("new-identity", adoptionArgs(former)), 200).Get(newPath).Str
		})
		w.expect(identify(former), 404)
		w.expect(send("GET", "/ServiceRequest/"+id, ""), 200, "status", "active", "subject.reference", "")
		w.expect(identify(current), 200)
		w.expect(send("GET", "/ServiceRequest"+ofPatient+current, ""), 200, "total", "1")
	})
}

func TestAVaccinationSurvivesBeingIdentifiedDuringANewIdentity(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newClinicalRig(t)
		id, current := r.create("app:imms", imms, unidentifiedDose(t, "a")), ""
		identify := func(n string) *httptest.ResponseRecorder {
			return r.send("app:imms", "PUT", imms+"/"+id, dose(t, n, "a", "id", strconv.Quote(id)), "E-Tag", "1")
		}
		var adopting atomic.Bool
		r.intercept(func(of record.Subject, decide func(context.Context) error) error {
			if strings.HasPrefix(string(of), "immunization-identifier") && adopting.CompareAndSwap(false, true) {
				current = r.expect(r.office("new-identity", adoptionArgs(self)), 200).Get(newPath).Str
			}
			return decide(t.Context())
		})
		if resp := identify(self); resp.Code/100 != 4 {
			t.Errorf("the former number got %d", resp.Code)
		}
		if body := r.expect(r.send("app:imms", "GET", imms+"/"+id, ""), 200).Raw; strings.Contains(body, self) {
			t.Errorf("the record names the former number: %s", body)
		}
		r.expect(identify(current), 200)
		r.expect(r.send("app:imms", "GET", byPerson+current, ""), 200, "total", "1")
	})
}

func TestAReferralThatOvertakesTheDeletionOfItsServiceCanBeEnded(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newLifeWorld(t, 1, nil)
		w.replenish()
		send := func(organisation, method, path, body string) *httptest.ResponseRecorder {
			return w.send("app:bars:"+organisation, method, bars+path, body, barsHeaders(organisation, centre)...)
		}
		found := send("X26", "GET", "/HealthcareService?HealthcareService.identifier="+dosID+"|"+centre, "")
		entry, n := "/HealthcareService/"+w.expect(found, 200).Get("entry.0.resource.id").Str, w.numbers[0].number
		w.overtake(n, func() { w.expect(send("X26", "DELETE", entry, ""), 200) })
		id := w.expect(send("X27", "POST", "/$process-message", referralMessage(n)), 200).Get(msgFocus + "id").Str
		w.pass(48 * time.Hour)
		w.expect(send("X26", "GET", entry, ""), 404)
		w.expect(send("X26", "GET", "/ServiceRequest/"+id, ""), 200, "status", "active")
		w.expect(send("X27", "POST", "/$process-message", referralMessage(w.numbers[1].number)), 422)
		w.expect(send("X27", "POST", "/$process-message", referralMessage(n, updating(id, "revoked")...)), 200)
		w.expect(send("X27", "POST", "/$process-message", referralMessage(n)), 404)
	})
}

// onViewKey is the context key of a function that receives the subject and the freshness of each view of a request.
type onViewKey struct{}

func (s *spine) View(ctx context.Context, subject record.Subject, f base.Freshness) (backend.View, error) {
	if onView, ok := ctx.Value(onViewKey{}).(func(record.Subject, base.Freshness)); ok {
		onView(subject, f)
	}
	return s.Node.View(ctx, subject, f)
}

// No request for any kind of record reads a patient from stale data unless its client asks for that.
func TestRequestsReadEveryNumberLinearizably(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newLifeWorld(t, 1, nil)
		w.replenish()
		merged := w.numbers[0]
		w.expect(w.office("merge", mergeArgs(merged.number, w.numbers[1].number)), 200)
		w.merge(merged, w.numbers[1], true)
		handler := w.handler
		var views atomic.Int64
		w.handler = http.HandlerFunc(func(resp http.ResponseWriter, req *http.Request) {
			onView := func(subject record.Subject, f base.Freshness) {
				views.Add(1)
				if _, isPatient := fhir.ParseNumber(string(subject)); isPatient && f.Level != (base.Freshness{}).Level {
					t.Errorf("%s %s reads with %+v", req.Method, req.URL.Path, f)
				}
			}
			handler.ServeHTTP(resp, req.WithContext(context.WithValue(req.Context(), onViewKey{}, onView)))
		})
		for _, declared := range catalogue().Personal() {
			if driver := lifeDrivers()[declared.Table]; driver.write != nil {
				w.writeRecord(&lifeKind{declared.RecordType, driver}, merged)
				driver.read(w, merged)
			}
		}
		if views.Load() == 0 {
			t.Error("no view was observed")
		}
	})
}
