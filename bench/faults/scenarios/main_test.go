package scenarios

import (
	"testing"

	"vertebra/lab/testenv"
)

var binary testenv.Binary

func TestMain(m *testing.M) {
	testenv.SetParallel(3)
	defer binary.Remove()
	m.Run()
}
