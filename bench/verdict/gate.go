package verdict

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"vertebra/bench/outcome"
)

// Limit is the most that an operation of a workload may cost.
type Limit struct {
	Workload string `json:"workload"`
	Client   string `json:"client"`
	// CPU is the server CPU time per operation in microseconds.
	CPU float64 `json:"server_cpu_us_per_op"`
}

// ReadLimits reads a list of limits.
func ReadLimits(r io.Reader) (limits []Limit, err error) {
	d := json.NewDecoder(r)
	d.DisallowUnknownFields()
	if err := d.Decode(&limits); err != nil {
		return nil, fmt.Errorf("verdict: limits: %w", err)
	}
	return limits, nil
}

// LimitError is a run over its limit.
type LimitError struct {
	Limit Limit
	// CPU is the median over the run's turns.
	CPU float64
}

// Error implements error.
func (e *LimitError) Error() string {
	return fmt.Sprintf("%s over %s: %.1f µs of server CPU per operation, more than %.1f", e.Limit.Workload, e.Limit.Client, e.CPU, e.Limit.CPU)
}

// Gate checks a run against its workload's CPU limit, since elapsed time is unreliable on a shared machine. It returns
// *Exceeded if the run is over the limit. It also fails if there is no limit, CPU time is unknown, or too many
// operations failed.
func Gate(r outcome.Run, limits []Limit) error {
	i := slices.IndexFunc(limits, func(l Limit) bool { return l.Workload == r.Settings.Workload && l.Client == r.Settings.Client })
	if i < 0 {
		return fmt.Errorf("verdict: there is no limit for %s over %s", r.Settings.Workload, r.Settings.Client)
	}
	if n := failed(r); n > 0 {
		return fmt.Errorf("verdict: %d operations of %s over %s failed or returned an incorrect response", n, r.Settings.Workload, r.Settings.Client)
	}
	turns := values(r.Phases, cpu)
	if len(turns) == 0 || slices.Contains(turns, 0) {
		return fmt.Errorf("verdict: the run of %s over %s has no measurement of server CPU", r.Settings.Workload, r.Settings.Client)
	}
	if used := outcome.Median(turns); used > limits[i].CPU {
		return &LimitError{limits[i], used}
	}
	return nil
}
