package validate

import (
	"strconv"
	"testing"

	"vertebra/api/fhir"
)

func TestManyFaultsOfOneRuleHideNoOther(t *testing.T) {
	t.Parallel()
	var faults Faults
	for i := range 2 * MaxFaults {
		faults.Add(Fault{Rule: OrderTelecom, Path: "a" + strconv.Itoa(i)})
	}
	faults.Add(Fault{Rule: OrderUserID, Path: "b"})
	if enforced := faults.Of(1 << OrderUserID); len(enforced) != 1 || len(faults.Of(NationalRules)) != MaxFaults {
		t.Errorf("got %v of %v", enforced, faults)
	}
	resp := faults.Warn(fhir.Response{Header: map[string]string{WarningHeader: `earlier="c"`, "Location": "d"}})
	if resp.Header[WarningHeader] != `order-telecom="a0", order-user-id="b", earlier="c"` || resp.Header["Location"] != "d" {
		t.Errorf("the headers are %v", resp.Header)
	}
}
