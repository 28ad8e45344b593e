//go:build simulation

package simulation

import _ "unsafe" // for go:linkname

// locksAreWaits means that simulated time advances while goroutines wait for a lock.
const locksAreWaits = true

// isIdleInSynctest lists the wait reasons during which simulated time may advance. Package synctest excludes locks,
// because a goroutine outside the bubble might hold them. But databases hold locks during simulated syncs, so a
// contended sync would never end. Goroutines outside the bubble must therefore share no lock with those inside.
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
