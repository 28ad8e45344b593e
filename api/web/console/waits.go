package console

import "fmt"

// waits counts the clients' reads and searches, and those that waited for another data centre.
type waits struct{ Reads, Waited float64 }

// since returns the counts after an earlier sample.
func (w waits) since(earlier waits) waits {
	return waits{w.Reads - earlier.Reads, w.Waited - earlier.Waited}
}

// Percent formats the share that waited. There must be at least one read.
func (w waits) Percent() string { return fmt.Sprintf("%.2f %%", 100*min(w.Waited/w.Reads, 1)) }
