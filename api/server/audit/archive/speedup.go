package archive

import "time"

// Speedup divides the waits by which entries are indexed, sealed and moved, so that a simulation sees in seconds what
// otherwise takes hours. It changes neither the stored formats nor retention. The zero value changes nothing.
type Speedup int

// shorten returns the wait that replaces a usual one.
func (s Speedup) shorten(usual time.Duration) time.Duration { return usual / time.Duration(max(s, 1)) }
