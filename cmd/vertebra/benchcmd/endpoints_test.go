package benchcmd

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"vertebra/bench/harness"
	"vertebra/cmd/vertebra/cli"
)

func TestOtherHostsNeedConsent(t *testing.T) {
	const local, remote = "127.0.0.1:8080", "node.invalid:8080"
	all, noConsent := accessSettings{"profile", "certs", true}, accessSettings{"profile", "certs", false}
	for _, test := range []struct {
		settings accessSettings
		node     harness.Node
		want     string
	}{
		{accessSettings{}, harness.Node{HTTP: local, GRPC: local, Admin: local}, "<nil>"},
		{all, harness.Node{HTTP: remote, GRPC: remote}, "<nil>"},
		{noConsent, harness.Node{HTTP: remote}, "--allow-remote"},
		{noConsent, harness.Node{HTTP: local, GRPC: remote}, "--allow-remote"},
		{noConsent, harness.Node{HTTP: local, Admin: remote}, "--allow-remote"},
		{accessSettings{"profile", "", true}, harness.Node{HTTP: remote}, "--certs"},
		{accessSettings{"", "certs", true}, harness.Node{HTTP: remote}, "--profile"},
		{all, harness.Node{HTTP: remote, Admin: remote}, "operator.pem"},
		{all, harness.Node{HTTP: "https://" + remote}, "not host:port"},
	} {
		var f cli.SettingErrors
		test.settings.checkNode(&f, test.node, false)
		if got := fmt.Sprint(errors.Join(f...)); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

func TestReportsOmitTheToken(t *testing.T) {
	got := withoutToken(strings.Fields("run --token secret --rate 5 --token=secret"))
	if strings.Join(got, " ") != "run --token TOKEN --rate 5 --token=TOKEN" {
		t.Error(got)
	}
}
