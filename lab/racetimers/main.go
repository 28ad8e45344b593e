package main

import "vertebra/lab/overlay"

func main() {
	// Only the bubble's root goroutine runs the timers that are in its heap, for which ts is not nil.
	const file, acquire, install = "runtime/time.go", " {\n\t\t\ttsLocal = ", " {\n\t\t\tgp.racectx = "
	overlay.Main("racetimers", []overlay.Edit{
		{File: file, Old: "if bubble == nil" + acquire, New: "if bubble == nil || t.ts == nil" + acquire},
		{File: file, Old: "if bubble == nil" + install, New: "if bubble == nil || ts == nil" + install},
	})
}
