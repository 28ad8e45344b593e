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
		resp := adminapi.CallDone{Done: fmt.Sprintf("data centre %s %s", name, done), Warnings: warningsOf(o, intent)}
		return resp, o.ChangeCentres(ctx, intent)
	}
}

// forecastTimeout limits the delay of a change by its forecast, which is slow if it has thousands of moves.
const forecastTimeout = 5 * time.Second

// warningsOf returns the warnings about a change that is about to be made, or one that says that they are unknown.
func warningsOf(o ClusterOperator, intent placement.Intent) []string {
	result := make(chan []string, 1)
	go func() {
		forecast, _ := o.Preview(intent) // the change itself reports why it is rejected
		if forecast.Waits != "" {
			forecast.Warnings = append(forecast.Warnings, forecast.Waits)
		}
		result <- forecast.Warnings
	}()
	select {
	case warnings := <-result:
		return warnings
	case <-time.After(forecastTimeout):
		return []string{"check whether the status names a data centre whose loss would stop writes: the forecast took too long"}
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
