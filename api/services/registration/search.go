package registration

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// roles are the elements of a Task that name an organisation.
var roles = [...]string{"owner", "requester"}

// selection holds the criteria of a search. It is also the argument of a query between nodes.
type selection struct {
	// Role and Organisation are empty in a search by patient.
	Role         string   `json:"role"`
	Organisation string   `json:"organisation"`
	Statuses     []string `json:"statuses"`
	Kinds        []string `json:"kinds"`
	// Exceptions asks for the restricted, invalidated and merged patients of the matching Tasks, instead of the Tasks.
	Exceptions bool `json:"exceptions"`
	// If set, Part selects one of listParts disjoint sets of patients, counting from 1. Nodes of earlier releases ignore it.
	Part int `json:"part,omitempty"`
	// If set, Subpart divides a part in the same way.
	Subpart int `json:"subpart,omitempty"`
}

func (s selection) matches(t task) bool {
	return slices.Contains(s.Statuses, t.status()) && slices.Contains(s.Kinds, t.kind())
}

func parseSelection(query map[string]string) (s selection, err error) {
	named := 0
	for name := range query {
		if role, is := strings.CutSuffix(name, ":identifier"); is {
			named++
			if name != rest.PatientParameter {
				s.Role = role
				s.Organisation, err = rest.ParseOrganisation(query[name], name)
			}
		}
	}
	if named != 1 {
		return s, rest.Invalid("A search needs one of patient:identifier, owner:identifier and requester:identifier")
	}
	codes := func(name string, known ...string) []string {
		value, given := query[name]
		if !given {
			return known
		}
		asked := slices.Compact(slices.Sorted(strings.SplitSeq(value, ",")))
		if slices.ContainsFunc(asked, func(code string) bool { return !slices.Contains(known, code) }) {
			err = rest.Invalid(name + " must be some of " + strings.Join(known, ", "))
		}
		return asked
	}
	s.Statuses = codes("status", requested, inProgress, completed, rejected, cancelled, failed)
	s.Kinds = codes("code", application, transfer)
	return s, err
}

// SearchRegistrationTasks implements vertebrav1.PracticeRegistrationServer.
func (s *server) SearchRegistrationTasks(ctx context.Context,
	r *vertebrav1.SearchRegistrationTasksRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "SearchRegistrationTasks"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		query, err := rest.Query(r,
			rest.PatientParameter, "owner:identifier", "requester:identifier", "status", "code", "_count", "_after")
		if err != nil {
			return fhir.Response{}, err
		}
		var bundle fhir.Bundle
		wanted, err := parseSelection(query)
		switch {
		case err != nil:
		case wanted.Role == "":
			bundle, err = s.ownTasks(ctx, c, wanted, query[rest.PatientParameter])
		default:
			bundle, err = s.workList(ctx, c, wanted, query)
		}
		return fhir.Response{Status: 200, Body: bundle.JSON()}, err
	})
}

// ownTasks lists a patient's Tasks, newest first.
func (s *server) ownTasks(ctx context.Context, c service.Call, wanted selection, token string) (b fhir.Bundle, err error) {
	n, err := rest.ParseNumber(token, rest.PatientParameter)
	if err != nil {
		return b, err
	}
	if c.Caller().Mode != access.Patient {
		return b, rest.Forbidden("Only the patient or a proxy may search by patient")
	}
	all := taskSet{}
	p, err := rest.Resolve(ctx, c.View, c.Caller(), n, all.add)
	if err != nil || !isVisible(p.Holder) {
		return b, err
	}
	for _, t := range all.newestFirst() {
		if wanted.matches(t) {
			b.Entries = append(b.Entries, s.entry(t.shownFor(p.Number)))
		}
	}
	b.Total = len(b.Entries)
	return b, nil
}

func (s *server) entry(t task) fhir.Entry {
	return fhir.Entry{FullURL: s.tasksURL() + "/" + t.id, Mode: "match", Value: t.resource}
}
