package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc/metadata"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/server/edge"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster"
	"vertebra/index"
	"vertebra/storage/record"
)

// This is the service that CONTRIBUTING.md explains. TestPageShowsTheExample, a house rule, compares the two.

// recalls is a line in storage/record/key.go. Subject is the person, Rest is empty.
const recalls record.Table = 200

// recall says that a clinic wants to see a person again, and from when on.
type recall struct {
	Clinic string    `json:"clinic"`
	Due    time.Time `json:"due"`
}

func recallService() service.OldService {
	return service.OldService{
		Name: "recalls", Prefix: "/recalls", Words: fhir.SpineWords, Types: []string{"application/json"},
		Access: access.Table{
			{Operation: "StoreRecall", Worker: access.Open},
			{Operation: "FindRecalls", Worker: access.Open},
		},
		Storage: service.Storage{Queries: map[string]index.QueryMaker{
			"recalls/clinic": func(clinic []byte) (*index.Query, error) { return recallsOf(string(clinic)), nil },
		}},
		Timers: map[record.Table]service.OldTimer{recalls: remind},
		Told:   tellClinic,
	}
}

// The requests are generated from the .proto file of a service that has one.
type (
	storeRecallRequest struct {
		NHSNumber string
		Body      *httpbody.HttpBody
	}
	findRecallsRequest struct{ Clinic string }
)

type recallServer struct{ env *service.Env }

func (s *recallServer) StoreRecall(ctx context.Context, r *storeRecallRequest) (*httpbody.HttpBody, error) {
	store := service.Operation{Name: "StoreRecall", Writes: true, Body: service.Body(r.Body)}
	return s.env.Server.Serve(ctx, store, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		n, ok := fhir.ParseNumber(r.NHSNumber)
		if !ok {
			return fhir.Answer{}, fhir.SpineWords.InvalidNumber()
		}
		var wanted recall
		if json.Unmarshal(r.Body.GetData(), &wanted) != nil || wanted.Clinic == "" || wanted.Due.IsZero() {
			return fhir.Answer{}, fhir.SpineWords.BadValue("A recall has a clinic and a due time")
		}
		if err := service.RejectInvalidated(ctx, s.env.Store, n, fhir.SpineWords.NotFound("No person has this NHS number")); err != nil {
			return fhir.Answer{}, err
		}
		request := c.Request().ID(r.Body.GetData())
		return c.OldDecide(ctx, record.Subject(n), request,
			func(r record.Reader) (fhir.Decision, error) { return storeRecall(r, n, wanted, request) },
			func(record.Reader, record.Outcome) (fhir.Answer, error) { return answerJSON(wanted) })
	})
}

func answerJSON(v any) (fhir.Answer, error) {
	body, err := json.Marshal(v)
	return fhir.Answer{Status: 200, ContentType: "application/json", Body: body}, err
}

// storeRecall replaces the person's recall.
func storeRecall(r record.Reader, n fhir.Number, wanted recall, request record.RequestID) (fhir.Decision, error) {
	key := record.Key{Subject: record.Subject(n), Table: recalls}
	old, _, err := r.Get(key)
	if err != nil {
		return fhir.Decision{}, err
	}
	answer, err := answerJSON(wanted)
	document := index.Document(nil).With(fieldClinic, wanted.Clinic).With(fieldPerson, string(n))
	write := record.Write{Key: key, Version: old.Version + 1, Body: answer.Body, Document: document}
	for _, p := range recallProfile().Postings(document) {
		write.Postings = append(write.Postings, record.Posting(p))
	}
	write.Postings = append(write.Postings, record.Due(wanted.Due))
	return fhir.Decision{Answer: answer, Mutation: record.Mutation{
		Request: request,
		Outcome: record.Outcome{Status: 200, Version: write.Version, Subject: key.Subject},
		Reads:   []record.Read{{Key: key, Version: old.Version}},
		Writes:  []record.Write{write},
	}}, err
}

const (
	fieldClinic index.Field = 1
	fieldPerson index.Field = 2
)

func recallProfile() *index.Profile {
	return &index.Profile{Number: 200, Name: "recalls", Composites: []index.Composite{
		{Number: 20000, Parts: []index.Part{{Field: fieldClinic}}},
	}}
}

// recallsOf asks for the people that a clinic wants to see.
func recallsOf(clinic string) *index.Query {
	return &index.Query{
		Profile: recallProfile(), Limit: 50, Name: "recalls/clinic", Args: []byte(clinic),
		Any: [][]index.Criterion{{{Fields: []index.Field{fieldClinic}, Op: index.Equal, Values: []string{clinic}}}},
		Check: func(d index.Document) (index.Match, bool) {
			return index.Match{Of: strings.Clone(d.First(fieldPerson)), Score: 1}, true
		},
	}
}

func (s *recallServer) FindRecalls(ctx context.Context, r *findRecallsRequest) (*httpbody.HttpBody, error) {
	return s.env.Server.Serve(ctx, service.Operation{Name: "FindRecalls"}, func(ctx context.Context, c service.Call) (fhir.Answer, error) {
		found, err := c.Search(ctx, recallsOf(r.Clinic))
		if err != nil {
			return fhir.Answer{}, err
		}
		if found.TooMany {
			return fhir.Answer{}, fhir.SpineWords.BadValue("The clinic has too many recalls")
		}
		numbers := []string{}
		for _, match := range found.Matches {
			err := found.View(ctx, record.Subject(match.Of), func(r record.Reader) error {
				holder, err := people.HolderOf(r, fhir.Number(match.Of))
				if err == nil && holder.Concealed == nil { // the clinic may tell where the person lives
					c.Audit().AddPatient(record.Subject(match.Of)) // for the access log
					numbers = append(numbers, match.Of)
				}
				return err
			})
			if err != nil {
				return fhir.Answer{}, err
			}
		}
		slices.Sort(numbers)
		return answerJSON(numbers)
	})
}

// remind ends a recall that is due, with an event of which the clinic is told.
func remind(r record.Reader, key record.Key, _ time.Time) (record.Mutation, error) {
	due, _, err := r.Get(key)
	return record.Mutation{
		Writes: []record.Write{{Key: key}}, // no version: the record is deleted
		Events: []record.Event{{Type: "recall-due", Subject: key.Subject, Body: bytes.Clone(due.Body)}},
	}, err
}

// tellClinic has the event sent to the clinic's mailboxes.
func tellClinic(_ record.Reader, e service.Event) ([]service.Notice, error) {
	var due recall
	if e.Type != "recall-due" || json.Unmarshal(e.Body, &due) != nil {
		return nil, nil // an error would hold up the shard's later events
	}
	return []service.Notice{{ID: "recalls/" + e.Place, Organisation: due.Clinic, Workflow: "RECALL_DUE", Body: []byte(e.Subject)}}, nil
}

// TestServiceExample stores a recall, finds it, and moves the clock until the clinic has been told.
func TestServiceExample(t *testing.T) {
	t.Parallel()
	var server *recallServer
	module := edge.Old(recallService(), func(env *service.Env) any { server = &recallServer{env}; return server }, nil, nil)
	services := api.NewNodeWith(module(nil))
	node, err := cluster.Start(t.Context(), services.Complete(cluster.Config{NodeID: "n1", Dir: t.TempDir()}))
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if err := node.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	services.Started(node)
	_, err = edge.NodeCluster{Node: node}.Decide(t.Context(), mailboxes.RegistrySubject("CLINIC"), record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
		return mailboxes.Register(r, mailboxes.Mailbox{ID: "CLINIC", ODS: "CLINIC", Password: "password", SharedKey: "shared key", Receives: []string{"RECALL_DUE"}})
	})
	if err != nil {
		t.Fatal(err)
	}
	worker := personas{access.TokenID("worker"): {Mode: access.HealthcareWorker, Application: "app"}}
	edge, err := services.Open(api.Config{
		Cluster: edge.NodeCluster{Node: node}, Access: access.Sandbox{Tokens: worker}, Random: &counter{},
		Numbers: func() (fhir.Number, error) { return "", nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	edge.Mount(module)
	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("authorization", "Bearer worker"))

	body, _ := json.Marshal(recall{"CLINIC", node.Now().Add(24 * time.Hour)})
	if _, err := server.StoreRecall(ctx, &storeRecallRequest{"9000000009", &httpbody.HttpBody{ContentType: "application/json", Data: body}}); err != nil {
		t.Fatal(err)
	}
	found := func(want string) {
		t.Helper()
		if got, err := server.FindRecalls(ctx, &findRecallsRequest{"CLINIC"}); err != nil || string(got.GetData()) != want {
			t.Errorf("found %s, %v; want %s", got.GetData(), err, want)
		}
	}
	told := func(want int) {
		t.Helper()
		view, err := node.View(t.Context(), mailboxes.Subject("CLINIC"), cluster.Freshness{})
		if err != nil {
			t.Fatal(err)
		}
		defer view.Close()
		if n, _, err := mailboxes.Count(view, "CLINIC", 10); err != nil || n != want {
			t.Errorf("%d messages, %v; want %d", n, err, want)
		}
	}
	found(`["9000000009"]`)
	told(0)
	if err := node.AdvanceClock(t.Context(), 25*time.Hour); err != nil {
		t.Fatal(err)
	}
	found(`[]`)
	told(1)
}
