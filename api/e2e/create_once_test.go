package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/sjson"

	"vertebra/api/framework/txn"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

const (
	createPath   = pds + "/Patient"
	birthPath    = createPath + "/$process-birth-details"
	ignoreAlikes = "?ignore_potential_matches=true"
)

// arrival is a patient to register. With a mother, it is a baby of 850 g.
type arrival struct {
	given, family string
	order         int
	mother        string
}

// request returns the path and the body of the registration.
func (a arrival) request() (path, body string) {
	body, _ = sjson.Set(newcomer, "name.0.given", strings.Fields(a.given))
	body, _ = sjson.Set(body, "name.0.family", a.family)
	if a.order != 0 {
		body, _ = sjson.Set(body, "multipleBirthInteger", a.order)
	}
	if a.mother == "" {
		return createPath, body
	}
	body, _ = sjson.SetRaw(birthNotification(a.mother, a.family, "2001-02-03"), "entry.0.resource", body)
	return birthPath, strings.Replace(body, `"value":3552`, `"value":850`, 1)
}

// arrive registers a patient, checks the status and returns any new NHS number.
func (s *spine) arrive(a arrival, query, requestID string, status int) string {
	s.t.Helper()
	path, body := a.request()
	return s.expect(s.ask("user:clinician", "POST", path+query, body, "X-Request-ID", requestID), status).Get("id").Str
}

func TestEveryoneGetsOneNumber(t *testing.T) {
	t.Parallel()
	mother, merged, another, restricted := winifred.number, oldWinifred.number, twinIris.number, hiddenMabel.number
	const atOnce, byOverride, never = 0, 1, 2
	for _, c := range []struct {
		name          string
		first, second arrival
		created       int
	}{
		{"a repeat", arrival{"Zoë Ann", "O'Hara", 1, ""}, arrival{"ZOE-ANN", "OHara", 0, ""}, never},
		{"a repeated mononym", arrival{"", "Sari", 0, ""}, arrival{"", "Sari", 0, ""}, never},
		{"a similar name", arrival{"Hassan", "Karimi", 0, ""}, arrival{"Hussein", "Karimi", 0, ""}, byOverride},
		{"another birth order", arrival{"Hassan", "Karimi", 1, ""}, arrival{"Hussein", "Karimi", 2, ""}, atOnce},
		{"an unknown birth order", arrival{"Hassan", "Karimi", 1, ""}, arrival{"Hassan", "Karimi", 9, ""}, never},
		{"another further name", arrival{"Maria Clara", "Paz", 0, ""}, arrival{"Maria Beatriz", "Paz", 0, ""}, atOnce},
		{"unidentified", arrival{"Unknown", "Unknown", 0, ""}, arrival{"Unknown", "Unknown", 0, ""}, byOverride},
		{"twins called Baby", arrival{"Baby", "Akhtar", 1, mother}, arrival{"Baby", "Akhtar", 2, mother}, atOnce},
		{"twins without names", arrival{"", "Akhtar", 0, mother}, arrival{"", "Akhtar", 0, mother}, byOverride},
		{"another mother", arrival{"Baby", "Akhtar", 1, mother}, arrival{"Baby", "Akhtar", 1, another}, atOnce},
		{"the mother's former number", arrival{"Baby", "Akhtar", 1, mother}, arrival{"Baby", "Akhtar", 1, merged}, never},
		{"a hidden mother", arrival{"Baby", "Akhtar", 1, restricted}, arrival{"Baby", "Akhtar", 1, another}, byOverride},
	} {
		runStory(t, c.name, func(t *testing.T) {
			s := newSpine(t)
			s.loadRelatives()
			s.arrive(c.first, "?ignore_potential_matches=yes", uuid.NewString(), 400)
			id := uuid.NewString()
			number := s.arrive(c.first, "", id, 201)
			for try, query := range []string{"", ignoreAlikes}[:min(c.created+1, 2)] {
				status := 200
				if try == c.created {
					status = 201
				}
				s.takeAuditEntries()
				s.arrive(c.second, query, uuid.NewString(), status)
				if reason := s.takeAuditEntries()[0].Reason; strings.Contains(reason, "ignored") != (query != "") {
					t.Errorf("the audit entry for %q has the reason %q", query, reason)
				}
			}
			for _, query := range []string{"", ignoreAlikes} {
				if s.arrive(c.first, query, id, 201) != number {
					t.Error("a retry received another NHS number")
				}
			}
		})
	}
}

// A request that is interrupted while it holds the claim delays others for seconds, and cannot add a second patient.
func TestAbandonedCreateIsTakenOver(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		ann, id := arrival{given: "Ann", family: "Garside"}, uuid.NewString()
		s.intercept(func(subject record.Subject, decide func(context.Context) error) error {
			if strings.HasPrefix(string(subject), "claim/") {
				return decide(t.Context())
			}
			return base.ErrOutcomeUnknown
		})
		s.arrive(ann, "", id, 503)
		s.intercept(nil)
		s.pass(10 * time.Second)
		s.arrive(ann, "", uuid.NewString(), 201)
		s.arrive(ann, "", id, 200)
	})
}

// Release 0.5 has one claim for the exact family name, gender, birth date and postcode.
func TestCreateIsRetriedAfterAnUpgrade(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		subjectOf := func(parts string) record.Subject {
			sum := sha256.Sum256([]byte(strings.ReplaceAll(parts+" ", " ", "\x00")))
			return record.Subject(fmt.Sprintf("claim/%x", sum[:16]))
		}
		update := func(subject record.Subject, fn txn.Func) { s.change(string(subject), txn.Rule(subject, fn)) }
		ann, id := arrival{given: "Ann", family: "Garside"}, uuid.NewString()
		number := s.arrive(ann, "", id, 201)
		var reservation []byte
		update(subjectOf("f 20010203"), func(tx *txn.Tx) error { // as if release 0.5 had served the request
			for rec, err := range tx.Scan(tx.Subject(), record.Claims) {
				if err != nil {
					return err
				}
				if strings.HasPrefix(rec.Key.Rest, "request/") {
					reservation = bytes.Clone(rec.Body)
					tx.Delete(rec.Key)
				}
			}
			return nil
		})
		update(subjectOf("garside f 20010203 ls16ae"), func(tx *txn.Tx) error {
			tx.Put(record.Write{Key: record.Key{Subject: tx.Subject(), Table: record.Claims}, Body: reservation})
			return nil
		})
		if s.arrive(ann, "", id, 201) != number {
			t.Error("a retry received another NHS number")
		}
	})
}
