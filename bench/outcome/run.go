package outcome

import "time"

// Format is the version of the file format.
const Format = 1

// Run is one run of a workload against one system.
type Run struct {
	// Format is set by Write.
	Format      int         `json:"format"`
	Environment Environment `json:"environment"`
	Settings    Settings    `json:"settings"`
	// Phases are the intervals that were measured, in order of time.
	Phases   []Phase  `json:"phases"`
	Timeline Timeline `json:"timeline"`
	// DeferredCPU is the servers' CPU time in microseconds for work that the phases left behind, if it was measured.
	DeferredCPU float64 `json:"deferred_cpu_us,omitempty"`
	// WaitedShare is the fraction of the servers' reads and searches that waited for another data centre, if they were
	// counted. It is set by Write.
	WaitedShare *float64 `json:"waited_reads_share,omitempty"`
	// Marks lists the injected faults in chronological order.
	Marks []FaultMarker `json:"marks,omitempty"`
	// Findings lists warnings about the run's validity, such as an overloaded client or a crashed server.
	Findings []string `json:"findings,omitempty"`
	// If set, Interruption is the error that ended the run.
	Interruption string `json:"interruption,omitempty"`
	// If set, Generator identifies these results as one part of a larger run.
	Generator *Generator `json:"generator,omitempty"`
	// Parts is set by Merge, and has an entry for each generator.
	Parts []Part `json:"-"`
}

// Seconds returns the measured time.
func (r Run) Seconds() (seconds float64) {
	for _, p := range r.Phases {
		seconds += p.Seconds
	}
	return seconds
}

// Environment is where a run was made.
type Environment struct {
	Started time.Time `json:"started"`
	// Version and Go are the versions of the benchmark program and its compiler.
	Version string `json:"version"`
	Go      string `json:"go"`
	// Build is the kind of build of the benchmark program, and of the nodes that it starts. Older results lack it.
	Build string `json:"build,omitempty"`
	// System is the operating system and the architecture; CPUs is how many the measuring
	// process may use, which the servers may share.
	System string `json:"system"`
	CPUs   int    `json:"cpus"`
	// Servers maps each measured system to its version.
	Servers map[string]string `json:"servers,omitempty"`
}

// Program describes the benchmark program: its version, its kind of build if known, its compiler and its system.
func (e Environment) Program() string {
	version := e.Version
	if e.Build != "" {
		version += " (" + e.Build + ")"
	}
	return version + ", " + e.Go + ", " + e.System
}

// Settings holds the parameters needed to repeat a run.
type Settings struct {
	// System is "vertebra" or the name of another measured system.
	System   string `json:"system"`
	Workload string `json:"workload"`
	// Client is the protocol: http, grpc, unary, stream.
	Client  string `json:"client"`
	Clients int    `json:"clients"`
	// HTTP describes the HTTP connections, such as "HTTP/2 with TLS". Older results lack it.
	HTTP string `json:"http,omitempty"`
	// Rate is the offered operations per second, or 0 for a closed loop.
	Rate float64 `json:"rate_per_s,omitempty"`
	// Steps means that the phases ran a list of rates, and Search that they looked for the highest that meets Targets.
	Steps  bool `json:"steps,omitempty"`
	Search bool `json:"search,omitempty"`
	// If set, the run fails unless it meets Targets.
	Targets *Objective `json:"targets,omitempty"`
	// People is the number of loaded patients. Seed generates both them and the operations.
	People int    `json:"people"`
	Seed   uint64 `json:"seed"`
	// NationalDensity reports whether the patients were generated at national density.
	NationalDensity bool `json:"national_density,omitempty"`
	// Years is the length of the patients' history.
	Years int `json:"years,omitempty"`
	// Nodes, Shards and Replicas are the cluster's; 0 where they are not known.
	Nodes    int `json:"nodes,omitempty"`
	Shards   int `json:"shards,omitempty"`
	Replicas int `json:"replicas,omitempty"`
	// DataCentres lists the locations of nodes and clients.
	DataCentres []string `json:"data_centres,omitempty"`
	// If set, GeneratorCentre is the location of the only generator.
	GeneratorCentre string `json:"generator_centre,omitempty"`
	// Links holds the simulated network conditions. It is empty for plain loopback.
	Links []Link `json:"links,omitempty"`
	// WarmUp and Measure are how long each phase runs before and while it is counted.
	WarmUp  float64 `json:"warm_up_s"`
	Measure float64 `json:"measure_s"`
	// Freshness is "linearizable" or a bound such as "max-age=5s".
	Freshness string `json:"freshness,omitempty"`
	// Faults names the schedule of faults.
	Faults string `json:"faults,omitempty"`
	// Command is the command line, without secrets.
	Command []string `json:"command,omitempty"`
}

// Link is one direction between two data centres.
type Link struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Delay is one way, Jitter how much it varies on each side, both in milliseconds.
	Delay  float64 `json:"delay_ms"`
	Jitter float64 `json:"jitter_ms,omitempty"`
	// Loss is the fraction of transmissions lost, from 0 to 1.
	Loss float64 `json:"loss,omitempty"`
}

// Phase is one interval that was measured.
type Phase struct {
	// Name labels the phase, such as "turn 3" or "4000/s".
	Name string `json:"name"`
	// Began is in seconds since the timeline's start.
	Began   float64 `json:"began_s"`
	Seconds float64 `json:"seconds"`
	// Rate is the offered operations per second, or 0 for a closed loop.
	Rate    float64 `json:"rate_per_s,omitempty"`
	Clients int     `json:"clients"`
	// Operations are counted by name and data centre, and in a merged run also by generator.
	Operations []Operation `json:"operations"`
	// If set, Control holds the generator's requests to a bare HTTP server, which count in no total. In a merged run,
	// only the parts have it.
	Control *Operation `json:"control,omitempty"`
	// Servers are the system's processes.
	Servers []Process `json:"servers,omitempty"`
	// ClientCPU is the benchmark's own CPU time in microseconds.
	ClientCPU float64 `json:"client_cpu_us,omitempty"`
	// Unsent counts open-loop arrivals that were never started. Lateness records how late idle clients started.
	Unsent   int64      `json:"unsent,omitempty"`
	Lateness *Histogram `json:"lateness_ns,omitempty"`
	// UnsentWait records how long the unsent arrivals waited.
	UnsentWait *Histogram `json:"unsent_wait_ns,omitempty"`
}

// Successes returns the number of successful operations.
func (p Phase) Successes() (n int64) {
	for _, o := range p.Operations {
		n += o.Count
	}
	return n
}

// Wrong returns the number of operations that failed or got an incorrect response.
func (p Phase) Wrong() (n int64) {
	for _, o := range p.Operations {
		n += o.Wrong()
	}
	return n
}

// Retries returns the number of repeated attempts.
func (p Phase) Retries() (n int64) {
	for _, o := range p.Operations {
		n += o.Retries
	}
	return n
}

// Latency returns the combined histogram of all operations, including the waits of unsent arrivals.
func (p Phase) Latency() Histogram {
	all := NewHistogram()
	if p.UnsentWait != nil {
		all.Add(*p.UnsentWait)
	}
	for _, o := range p.Operations {
		all.Add(o.Latency)
	}
	return all
}

// CPUPerOperation returns the server CPU time per successful operation in microseconds, or 0 if it is unknown.
func CPUPerOperation(phases ...Phase) float64 {
	used, right := 0.0, int64(0)
	for _, p := range phases {
		for _, s := range p.Servers {
			used += s.CPU
		}
		right += p.Successes()
	}
	return used / float64(max(right, 1))
}

// Kind classifies operations.
type Kind string

// The kinds.
const (
	KindRead   Kind = "read"
	KindSearch Kind = "search"
	KindWrite  Kind = "write"
)

// Operation holds the results of one operation in one phase and data centre.
type Operation struct {
	Name       string `json:"name"`
	Kind       Kind   `json:"kind"`
	DataCentre string `json:"data_centre,omitempty"`
	// Count counts successes, and Errors counts failures by kind.
	Count  int64            `json:"count"`
	Errors map[string]int64 `json:"errors,omitempty"`
	// Retries counts the attempts after each request's first. A request's latency includes them.
	Retries int64 `json:"retries,omitempty"`
	// TooMany counts TOO_MANY_MATCHES responses, which are included in Count.
	TooMany int64 `json:"too_many,omitempty"`
	// Latency covers successful requests only.
	Latency Histogram `json:"latency_ns"`
	// Age is the observed staleness. Stale counts responses that exceeded the bound, regardless of their reported age.
	Age   *Histogram `json:"age_ns,omitempty"`
	Stale int64      `json:"stale,omitempty"`
}

// Wrong returns the number of operations that failed or got an incorrect response.
func (o Operation) Wrong() (n int64) {
	for _, count := range o.Errors {
		n += count
	}
	return n
}

// Process is a server's resource usage in a phase. Unknown values are zero.
type Process struct {
	Name       string `json:"name"`
	DataCentre string `json:"data_centre,omitempty"`
	// Restarted means that the server restarted during the phase. The figures cover only the new process.
	Restarted bool `json:"restarted,omitempty"`
	// CPU is in microseconds, user's and system's.
	CPU float64 `json:"cpu_us"`
	// Fsyncs counts syncs, and Written the bytes written to disk.
	Fsyncs  int64 `json:"fsyncs,omitempty"`
	Written int64 `json:"written_bytes,omitempty"`
	// Memory is the final resident size in bytes.
	Memory int64 `json:"memory_bytes,omitempty"`
	Waits
	ReadTimes ReadTimes `json:"read_times,omitempty"`
}

// Timeline is the whole run second by second, warm-up and faults included: all lists
// have a number for each second since it began.
type Timeline struct {
	Operations []Series        `json:"operations,omitempty"`
	Servers    []ProcessSeries `json:"servers,omitempty"`
}

// Series holds an operation's results by second of completion. Latencies are in microseconds, and 0 in a second without
// a success.
type Series struct {
	Name       string    `json:"name"`
	Kind       Kind      `json:"kind"`
	DataCentre string    `json:"data_centre,omitempty"`
	Count      []int64   `json:"count"`
	Errors     []int64   `json:"errors"`
	P50        []float64 `json:"p50_us"`
	P99        []float64 `json:"p99_us"`
	Max        []float64 `json:"max_us"`
	// Incorrect counts the incorrect responses among Errors. It ends with the last second that had any.
	Incorrect []int64 `json:"incorrect,omitempty"`
}

// ProcessSeries is one server over time; CPU is in cores.
type ProcessSeries struct {
	Name string    `json:"name"`
	CPU  []float64 `json:"cpu_cores"`
}

// FaultMarker records an injected fault or its end.
type FaultMarker struct {
	// At and Until are seconds on the timeline. Until is 0 for an instantaneous event.
	At    float64 `json:"at_s"`
	Until float64 `json:"until_s,omitempty"`
	// What is kill, pause, cut, slow-disk or restart. Where names the node or data centre, and Text is a description.
	What  string `json:"what"`
	Where string `json:"where,omitempty"`
	Text  string `json:"text"`
}
