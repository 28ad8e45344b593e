package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/edge"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// putReminderRequest and registerReminderServer stand in for the code that a .proto file generates.
type putReminderRequest struct {
	NHSNumber string
	Body      *httpbody.HttpBody
}

func registerReminderServer(r grpc.ServiceRegistrar, s *reminderServer) {
	r.RegisterService(&grpc.ServiceDesc{ServiceName: "Reminders"}, s)
}

// reminderClient calls the registered server directly.
type reminderClient struct{ *reminderServer }

func (c *reminderClient) RegisterService(_ *grpc.ServiceDesc, s any) {
	c.reminderServer = s.(*reminderServer)
}

// anyWorker authenticates every caller as a healthcare worker.
type anyWorker struct{}

func (anyWorker) Identify(context.Context, access.Headers) (access.Caller, error) {
	return access.Caller{Mode: access.HealthcareWorker, Application: "app"}, nil
}

// TestServiceExample checks that a reminder notifies its clinic when it is due, and that a late retry does not.
func TestServiceExample(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	services := api.NewNodeWith(append(api.Declared(), new(edge.Edge).Mount(newReminders)))
	node, err := cluster.Start(t.Context(), services.Configure(cluster.Config{NodeID: "n1", Dir: t.TempDir()}))
	must(err)
	defer node.Close()
	must(node.Ready(t.Context()))
	services.Started(node)
	e, err := services.Open(api.Config{
		Cluster: adapter.Node{Node: node}, Access: anyWorker{}, Random: rand.Reader, Numbers: api.Numbers(rand.Reader, true),
	})
	must(err)
	var client reminderClient
	e.Mount(newReminders).API.Proto.GRPC(&client)

	clinic := mailboxes.Mailbox{ID: "CLINIC", ODS: "CLINIC", Password: "password", SharedKey: "key", Receives: []string{"REMINDER"}}
	_, err = node.Update(t.Context(), mailboxes.RegistrySubject(clinic.ID), record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
		return mailboxes.Register(tx, clinic)
	}))
	must(err)

	body, err := json.Marshal(reminder{clinic.ODS, node.Now().Add(3 * time.Hour)})
	must(err)
	request := &putReminderRequest{"9000000009", &httpbody.HttpBody{ContentType: service.PlainJSON, Data: body}}
	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("x-request-id", "60e0b220-8136-4ca5-ae46-1d97ef59d068"))
	for round, want := range []int{0, 1, 1} {
		_, err := client.PutReminder(ctx, request)
		must(err)
		must(node.AdvanceClock(t.Context(), 2*time.Hour))
		must(client.env.Store.View(t.Context(), mailboxes.Subject(clinic.ID), func(r record.Reader) error {
			got, _, err := mailboxes.Count(r, clinic.ID, 10)
			if got != want {
				t.Errorf("round %d: the clinic has %d messages, want %d", round, got, want)
			}
			return err
		}))
	}
}
