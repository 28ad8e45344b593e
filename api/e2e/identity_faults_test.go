package e2e

import (
	"bytes"
	"context"
	"net/http/httptest"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/fact"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// finishOperation lets the task finish an operation that got 202, without another request that could drive it.
func (s *spine) finishOperation(accepted *httptest.ResponseRecorder) (final *httptest.ResponseRecorder) {
	s.t.Helper()
	id := accepted.Header().Get("Content-Location")
	s.pass(time.Minute)
	s.await("the operation", func() bool {
		final = s.ask("user:backoffice", "GET", identityPath+"/_operations/"+id[len(id)-36:], "")
		return final.Code != 202
	})
	return final
}

// The node fails after each transaction of each operation in turn, without learning its result.
func TestInterruptedIdentityOperationsCompleteOnce(t *testing.T) {
	t.Parallel()
	once := func(s *spine, kind, number string) {
		s.t.Helper()
		if count := s.countEvents(kind, number); count != 1 {
			s.t.Errorf("%d events of type %s, want 1", count, kind)
		}
	}
	implant := func(s *spine, number string) {
		s.expect(s.ask("app:implants", "POST", implantPath, hipImplant(number, uuid.NewString(), "note", `[{"text":"Healing"}]`)), 201)
	}
	for operation, prepare := range map[string]func(s *spine, a, b string) (parameters string, check func(result gjson.Result)){
		"merge": func(s *spine, a, b string) (string, func(gjson.Result)) {
			return mergeArgs(a, b) + "," + detailsArg("result-patient", `"gender":"unknown"`), func(gjson.Result) {
				s.expect(s.readPatient(a), 200, "id", b, "gender", "unknown")
				once(s, fact.NumberChange, a)
				once(s, fact.RecordChange, b)
			}
		},
		"unmerge": func(s *spine, a, b string) (string, func(gjson.Result)) {
			s.expect(s.office("merge", mergeArgs(a, b)), 200)
			implant(s, b)
			return numberArg("patient", a) + "," + detailsArg("survivor-details", `"gender":"unknown"`), func(gjson.Result) {
				s.expect(s.readPatient(a), 200, "id", a, "meta.versionId", "103")
				s.expect(s.office("review-list", numberArg("patient", a)), 200, `parameter.#.part.1.valueString|#(%"*implant*")#|#`, "1")
				once(s, "identity-notice", a)
				if n := s.countEvents(fact.RecordChange, b); n != 2 { // the correction and the separation
					s.t.Errorf("the survivor has %d changes", n)
				}
			}
		},
		"restrict": func(s *spine, a, _ string) (string, func(gjson.Result)) {
			return numberArg("patient", a) + "," + codeArg("confidentiality", "R"), func(gjson.Result) { once(s, fact.FlagsChange, a) }
		},
		"invalidate": func(s *spine, a, _ string) (string, func(gjson.Result)) {
			return numberArg("patient", a), func(gjson.Result) {
				once(s, fact.NumberChange, a)
				once(s, "identity-notice", a)
			}
		},
		"not-duplicate": func(s *spine, a, b string) (string, func(gjson.Result)) {
			return numberArg("patient", a) + "," + numberArg("other-patient", b), func(gjson.Result) {
				for _, pair := range []string{mergeArgs(a, b), mergeArgs(b, a)} {
					s.expect(s.office("merge", pair, previewArg), 200, "parameter.0.resource.issue.1.severity", "warning")
				}
			}
		},
		"unlink": func(s *spine, a, b string) (string, func(gjson.Result)) {
			s.relate(a, "mother", namingPatient(b))
			return numberArg("patient", a) + "," + numberArg("other-patient", b), func(gjson.Result) {
				s.expectRelated(a, "")
				once(s, fact.RecordChange, a)
			}
		},
		"new-identity": func(s *spine, a, _ string) (string, func(gjson.Result)) {
			implant(s, a)
			return adoptionArgs(a), func(result gjson.Result) {
				current := result.Get(newPath).Str
				s.expect(s.ask("user:clinician", "GET", implantPath+ofPatient+current, ""), 200, "total", "1")
				s.expect(s.office("review-list", numberArg("patient", current)), 200, "parameter.#", "1")
				s.expect(s.office("identity-link", numberArg("patient", a)), 200, "parameter.0.part.0.valueIdentifier.value", current)
				once(s, fact.NumberChange, a)
				once(s, "identity-notice", a)
				once(s, "identity-notice", current)
			}
		},
		"review": func(s *spine, a, _ string) (string, func(gjson.Result)) {
			implant(s, a)
			current := s.expect(s.office("new-identity", adoptionArgs(a)), 200).Get(newPath).Str
			reference := s.expect(s.office("review-list", numberArg("patient", current)), 200).Get("parameter.0.part.0.valueString").Str
			return numberArg("patient", current) + "," + itemArg(reference, "release"), func(gjson.Result) {
				s.expect(s.ask("user:clinician", "GET", implantPath+ofPatient+current, ""), 200, "entry.0.resource.note.0.text", "Healing")
			}
		},
	} {
		clustertest.RunSimulated(t, operation, func(t *testing.T) {
			s := newIdentitySpine(t)
			for last, interrupted := 1, true; interrupted; last++ {
				a, b := someoneAt(1000+2*last), someoneAt(1001+2*last)
				s.load(a.line("U", registeredA, ""), b.plain())
				parameters, check := prepare(s, a.number, b.number)
				id := uuid.NewString()
				send := func() *httptest.ResponseRecorder {
					return s.ask("user:backoffice", "POST", identityPath+"/Patient/$"+operation, identityBody(parameters), "X-Request-ID", id)
				}
				var count atomic.Int64
				s.intercept(func(_ record.Subject, decide func(context.Context) error) error {
					switch n := int(count.Add(1)); {
					case n < last:
						return decide(t.Context())
					case n == last:
						_ = decide(t.Context())
					}
					return base.ErrOutcomeUnknown
				})
				first := send()
				s.intercept(nil)
				interrupted = first.Code != 200
				if first.Code == 202 {
					check(s.expect(s.finishOperation(first), 200))
				} else if interrupted && first.Code < 500 {
					t.Fatalf("after transaction %d: %d %s", last, first.Code, first.Body)
				}
				retry := send()
				if retry.Code == 202 {
					retry = s.finishOperation(retry)
				}
				check(s.expect(retry, 200, statusAt, "completed"))
				if t.Failed() || !interrupted && last < 4 {
					t.Fatalf("after transaction %d", last)
				}
			}
		})
	}
}

// A node stalls before each transaction of a merge in turn, and continues after the merge has been finished and undone.
func TestAStalledMergeCannotUndoALaterUnmerge(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		for stall := 2; ; stall++ {
			a, b := someoneAt(2000+2*stall), someoneAt(2001+2*stall)
			s.load(a.plain(), b.plain())
			var count atomic.Int64
			stalled := make(chan func(context.Context) error, 1)
			s.intercept(func(_ record.Subject, decide func(context.Context) error) error {
				if int(count.Add(1)) == stall {
					stalled <- decide
					return base.ErrOutcomeUnknown
				}
				return decide(t.Context())
			})
			first := s.office("merge", mergeArgs(a.number, b.number), detailsArg("result-patient", `"gender":"unknown"`))
			s.intercept(nil)
			if len(stalled) == 0 {
				return
			}
			if first.Code == 202 {
				first = s.finishOperation(first)
			}
			s.expect(first, 200)
			s.expect(s.office("unmerge", numberArg("patient", a.number), detailsArg("survivor-details", `"gender":"male"`)), 200)
			_ = (<-stalled)(t.Context())
			s.expect(s.readPatient(a.number), 200, "id", a.number)
			s.expect(s.office("restrict", numberArg("patient", b.number), codeArg("confidentiality", "U")), 200, resultAt+"gender", "male")
			s.expect(s.office("invalidate", numberArg("patient", a.number)), 200)
		}
	})
}

// Something else happens to the patients before each transaction of a merge in turn.
func TestAMergeDoesNotInterleaveWithOtherChanges(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newIdentitySpine(t)
		for at := 1; at <= 8; at++ {
			// interrupt merges a into b, and runs other once on the way.
			interrupt := func(a, b details, other func()) int {
				s.load(a.plain(), b.plain())
				var count atomic.Int64
				s.intercept(func(_ record.Subject, decide func(context.Context) error) error {
					if !bytes.Contains(debug.Stack(), []byte("identity.(*server).change")) {
						return base.ErrUnavailable // a task, which would make the order depend on timing
					}
					if int(count.Add(1)) == at {
						other()
					}
					return decide(t.Context())
				})
				w := s.office("merge", mergeArgs(a.number, b.number))
				s.intercept(nil)
				if w.Code == 202 {
					w = s.finishOperation(w)
				}
				return w.Code
			}
			a, b := someoneAt(3000+4*at), someoneAt(3001+4*at)
			var reverse int
			forward := interrupt(a, b, func() { reverse = s.office("merge", mergeArgs(b.number, a.number)).Code })
			if min(forward, reverse) != 200 || max(forward, reverse) < 400 {
				t.Errorf("at transaction %d, opposite merges got %d and %d", at, forward, reverse)
			}
			s.expect(s.readPatient(a.number), 200, "id", map[bool]string{true: b.number, false: a.number}[forward == 200])

			if at <= 4 { // before the commit
				a, b = someoneAt(3002+4*at), someoneAt(3003+4*at)
				if status := interrupt(a, b, func() { s.load(a.line("U", `,"deceasedDateTime":"2020-01-01"`, "")) }); status != 409 {
					t.Errorf("at transaction %d, the merge of a patient who has just died got %d", at, status)
				}
				s.expect(s.office("invalidate", numberArg("patient", a.number)), 200)
			}
		}
	})
}
