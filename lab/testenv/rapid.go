package testenv

import (
	"flag"
	"os"
	"testing"
)

// LimitRapidChecks makes each property test of a package try 20 examples instead of 100, as rapid does under -short.
// Call it in TestMain. It changes nothing at full size, or if -rapid.checks or RAPID_CHECKS sets the number.
func LimitRapidChecks() {
	flag.Parse()
	chosen := os.Getenv("RAPID_CHECKS") != ""
	flag.Visit(func(f *flag.Flag) { chosen = chosen || f.Name == "rapid.checks" })
	if chosen || Long() || testing.Short() {
		return
	}
	if err := flag.Set("rapid.checks", "20"); err != nil {
		panic(err) // the package does not import rapid
	}
}
