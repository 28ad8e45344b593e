package peoplefile

import (
	"testing"

	"vertebra/lab/testenv"
)

func TestMain(m *testing.M) {
	testenv.LimitRapidChecks()
	testenv.Suite{M: m}.Run()
}
