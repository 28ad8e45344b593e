package main

import "vertebra/lab/overlay"

// yieldSource is added to package runtime. One call in 16 yields, and a few of those yield many times.
const yieldSource = `package runtime

//go:noinline
func MaybeYield() {
	gp := getg()
	if cheaprandn(16) != 0 || gp != gp.m.curg || gp.lockedm != 0 || !canPreemptM(gp.m) {
		return
	}
	times := 1
	if draw := cheaprandn(64); draw == 0 {
		times = 200
	} else if draw < 16 {
		times = 12
	}
	for ; times > 0 && !(runqempty(gp.m.p.ptr()) && sched.runq.empty()); times-- {
		Gosched()
	}
}
`

func main() {
	yieldAtReturn := func(signature string) overlay.Edit {
		return overlay.Edit{File: "runtime/chan.go", Old: signature, New: signature + "defer MaybeYield()"}
	}
	overlay.Main("yields", []overlay.Edit{
		{File: "runtime/maybe_yield.go", New: yieldSource},
		yieldAtReturn("func chansend1(c *hchan, elem unsafe.Pointer) {"),
		yieldAtReturn("func chanrecv1(c *hchan, elem unsafe.Pointer) {"),
		yieldAtReturn("func closechan(c *hchan) {"),
		yieldAtReturn("func selectnbsend(c *hchan, elem unsafe.Pointer) (selected bool) {"),
		{File: "sync/mutex.go", Old: "import (", New: `import ("runtime"`},
		{File: "sync/mutex.go", Old: "m.mu.Lock()", New: "runtime.MaybeYield();m.mu.Lock()"},
		{File: "sync/mutex.go", Old: "m.mu.Unlock()", New: "m.mu.Unlock();runtime.MaybeYield()"},
	})
}
