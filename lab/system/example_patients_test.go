package system

import "testing"

func TestStartPageNamesPatientsWithEveryRecord(t *testing.T) {
	t.Parallel()
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0")
	numbers := newVisitor(t, node.base()).all(`name="patient" value="(\d+)"`)
	if len(numbers) < 3 {
		t.Fatalf("the start page names %q", numbers)
	}
	for _, number := range numbers {
		v := newVisitor(t, node.base()).open("/records/example", "patient", number).sees(200, number)
		if empty := v.all(`class="(?:none|broken)">(.*)`); len(empty) > 0 {
			t.Errorf("%s has empty or failed panels: %q", number, empty)
		}
	}
}
