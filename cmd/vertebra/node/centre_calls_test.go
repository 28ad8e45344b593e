package node

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/clustercmd"
	"vertebra/cmd/vertebra/cmdtest"
)

// warningOperator accepts every change, and warns with the verb of its intent.
type warningOperator struct{ ClusterOperator }

func (warningOperator) Preview(intent placement.Intent) (placement.Forecast, error) {
	return placement.Forecast{Warnings: []string{"beware of " + intent.Verb}}, nil
}

func (warningOperator) Status(context.Context) (s placement.Status, _ error)  { return s, nil }
func (warningOperator) AddNode(context.Context, string) error                 { return nil }
func (warningOperator) DrainNode(context.Context, string) error               { return nil }
func (warningOperator) RemoveNode(context.Context, string, bool) error        { return nil }
func (warningOperator) SetReplicas(context.Context, int, bool) error          { return nil }
func (warningOperator) ChangeCentres(context.Context, placement.Intent) error { return nil }

func (warningOperator) MoveReplica(context.Context, placement.ShardID, string, string) (m placement.Move, _ error) {
	return m, nil
}

func TestChangesPrintTheirWarnings(t *testing.T) {
	api := &ClusterAPI{log: slog.New(slog.DiscardHandler)}
	api.Attach(warningOperator{})
	server := httptest.NewServer(api.handler())
	defer server.Close()
	for _, command := range []string{
		"add n4", "drain n1", "remove n1 --lost", "drain --dc leeds", "move 1 --from n1 --to n4", "replicas 5",
	} {
		var out, warnings cmdtest.LockedBuffer
		p := &cli.Program{Stdout: &out, Stderr: &warnings}
		args := append(strings.Fields(command), "--admin", server.Listener.Addr().String())
		status := p.Execute(t.Context(), clustercmd.Command(p), args)
		if want := "warning: after this change, beware of " + args[0] + "\n"; status != 0 || warnings.String() != want {
			t.Errorf("%s: status %d, standard error %q", command, status, warnings.String())
		}
	}
}
