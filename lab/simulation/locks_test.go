//go:build simulation

package simulation

import _ "unsafe" // for go:linkname

// locksAreWaits means that simulated time advances while goroutines wait for a lock.
const locksAreWaits = true

// isIdleInSynctest says for which reasons a goroutine may wait while time goes on. Package synctest leaves locks out, since
// goroutines outside of the bubble may hold them. But databases hold locks while they write, and a simulated disk takes its
// time: without this the first sync that others queue behind would never end. Nothing outside of the bubble holds a lock for long.
//
//go:linkname isIdleInSynctest runtime.isIdleInSynctest
var isIdleInSynctest [47]bool

// waitReasonStrings names the reasons.
//
//go:linkname waitReasonStrings runtime.waitReasonStrings
var waitReasonStrings [47]string

// countLocksAsWaits patches the runtime. It must be called before the first bubble starts.
func countLocksAsWaits() {
	found := 0
	for reason, name := range waitReasonStrings {
		switch name {
		case "sync.Mutex.Lock", "sync.RWMutex.Lock", "sync.RWMutex.RLock":
			isIdleInSynctest[reason] = true
			found++
		}
	}
	if found != 3 {
		panic("this version of Go names its locks otherwise")
	}
}
