package node

import (
	"strings"
	"testing"
)

func TestTheRemedyFitsTheMachine(t *testing.T) {
	for _, test := range []struct {
		vendor, product string
		inPod           bool
		want            string
	}{
		{"Microsoft Corporation", "Virtual Machine", false, "restart it with --clock-server"},
		{"", "", false, "restart it with --clock-server"},
		{"QEMU", "Standard PC (Q35 + ICH9, 2009)", false, "load the driver ptp_kvm"},
		{"Amazon EC2", "m7i.large", false, "load the driver ptp_kvm"},
		{"VMware, Inc.", "VMware20,1", false, "add a Precision Clock"},
		{"Google", "Google Compute Engine", true, "set clockServers"},
	} {
		remedy := remedyWithoutClock(test.vendor, test.product, test.inPod)
		if !strings.HasPrefix(remedy, test.want) || !strings.Contains(remedy, "--clock-server") {
			t.Errorf("%+v: %s", test, remedy)
		}
	}
}
