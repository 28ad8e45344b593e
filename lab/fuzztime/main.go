package main

import "vertebra/lab/overlay"

func main() {
	overlay.Main("fuzztime", []overlay.Edit{
		{File: "internal/fuzz/fuzz.go", Old: "doneC := ctx.Done()", New: "doneC := fuzzCtx.Done()"},
	})
}
