package audit_test

import (
	"testing"

	"vertebra/lab/testenv"
)

func TestMain(m *testing.M) { testenv.Suite{M: m}.Run() }
