package archive_test

import (
	"testing"

	"vertebra/cluster/clustertest"
)

func TestMain(m *testing.M) { clustertest.Main(m) }
