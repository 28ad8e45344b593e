package system

import (
	"errors"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"vertebra/api/client"
	"vertebra/api/framework/access"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/servecmd"
	"vertebra/lab/testenv"
)

// An operator of a strict node erases a person once a legal hold is released. Restores of an older backup, onto one
// node and onto three, erase the person again before they serve a client.
func TestErasureCommands(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	const erased, other = "9990000042", "9990000018"
	folder, w := t.TempDir(), &pageWalk{t: t, binary: builtBinary(t)}
	live := newSecureNode(t, "n1")
	serveProcess(t, w.binary, live, "--access", "strict", "--shards", "2", "--replicas", "1", "--bootstrap-expect", "1")
	live.awaitReady(t)
	w.admin = live.admin
	expect := func(status int, text string, arguments ...string) string {
		t.Helper()
		got, out := w.run(erased+"\n", arguments...)
		if got != status || !strings.Contains(out, text) {
			t.Fatalf("%s: status %d, want %d and %q: %s", arguments, got, status, text, out)
		}
		return out
	}

	r := newRegistrar(t, live.admin)
	worker, _ := access.PersonaCaller("user:clinician")
	clinician := r.register(worker, scopePrefixes[worker.Mode]+"personal-demographics-service")
	application, _ := access.PersonaCaller("app:auditor")
	office := r.register(application, access.AuditScope, access.LoadScope)
	connect := func(n *secureNode, credentials client.Credentials) *client.Client {
		return connectClient(t, client.Config{Endpoints: []string{n.base()}, Credentials: credentials})
	}
	expectReads := func(n *secureNode, want map[string]int) {
		t.Helper()
		c := connect(n, clinician)
		for number, status := range want {
			var got int
			testenv.Eventually(t, n.id+" serves clients", func() bool {
				resp, err := c.Do(t.Context(), client.Request{Path: servecmd.DemographicsPath + "/Patient/" + number})
				if failure, ok := errors.AsType[*client.Error](err); ok {
					resp, err = &failure.Response, nil
				}
				got = resultOf(resp, err).must(t).Status
				return got != 0 && got != http.StatusServiceUnavailable
			})
			if got != status {
				t.Fatalf("%s reads %s with status %d, want %d", n.id, number, got, status)
			}
		}
	}
	token := resultOf(connect(live, office).Token(t.Context())).must(t)
	people := restrictedPerson + "\n" + strings.NewReplacer(erased, other, "Quincey", "Other").Replace(restrictedPerson)
	w.must("load", cmdtest.WriteFile(t, people), "--grpc", live.grpc, "--token", token)
	backup := regexp.MustCompile(`backup (\S+) of`).FindStringSubmatch(w.must("backup", "create", folder))[1]

	plan := func() (code string) {
		return regexp.MustCompile(`--confirm (\w+)`).FindStringSubmatch(expect(0, "--confirm", "erasure", "plan"))[1]
	}
	run := []string{"erasure", "run", "--reason", "Court order 117", "--confirm"}
	code := plan()
	expect(0, "on the patient: 1", "retention", "hold", "Inquest 41", "--reason", "Coroner's request")
	expect(0, erased+"  Inquest 41", "retention", "holds")
	expect(0, `hold "Inquest 41" prevents the erasure`, "erasure", "plan")
	expect(cli.ExitFailed, "under a legal hold", append(run, code)...)
	expect(0, "on the patient: 0", "retention", "release", "Inquest 41", "--reason", "Closed")
	expect(0, erased+`: "Quincey", born 1984-03-02`, "erasure", "plan")
	expect(cli.ExitFailed, "repeat the dry run", append(run, "AAAAAAAA")...)
	expectReads(live, map[string]int{erased: http.StatusOK, other: http.StatusOK})

	expect(0, "the person's records are deleted", append(run, plan())...)
	afterwards := map[string]int{erased: http.StatusNotFound, other: http.StatusOK}
	expectReads(live, afterwards)
	tokenFile := cmdtest.WriteFile(t, token)
	testenv.Eventually(t, "the audit log has the erasure and its reason", func() bool {
		entries := expect(0, "", "audit", "person", "--token-file", tokenFile, "--reason", "review")
		return regexp.MustCompile(`ErasePerson \S+ Court order 117`).MatchString(entries)
	})
	testenv.Eventually(t, "the erasure is complete, and recorded in the archive", func() bool {
		return regexp.MustCompile(`complete +- +waiting for the expiry of events`).MatchString(w.must("erasure", "list"))
	})
	live.Kill()

	for _, c := range []struct {
		nodes     []*secureNode
		placement string
	}{
		{[]*secureNode{newSecureNode(t, "n1")}, "--dc=dc-n1"},
		{threeNodes(t), "--nodes=n1=dc-n1,n2=dc-n2,n3=dc-n3"},
	} {
		for _, n := range c.nodes {
			data := filepath.Join(t.TempDir(), "data")
			expect(0, "erasures to apply again before any client is served: 1",
				"backup", "restore", folder, "--backup", backup, "--data", data, "--node-id", n.id, c.placement)
			serveProcess(t, w.binary, n, "--access", "strict", "--data", data, "--join", c.nodes[0].gossip)
		}
		for _, n := range c.nodes {
			n.awaitReady(t)
			expectReads(n, afterwards)
		}
		w.admin = c.nodes[0].admin
		expect(0, erased+": already erased", "erasure", "plan")
		for _, n := range c.nodes {
			n.Kill()
		}
	}
}
