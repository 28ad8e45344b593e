package clustercmd

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// The wait outlasts a node that restarts. If it times out during a request, it reports the last verdict.
func TestCanStopWaitEndsWithTheLastVerdict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Session{Operator: adminapi.Operator{Program: &cli.Program{Stderr: io.Discard}}, Every: time.Second, Timeout: time.Minute}
		calls := 0
		verdict, err := c.untilYes(func(ctx context.Context) (placement.StopVerdict, error) {
			switch calls++; calls {
			case 1:
				return placement.StopVerdict{}, errors.New("connection refused")
			case 2:
				return placement.StopVerdict{Reasons: []string{"n3 is behind"}}, nil
			}
			<-ctx.Done()
			return placement.StopVerdict{}, ctx.Err()
		})(t.Context())
		if err != nil || verdict.CanStop || len(verdict.Reasons) != 1 {
			t.Errorf("got %+v, %v", verdict, err)
		}
	})
}
