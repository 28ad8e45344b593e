package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"text/tabwriter"
	"time"

	"vertebra/bench/outcome"
)

// result holds one system's medians over its turns.
type result struct {
	System    string     `json:"system"`
	Workload  string     `json:"workload"`
	Client    clientKind `json:"client"`
	Clients   int        `json:"clients"`
	PerSecond float64    `json:"ops_per_s"`
	P50       float64    `json:"p50_us"`
	P99       float64    `json:"p99_us"`
	// CPU is the total over all servers.
	CPU float64 `json:"server_cpu_us_per_op"`
	// Batch is the mean number of operations in a batch of streamed clients.
	Batch float64 `json:"ops_per_batch,omitempty"`
	// Shape names the kind of search in a trace workload.
	Shape string `json:"shape,omitempty"`
	// Through is the search path.
	Through through `json:"through,omitempty"`
	// Updates is the rate of concurrent updates. If it is set, CPU is zero, because it would include their cost.
	Updates float64 `json:"updates_per_s,omitempty"`
}

// report is the file.
type report struct {
	Results []result `json:"results"`
	// Shapes are the results of each kind of search; Results has their medians.
	Shapes     []result    `json:"shapes,omitempty"`
	Agreements []agreement `json:"agreements,omitempty"`
	Records    int         `json:"records"`
	TLS        bool        `json:"tls,omitempty"`
	Turns      int         `json:"turns"`
	Seconds    int         `json:"seconds"`
	CPUs       int         `json:"cpus"`
	Started    time.Time   `json:"started"`
}

func resultOf(name string, s settings, turns []turn) result {
	of := func(figure func(turn) float64) float64 {
		figures := make([]float64, len(turns))
		for i, t := range turns {
			figures[i] = figure(t)
		}
		return outcome.Median(figures)
	}
	r := result{
		System: name, Workload: s.Workload, Client: s.Client, Clients: s.Clients, Shape: s.shape.name, Through: s.through,
		PerSecond: of(func(t turn) float64 { return float64(t.operations) / t.elapsed.Seconds() }),
		P50:       of(func(t turn) float64 { return float64(t.latencies.At(50).Microseconds()) }),
		P99:       of(func(t turn) float64 { return float64(t.latencies.At(99).Microseconds()) }),
		CPU: of(func(t turn) float64 {
			return float64(t.cpu.Nanoseconds()) / 1000 / float64(max(t.operations, 1))
		}),
		Updates: of(func(t turn) float64 { return t.updates }),
	}
	if s.Client == streamed && !s.updating {
		r.Batch = of(func(t turn) float64 { return t.batch })
	}
	if s.updating {
		r.CPU = 0
	}
	return r
}

// throughFirst returns the results for one search path without updates.
func throughFirst(shapes []result, t through) (of []result) {
	for _, r := range shapes {
		if r.Through == t && r.Updates == 0 {
			of = append(of, r)
		}
	}
	return of
}

// overShapes returns each system's median over all shapes.
func overShapes(shapes []result) (over []result) {
	bySystem := map[string][]result{}
	var names []string
	for _, r := range shapes {
		if bySystem[r.System] == nil {
			names = append(names, r.System)
		}
		bySystem[r.System] = append(bySystem[r.System], r)
	}
	for _, name := range names {
		of := func(figure func(result) float64) float64 {
			var figures []float64
			for _, r := range bySystem[name] {
				figures = append(figures, figure(r))
			}
			return outcome.Median(figures)
		}
		r := bySystem[name][0]
		r.Shape = ""
		r.PerSecond, r.P50 = of(func(r result) float64 { return r.PerSecond }), of(func(r result) float64 { return r.P50 })
		r.P99, r.CPU = of(func(r result) float64 { return r.P99 }), of(func(r result) float64 { return r.CPU })
		over = append(over, r)
	}
	return over
}

// table prints the results with ratios to Vertebra and, for runs with updates, to the same run without them.
func table(w io.Writer, results []result) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(out, "system\tworkload\tthrough\tclient\tclients\tbatch\tops/s\tp50 us\tp99 us\tserver CPU us/op\tvertebra's ops/s\tp50\tCPU\tupdates/s\tp50 to quiet\tp99 to quiet\t")
	for _, r := range results {
		label := r.Workload
		if r.Shape != "" {
			label = r.Shape
		}
		us := r.beside(results, "vertebra", r.Updates > 0)
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%d\t%.1f\t%.0f\t%.0f\t%.0f\t%.1f\t%.2f x\t%.2f x\t%.2f x\t", r.System, label, r.Through, r.Client, r.Clients,
			max(r.Batch, 1), r.PerSecond, r.P50, r.P99, r.CPU, us.PerSecond/r.PerSecond, us.P50/r.P50, us.CPU/r.CPU)
		quiet := r.beside(results, r.System, false)
		if r.Updates > 0 {
			fmt.Fprintf(out, "%.0f\t%.2f x\t%.2f x\t", r.Updates, r.P50/quiet.P50, r.P99/quiet.P99)
		}
		fmt.Fprintln(out)
	}
	return out.Flush()
}

// beside returns a system's result for the same search, with or without updates.
func (r result) beside(all []result, system string, updating bool) (other result) {
	for _, o := range all {
		if o.System == system && o.Shape == r.Shape && o.Through == r.Through && o.Updates > 0 == updating {
			other = o
		}
	}
	return other
}

func writeJSON(path string, report any) error {
	text, err := json.MarshalIndent(report, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}
