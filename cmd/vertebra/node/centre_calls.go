package node

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/cli"
)

// centreCall returns a handler that applies verb to the data centre named in the path.
func centreCall(verb, done string) func(context.Context, ClusterOperator, *http.Request) (any, error) {
	return func(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
		var body adminapi.CentreRequest
		if err := readCall(r, &body); err != nil {
			return nil, err
		}
		name := r.PathValue("name")
		switch {
		case !cli.ValidName(name):
			return nil, badCall("not the name of a data centre")
		case body.ReadOnly && verb != "add":
			return nil, badCall("readOnly applies only when a data centre is added")
		}
		intent := placement.Intent{Verb: verb, DataCentre: name, ReadOnly: body.ReadOnly}
		return adminapi.CallDone{Done: fmt.Sprintf("data centre %s %s", name, done)}, o.ChangeCentres(ctx, intent)
	}
}

func maintenanceCall(ctx context.Context, o ClusterOperator, r *http.Request) (any, error) {
	var body adminapi.MaintenanceRequest
	if err := readCall(r, &body); err != nil {
		return nil, err
	}
	window, err := time.ParseDuration(body.Duration)
	if err != nil {
		return nil, badCall("duration must be a length of time, such as 2h")
	}
	done := "the maintenance window is closed"
	if window != 0 {
		done = fmt.Sprintf("a maintenance window is open for %v: lost nodes are not replaced", window)
	}
	return adminapi.CallDone{Done: done}, o.ChangeCentres(ctx, placement.Intent{Verb: "maintenance", Window: window})
}
