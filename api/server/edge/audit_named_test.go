package edge

import (
	"slices"
	"testing"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// TestNamedPatients checks that a rejected request is audited under its NHS numbers, and not under similar phone
// numbers or codes.
func TestNamedPatients(t *testing.T) {
	const one, two = "9000000009", "9000000017"
	known := &access.Caller{}
	for _, c := range []struct {
		name string
		x    *Exchange
		want []record.Subject
	}{
		{"path", &Exchange{path: "/Patient/" + one + "/RelatedPerson"}, []record.Subject{one}},
		{"query", &Exchange{auditState: auditState{query: "patient=https%3A%2F%2Ffhir.nhs.uk%2FId%2Fnhs-number%7C" + one + "&x=" + two}}, []record.Subject{one, two}},
		{"a longer number", &Exchange{path: "/Patient/0" + one, auditState: auditState{query: "phone=0" + two}}, nil},
		{"body", &Exchange{auditState: auditState{caller: known, body: []byte(`{"subject":{"identifier":{"value":"` + one + `","system":"https://fhir.nhs.uk/Id/nhs-number"}}}`)}}, []record.Subject{one}},
		{"reference in a body", &Exchange{auditState: auditState{caller: known, body: []byte(`{"criteria":"/Bundle?Patient.identifier=http://fhir.nhs.net/Id/nhs-number|` + one + `&x=1"}`)}}, []record.Subject{one}},
		{"what only looks so", &Exchange{auditState: auditState{caller: known, body: []byte(`{"telecom":[{"system":"phone","value":"` + one + `"}],"code":{"coding":[{"system":"http://snomed.info/sct","code":"` + two + `"}]},"note":"ring ` + one + `"}`)}}, nil},
		{"body of nobody known", &Exchange{auditState: auditState{body: []byte(`{"nhsNumber":"` + one + `"}`)}}, nil},
		{"too many", &Exchange{auditState: auditState{caller: known, body: []byte(`["9000000009","9000000017","9000000025","9000000033","9000000041","9000000068"]`)}},
			[]record.Subject{"9000000009", "9000000017", "9000000025", "9000000033"}},
		{"gRPC", &Exchange{auditState: auditState{caller: known, message: &vertebrav1.PatchPatientRequest{NhsNumber: one, Body: &httpbody.HttpBody{Data: []byte(`["` + two + `"]`)}}}}, []record.Subject{one, two}},
	} {
		got := c.x.named()
		slices.Sort(got)
		if !slices.Equal(got, c.want) { // the fields of a message have no order
			t.Errorf("%s: %q, want %q", c.name, texts(got), texts(c.want))
		}
	}
}

func texts(subjects []record.Subject) (all []string) {
	for _, s := range subjects {
		all = append(all, string(s))
	}
	return all
}
