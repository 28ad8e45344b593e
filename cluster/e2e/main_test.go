package e2e

import (
	"testing"

	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

func TestMain(m *testing.M) {
	testenv.LimitRapidChecks()
	clustertest.Main(m)
}
