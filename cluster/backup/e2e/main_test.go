package e2e

import (
	"testing"

	"vertebra/cluster/clustertest"
)

func TestMain(m *testing.M) { clustertest.Main(m) }
