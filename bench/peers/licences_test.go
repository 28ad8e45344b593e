package main

import (
	"testing"

	"vertebra/lab/notices"
)

func TestEveryLicenceIsAllowed(t *testing.T) {
	modules, err := notices.Modules(".", "-test", "./...")
	if err != nil {
		t.Fatal(err)
	}
	if err := notices.Check(modules); err != nil {
		t.Error(err)
	}
}
