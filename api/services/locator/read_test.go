package locator

import (
	"errors"
	"slices"
	"testing"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// policy denies the operations that are named after the given kinds.
type policy struct {
	service.Batches
	denied []vertebrav1.Kind
}

func (p policy) Authorise(of service.Counterpart, _ access.Caller) error {
	if slices.Contains(p.denied, vertebrav1.Kind(vertebrav1.Kind_value[of.Operation])) {
		return service.ErrNoAccess
	}
	return nil
}

func TestSelectedKinds(t *testing.T) {
	const patient, coverage = vertebrav1.Kind_KIND_PATIENT, vertebrav1.Kind_KIND_COVERAGE
	type kinds = []vertebrav1.Kind
	for name, c := range map[string]struct {
		requested, denied, want kinds
		err                     error
	}{
		"all by default":         {want: kinds{patient, coverage}},
		"denied kind is omitted": {denied: kinds{coverage}, want: kinds{patient}},
		"all denied":             {denied: kinds{patient, coverage}, err: service.ErrNoAccess},
		"denied kind is named":   {requested: kinds{patient, coverage}, denied: kinds{coverage}, err: service.ErrNoAccess},
		"requested order":        {requested: kinds{coverage, patient}, want: kinds{coverage, patient}},
		"unknown kind":           {requested: kinds{99}, err: service.ErrNoOperation},
		"too many":               {requested: slices.Repeat(kinds{patient}, 100), err: service.ErrNoOperation},
	} {
		s := &server{env: &service.Env{Batches: policy{denied: c.denied}}}
		allow := func(access.Caller, string) error { return nil }
		for _, kind := range (kinds{patient, coverage}) {
			s.kinds = append(s.kinds, Kind{RecordKind: service.RecordKind{
				Kind: kind, Operation: kind.String(), Person: &service.PatientHooks{AuthoriseNumber: allow, CheckRole: allow},
			}})
		}
		s.patients = &s.kinds[0]
		loader := &access.Caller{Scopes: []string{access.LoadScope}}
		chosen, err := s.selectKinds(nil, loader, "", &vertebrav1.Selection{Kinds: c.requested})
		var got kinds
		for _, k := range chosen {
			got = append(got, k.Kind.Kind)
		}
		if !errors.Is(err, c.err) || !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, %v; want %v, %v", name, got, err, c.want, c.err)
		}
	}
}
