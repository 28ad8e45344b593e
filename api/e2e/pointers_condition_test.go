package e2e

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/cluster/clustertest"
)

const ifNoneExist = "If-None-Exist"

// numberedPointer returns a pointer of A83008 with the masterIdentifier urn:plans|value, and with edits applied.
func numberedPointer(person, value string, edits ...string) string {
	return withJSON(strings.ReplaceAll(pointerTo("A83008-own", person), "Y05868", "A83008"), append([]string{
		"masterIdentifier", fmt.Sprintf(`{"system":"urn:plans","value":%q}`, value), "subject.display", `"Of 1 Secret Street"`,
	}, edits...)...)
}

func (r *formsRig) createPointer(t *testing.T, person, value string, headers ...string) formResult {
	t.Helper()
	return r.send(t, "worker", "POST", producer, numberedPointer(person, value), headers...)
}

func (r *formsRig) countPointers(t *testing.T, person string) int64 {
	t.Helper()
	return gjson.Get(r.send(t, "worker", "GET", producer+"?subject:identifier="+identified+person, "").body, "total").Int()
}

// A match is returned as the producer's read returns it, under any of the patient's numbers.
func TestConditionalCreateReturnsTheMatch(t *testing.T) {
	t.Parallel()
	r := newFormsRig(t)
	for first, second := range map[string]string{
		someone: someone, mergedIntoSelf: self, restrictedOne: mergedIntoRestricted, veryRestrictedOne: veryRestrictedOne,
	} {
		condition := "identifier=urn:plans|1&subject:identifier=" + identified + first
		made := r.createPointer(t, first, "1", ifNoneExist, condition)
		writes := r.cluster.Writes()
		again := r.createPointer(t, second, "1", ifNoneExist, "DocumentReference?"+condition)
		if r.cluster.Writes() != writes {
			t.Errorf("%s: a match wrote", second)
		}
		read := r.send(t, "worker", "GET", producer+"/"+path.Base(made.location), "")
		if made.status != 201 || again.status != 200 || again.location != made.location || again.body != read.body {
			t.Errorf("%s:\nfirst %v\nthen %v\nread %v", second, made, again, read)
		}
		unrestricted := first == someone || second == self
		if strings.Contains(again.body, "Secret Street") != unrestricted {
			t.Errorf("%s is not redacted as it should be: %s", second, again.body)
		}
		if !strings.HasPrefix(again.audit, "pointers/CreatePointer") || !strings.Contains(again.audit, first) {
			t.Errorf("%s: the audit entry is %s", second, again.audit)
		}
	}
}

func TestConditionalCreateRules(t *testing.T) {
	t.Parallel()
	r := newFormsRig(t)
	const one, requestID = "identifier=1", "X-Request-ID"
	check := func(what string, got formResult, status int, text string, pointers int64) {
		t.Helper()
		if n := r.countPointers(t, self); got.status != status || !strings.Contains(got.body, text) || n != pointers {
			t.Errorf("%s: %v and %d pointers, want %d with %s and %d", what, got, n, status, text, pointers)
		}
	}
	(&rig{cluster: r.cluster}).grant(t, "app", "B85001", crisisPlan)
	foreign := strings.ReplaceAll(numberedPointer(self, "1"), "A83008", "B85001")
	check("another producer", r.send(t, "application", "POST", producer, foreign, "NHSD-End-User-Organisation-ODS", "B85001"), 201, "", 0)
	check("another patient", r.createPointer(t, someone, "1"), 201, "", 0)
	id := uuid.NewString()
	made := r.createPointer(t, self, "1", ifNoneExist, one, requestID, id)
	check("no match", made, 201, "RESOURCE_CREATED", 1)
	check("a retry", r.createPointer(t, self, "1", ifNoneExist, one, requestID, id), 201, "RESOURCE_CREATED", 1)
	check("no UUID", r.createPointer(t, self, "1", ifNoneExist, one, requestID, "1"), 200, "masterIdentifier", 1)
	check("an unknown parameter", r.createPointer(t, self, "2", ifNoneExist, "status=x"), 400, "INVALID_PARAMETER", 1)
	check("another subject", r.createPointer(t, self, "2", ifNoneExist, "subject:identifier="+identified+someone),
		400, "INVALID_PARAMETER", 1)
	check("an invalidated number", r.createPointer(t, invalidatedOne, "1", ifNoneExist, one), 400, "", 1)
	conditionally := func(as, condition string, edits ...string) formResult {
		return r.send(t, as, "POST", producer, numberedPointer(self, "2", edits...), ifNoneExist, condition)
	}
	check("a patient", conditionally("patient", one), 403, "", 1)
	check("no scope", conditionally("application without the scope", one), 403, "", 1)
	check("an invalid body", conditionally("worker", one, "custodian.identifier.value", `"X26"`), 400, "custodian", 1)
	replacing := func(id string) string {
		return fmt.Sprintf(`[{"code":"replaces","target":{"identifier":{"value":%q}}}]`, id)
	}
	check("a match before a missing target", conditionally("worker", one, "relatesTo", replacing("A83008-no")), 200, "", 1)
	original := replacing(path.Base(made.location))
	check("a match supersedes nothing", conditionally("worker", one, "relatesTo", original), 200, `"value":"1"`, 1)
	check("no match supersedes", conditionally("worker", "identifier=2", "relatesTo", original), 201, "SUPERSEDED", 1)
	check("an upsert", r.send(t, "worker", "PUT", producer, numberedPointer(mergedIntoSelf, "2"), ifNoneExist, "identifier=2"),
		201, "", 2)
	check("several matches", conditionally("worker", "type="+crisisPlan), 412, `"code":"multiple-matches"`, 2)
}

// A second conditional create runs completely before each transaction of the first in turn.
func TestOvertakenConditionalCreate(t *testing.T) {
	t.Parallel()
	const last = 3 // the transactions of a create for a patient with two NHS numbers
	r := newFormsRig(t)
	var untilRival atomic.Int64
	var rival atomic.Pointer[func()]
	r.cluster.Before = func(_ context.Context, name string) error {
		if name == "Decide" && untilRival.Add(-1) == 0 {
			(*rival.Load())()
		}
		return nil
	}
	for i, c := range []struct {
		first, second string
		transaction   int64
		// If other is set, the second request has a different condition.
		other string
	}{
		{someone, someone, 1, ""}, {self, self, 1, ""},
		{self, mergedIntoSelf, 1, ""}, {self, mergedIntoSelf, 2, ""}, {mergedIntoSelf, self, last, ""},
		{someone, someone, 1, "x"}, {self, mergedIntoSelf, last, "x"},
	} {
		value := fmt.Sprint(i)
		// The first request then has to claim both numbers, if it uses the other one.
		r.createPointer(t, c.second, value+"y", ifNoneExist, "identifier="+value+"y")
		seconds := make(chan formResult, 1)
		overtake := func() {
			seconds <- r.createPointer(t, c.second, value+c.other, ifNoneExist, "identifier="+value+c.other)
		}
		rival.Store(&overtake)
		untilRival.Store(c.transaction)
		first := r.createPointer(t, c.first, value, ifNoneExist, "identifier="+value)
		if len(seconds) == 0 {
			t.Fatalf("%+v: the first request had too few transactions: %v", c, first)
		}
		second, want := <-seconds, http.StatusOK
		if c.other != "" {
			want = http.StatusCreated
		}
		if second.status != 201 || first.status != want || (first.location == second.location) != (c.other == "") {
			t.Errorf("%+v:\n%v\n%v", c, first, second)
		}
	}
}

// On a real node with several shards, one of many simultaneous requests creates.
func TestSimultaneousConditionalCreates(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		survivor, merged, single := nth(1), nth(2), nth(3)
		jane := func(number string) details {
			return details{number, "Quincey", "Jane", "female", "1984-03-02", "LS1 6AE"}
		}
		s.load(jane(survivor).plain(), jane(merged).line("U", "", `"supersededBy":"`+survivor+`"`), jane(single).plain())
		create := func(number, value string) int {
			return s.ask("", "POST", producer, numberedPointer(number, value), ifNoneExist, "identifier="+value,
				"NHSD-Correlation-Id", "c", "NHSD-Client-RP-Details", `{"developer.app.name":"name","developer.app.id":"app"}`,
				"NHSD-Connection-Metadata", `{"nrl.ods-code":"A83008","nrl.app-id":"app","nrl.permissions":["allow-all-pointer-types"]}`).Code
		}
		for round, numbers := range [][]string{{single}, {survivor, merged}, {survivor, merged}, {merged}} {
			value := fmt.Sprint(round)
			var created atomic.Int64
			var all sync.WaitGroup
			for i := range 6 {
				all.Go(func() {
					if create(numbers[i%len(numbers)], value) == http.StatusCreated {
						created.Add(1)
					}
				})
			}
			all.Wait()
			if last := create(numbers[0], value); created.Load() != 1 || last != http.StatusOK {
				t.Errorf("%v: %d requests created, and a later one got %d", numbers, created.Load(), last)
			}
		}
	})
}
