package e2e

import (
	"fmt"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/services/pointers"
	"vertebra/cluster/clustertest"
)

// planOf returns the pointer A83008-name. relations holds codes and names in turn.
func planOf(person, name string, relations ...string) string {
	edits := []string{"id", `"A83008-` + name + `"`}
	var related []string
	for pair := range slices.Chunk(relations, 2) {
		related = append(related, fmt.Sprintf(`{"code":%q,"target":{"identifier":{"value":"A83008-%s"}}}`, pair[0], pair[1]))
	}
	if related != nil {
		edits = append(edits, "relatesTo", "["+strings.Join(related, ",")+"]")
	}
	return numberedPointer(person, name, edits...)
}

// planNames returns the sorted local IDs of the pointers in a searchset.
func planNames(bundle string) string {
	var names []string
	for _, id := range gjson.Get(bundle, "entry.#.resource.id").Array() {
		names = append(names, strings.TrimPrefix(path.Base(id.Str), "A83008-"))
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// newPointerSpine returns a node on which the clinician may use two types of pointer for A83008.
func newPointerSpine(t *testing.T) *spine {
	s := newIdentitySpine(t)
	s.grantPointers("user:clinician", crisisPlan, lloydGeorge)
	return s
}

func (s *spine) grantPointers(persona string, types ...string) {
	caller, _ := access.PersonaCaller(persona)
	p := pointers.Permission{Application: caller.Application, Organisation: "A83008", Types: types}
	grant := txn.Rule("", func(tx *txn.Tx) error { return pointers.Grant(tx, p) })
	s.change(string(pointers.PermissionKey(p.Application, p.Organisation).Subject), grant)
}

// produce sends a request of the producer A83008.
func (s *spine) produce(method, rest, body string, headers ...string) *httptest.ResponseRecorder {
	return s.ask("user:clinician", method, producer+rest, body,
		append([]string{"NHSD-End-User-Organisation-ODS", "A83008", "Content-Type", "application/fhir+json"}, headers...)...)
}

func (s *spine) expectPlans(person, want string) {
	s.t.Helper()
	if got := planNames(s.produce("GET", "?subject:identifier="+identified+person, "").Body.String()); got != want {
		s.t.Errorf("the plans are %q, want %q", got, want)
	}
}

func TestAQueueThatIsSentAgainRevivesNoPointer(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newPointerSpine(t)
		s.load(winifred.plain(), george.plain(), georgeII.plain())
		send := func(pointer string, status int, stored bool, headers ...string) {
			t.Helper()
			resp := s.produce("PUT", "", pointer, headers...)
			s.expect(resp, status)
			if warning := resp.Header().Get("Vertebra-Validation-Warning"); strings.Contains(warning, "not-stored") == stored {
				t.Errorf("the warning is %q", warning)
			}
		}
		n := winifred.number
		queue := []string{planOf(n, "v1"), planOf(n, "v2", "replaces", "v1"), planOf(n, "v3", "replaces", "v2")}
		for _, pointer := range queue {
			send(pointer, 201, true)
		}
		send(queue[1], 201, false) // its target is gone too
		send(queue[0], 201, true)
		retried := uuid.NewString()
		send(queue[1], 201, false, "X-Request-ID", retried)
		send(queue[1], 201, false, "X-Request-ID", retried)
		send(queue[2], 409, true)
		s.expectPlans(n, "v3")

		// The ID has been released, and a producer can return to it.
		send(planOf(n, "v2"), 201, false)
		send(planOf(n, "v2", "replaces", "v3"), 201, true)
		s.expectPlans(n, "v2")

		// Other relations do not count.
		send(planOf(n, "note", "appends", "v2"), 201, true)
		s.expect(s.produce("DELETE", "/A83008-v2", ""), 200)
		send(planOf(n, "v2"), 201, true)
		s.expectPlans(n, "note v2")

		// The successor may be under another of the patient's numbers.
		send(planOf(george.number, "g1"), 201, true)
		s.expect(s.office("merge", mergeArgs(george.number, georgeII.number)), 200)
		send(planOf(georgeII.number, "g2", "replaces", "g1"), 201, true)
		send(planOf(george.number, "g1"), 201, false)
		s.expectPlans(george.number, "g2")
	})
}

func TestAPointerSearchNamesWhatItIgnores(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newPointerSpine(t)
		n := winifred.number
		s.expect(s.produce("PUT", "", planOf(n, "crisis")), 201)
		s.expect(s.produce("PUT", "", strings.ReplaceAll(planOf(n, "folder"), "736253002", "16521000000101")), 201)
		for _, c := range []struct{ query, want, ignored string }{
			{"type=" + crisisPlan + "," + lloydGeorge, "crisis folder", ""},
			{"type=" + crisisPlan + "&type=" + lloydGeorge, "folder", `"type"`},
			{"type=" + crisisPlan + "&type=" + crisisPlan + "&_format=json&_count=5", "crisis", ""},
			{"subject:identifier=" + identified + george.number, "", `"subject:identifier"`},
			{"identifier=crisis&date=2020&_summary=text&a%22%0A=1", "crisis folder", `"_summary", "a??", "date", "identifier"`},
		} {
			resp := s.produce("GET", "?subject:identifier="+identified+n+"&"+c.query, "")
			s.expect(resp, 200)
			if got, header := planNames(resp.Body.String()), resp.Header().Get("Vertebra-Ignored-Fields"); got != c.want || header != c.ignored {
				t.Errorf("%s: found %q, and ignored %s", c.query, got, header)
			}
		}
		s.expect(s.produce("GET", "?subject:identifier="+identified+n+"&type="+crisisPlan+",http://snomed.info/sct|736373009", ""), 400)
	})
}
